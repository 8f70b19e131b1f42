# This workflow fails a pull request that makes raftkv more than 2% slower. To use it, copy it to
# .github/workflows/.
name: regression-gate
on: pull_request
permissions:
  contents: read
jobs:
  compare:
    runs-on: ubuntu-latest
    # The gate itself can take 50 minutes.
    timeout-minutes: 75
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 2
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      # HEAD is the merge commit of the pull request, and its first parent is the base branch.
      - name: Build both versions
        run: |
          make build
          git worktree add ../base HEAD^1
          make -C ../base build
      # Exit code 4 means that the result is inconclusive, which does not fail the job.
      - name: Measure
        run: bin/raftbench run quick --vary server-bin=../base/bin/raftkv,bin/raftkv --max-regression 2% --repetitions 50 --out profiles/gate || test $? = 4
      # The page of the job shows the verdict and the table of changes, also if the gate fails.
      - name: Summary
        if: always()
        run: bin/raftbench report profiles/gate --format markdown >> "$GITHUB_STEP_SUMMARY"
