# This workflow fails if your own Raft code spends over 10% more time on links, disks and timers than in a run that you
# have kept, for example because of an extra fsync or round trip. It does not compare CPU time.
#
# To use it, copy it to .github/workflows/, and commit the run.json of an accepted run as kept/run.json. It assumes that
# ./mybench is the program that passes your code to raftbench.Main, as the target "mine".
name: nightly
on:
  schedule:
    - cron: "0 3 * * *"
permissions:
  contents: read
jobs:
  compare:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      # With --cores 0, computing takes no time, so the result does not depend on the speed of the runner.
      - name: Measure
        run: |
          go build -o bin/mybench ./mybench
          bin/mybench run --target mine --cores 0 --storage wal --disk-delay 2ms -c 16 -d 1s --repetitions 6 --out tonight
      - name: Compare
        run: bin/mybench compare kept tonight --max-regression 10% --format markdown --out changes >> "$GITHUB_STEP_SUMMARY"
      # The artifact has the report with its chart, and the run to keep if you accept the change.
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: nightly
          path: |
            changes
            tonight/run.json
