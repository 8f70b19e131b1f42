#!/usr/bin/env bash
# aetcd 1.0.0 (Python): holding a lock for more than ten seconds lets the next worker into the
# critical section.
#
# Two workers each add 1 to a counter in etcd 3.4.16, inside "async with client.lock(...)". Worker 1
# takes more than ten seconds to do so. Its lease lasts for one minute.
#
# Guess: Worker 2 waits until the lock is free, or gets an error if the wait is too long.
# Behavior: After ten seconds, acquire returns False, and the with statement ignores that result.
# Worker 2 therefore proceeds without the lock, both workers read the same counter value, and one
# update is lost. This never happens with short jobs. Call acquire(timeout=None) and release
# instead.
#
#     worker 1 reads 0, has the lock: True
#     worker 2 reads 0, has the lock: False
#     worker 2 writes 1
#     worker 1 writes 1
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat >main.py <<'EOF'
import asyncio
import contextlib
import socket
import subprocess

import aetcd


def address():
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        return f"http://127.0.0.1:{s.getsockname()[1]}"


async def work(port, worker, pause):
    """Adds 1 to the counter, with a pause between reading and writing."""
    async with aetcd.Client(port=port) as client, client.lock(b"lock", ttl=60) as lock:
        value = await client.get(b"counter")
        count = int(value.value) if value else 0
        print(f"worker {worker} reads {count}, has the lock: {await lock.is_acquired()}")
        with contextlib.suppress(TimeoutError):
            await pause
        await client.put(b"counter", b"%d" % (count + 1))
        print(f"worker {worker} writes {count + 1}")


async def main(port):
    second = work(port, 2, asyncio.sleep(0))
    await work(port, 1, asyncio.wait_for(second, 30))


clients, peers = address(), address()
etcd = subprocess.Popen(
    ["etcd/bin/etcd", "--listen-client-urls", clients, "--advertise-client-urls", clients,
     "--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", f"default={peers}"],
    stderr=subprocess.DEVNULL)
try:
    subprocess.run(["etcd/bin/etcdctl", "--endpoints", clients, "--dial-timeout=30s", "--command-timeout=30s",
                    "get", "counter"], env={"ETCDCTL_API": "3"}, check=True)
    asyncio.run(main(int(clients.rpartition(":")[2])))
finally:
    etcd.terminate()
    etcd.wait()
EOF
micromamba create --quiet --yes --prefix "$dir/etcd" --channel conda-forge etcd=3.4.16
python3 -m venv python
python/bin/pip install --quiet --no-cache-dir aetcd==1.0.0
got=$(python/bin/python main.py)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
