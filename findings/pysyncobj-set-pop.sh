#!/usr/bin/env bash
# PySyncObj 0.3.17: workers that pop jobs from a replicated set run some jobs twice and never run
# others.
#
# Two nodes, each in its own process, share a ReplSet of 200 jobs through Raft. A worker on each
# node pops 100 jobs.
#
# Guess: One node picks a job, and all nodes remove that job.
# Behavior: Raft replicates the call, not the choice of job. Each node pops from its own copy of the
# set, and Python orders strings differently in each process, so each node removes a different job.
# The problem is hidden because the sizes still agree, and tests that run all nodes in one process
# hide it as well. Take the jobs from a ReplQueue, or write a replicated method that takes the
# smallest job.
#
#     popped: 100 and 100, none left
#     done twice: dozens, never done: dozens
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat >node.py <<'EOF'
import sys
import time

from pysyncobj import SyncObj
from pysyncobj.batteries import ReplSet

me, other = sys.argv[1:]
jobs = ReplSet()
node = SyncObj(me, [other], consumers=[jobs])


def wait_until(done):
    deadline = time.monotonic() + 120
    while not done():
        if time.monotonic() > deadline:
            sys.exit("The nodes make no progress.")
        time.sleep(0.01)


wait_until(node.isReady)
if me < other:
    jobs.update({f"job {i}" for i in range(200)}, sync=True)
wait_until(lambda: len(jobs) == 200)
print("ready", flush=True)

input()
done = []
for _ in range(100):
    jobs.pop(callback=lambda job, error: done.append(job))
wait_until(lambda: len(done) == 100 and len(jobs) == 0)
print(*done, sep=",", flush=True)

input()
node.destroy()
EOF

cat >main.py <<'EOF'
import socket
import subprocess
import sys

sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(2)]
a, b = ("127.0.0.1:%d" % s.getsockname()[1] for s in sockets)
for s in sockets:
    s.close()

nodes = [
    subprocess.Popen(
        [sys.executable, "node.py", *names],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    )
    for names in ((a, b), (b, a))
]


def ask():
    for n in nodes:
        n.stdin.write("\n")
        n.stdin.flush()


def answers():
    return [n.stdout.readline().strip() for n in nodes]


def count(jobs):
    return "dozens" if len(jobs) >= 24 else len(jobs)


answers()
ask()
first, second = (line.split(",") for line in answers())
ask()
print(f"popped: {len(first)} and {len(second)}, none left")
twice = set(first) & set(second)
never = {f"job {i}" for i in range(200)} - set(first) - set(second)
print(f"done twice: {count(twice)}, never done: {count(never)}")
EOF
python3 -m venv python
python/bin/pip install --quiet --no-cache-dir pysyncobj==0.3.17
unset PYTHONHASHSEED # normally each process has its own
got=$(python/bin/python main.py)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
