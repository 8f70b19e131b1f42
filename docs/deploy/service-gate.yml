# This workflow fails a pull request that makes your own service more than 5% slower. To use it,
# copy it to .github/workflows/ in the repository of that service.
#
# It assumes that "make mystore" builds the service, and that the directory bench contains a
# benchmark program as described under "Writing a target in Go" in docs/stores.md. That program's
# setting mystore-bin selects the binary to measure.
name: regression-gate
on: pull_request
permissions:
  contents: read
jobs:
  compare:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 2
      - uses: actions/checkout@v5
        with:
          repository: OWNER/raftlab # Replace OWNER with the owner of your copy of raftlab.
          path: raftlab
      - uses: actions/setup-go@v6
        with:
          go-version-file: raftlab/go.mod
      # HEAD is the merge commit of the pull request, and its first parent is the base branch.
      - name: Build both versions
        run: |
          git worktree add ../base HEAD^1
          make mystore
          make -C ../base mystore
          cd bench
          go mod edit -replace=raftlab=../raftlab
          go build -o ../mybench .
      # Exit code 4 means that the result is inconclusive, which does not fail the job.
      - name: Measure
        run: ./mybench run quick --set target=mystore --set op=put --set clients=16 --vary mystore-bin=../base/mystore,./mystore --max-regression 5% --repetitions 50 --out profiles/gate || test $? = 4
      # The page of the job shows the verdict and the table of changes, also if the gate fails.
      - name: Summary
        if: always()
        run: ./mybench report profiles/gate --format markdown >> "$GITHUB_STEP_SUMMARY"
