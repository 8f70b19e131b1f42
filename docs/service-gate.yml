# Fails a pull request that makes your own service more than 5% slower. The program of targets.md is in the
# directory bench, and has the setting mystore-bin. Copy this file to .github/workflows/ of the service.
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
          repository: OWNER/raftlab # your copy
          path: raftlab
      - uses: actions/setup-go@v6
        with:
          go-version-file: raftlab/go.mod
      - name: Build both # HEAD merges the request; its first parent is what it is merged into
        run: |
          git worktree add ../base HEAD^1
          make mystore
          make -C ../base mystore
          cd bench
          go mod edit -replace=raftlab=../raftlab
          go build -o ../mybench .
      - name: Measure # exit code 4 is undecided, which fails nobody
        run: ./mybench run quick --set target=mystore --set op=put --set clients=16 --vary mystore-bin=../base/mystore,./mystore --max-regression 5% --repetitions 50 --out profiles/gate || test $? = 4
      - name: Summary
        if: always()
        run: ./mybench report profiles/gate --format markdown >> "$GITHUB_STEP_SUMMARY"
