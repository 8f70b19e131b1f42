#!/usr/bin/env bash
# Apache Otava 0.8.0: one run that times out hides the fact that all later runs are twice as slow.
#
# A nightly benchmark takes 98 to 102 ms. From run 40 onward, it takes 198 to 202 ms. Otava looks
# for change points with its usual settings. In the other cases, run 10 has timed out after 10 s.
#
# Guess: Otava reports run 40 in all cases, and possibly the timeout as well.
# Behavior: Otava reports nothing. It finds run 40 in a window of 50 runs, but keeps that change
# point only if a t-test distinguishes all the runs before it from all the runs after it. The
# timeout inflates the variance of the earlier runs so much that even 1000 slow runs are not enough.
# Without the failed run, Otava works correctly.
#
#     no timeout, 20 slow runs: changes at [40]
#     timeout, 20 slow runs: changes at []
#     timeout, 1000 slow runs: changes at []
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat >main.py <<'EOF'
from otava.analysis import compute_change_points


def run(name, run_10, slow_runs):
    results = [98 + i % 5 for i in range(40)] + [198 + i % 5 for i in range(slow_runs)]
    results[10] = run_10
    changes, _ = compute_change_points(results)
    print(f"{name}, {slow_runs} slow runs: changes at {[int(change.index) for change in changes]}")


run("no timeout", 100, 20)
run("timeout", 10_000, 20)
run("timeout", 10_000, 1000)
EOF
python3 -m venv python
python/bin/pip install --quiet --no-cache-dir apache-otava==0.8.0
got=$(python/bin/python main.py)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
