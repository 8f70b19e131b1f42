# Fails a pull request that makes the cluster more than 2% slower. Copy it to .github/workflows/.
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
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - name: Build both # HEAD merges the request; its first parent is what it is merged into
        run: |
          make build
          git worktree add ../base HEAD^1
          make -C ../base build
      - name: Measure # exit code 4 is undecided, which fails nobody
        run: bin/raftbench run quick --vary server-bin=../base/bin/raftkv,bin/raftkv --max-regression 2% --repetitions 50 --out profiles/gate || test $? = 4
      - name: Summary
        if: always()
        run: bin/raftbench report profiles/gate --format markdown >> "$GITHUB_STEP_SUMMARY"
