#!/usr/bin/env bash
# kubernetes 37.0.3 (Python): one slow response from the API server leaves a service with two
# leaders.
#
# Replica 1 is the leader, with a lease of 3 s and a renew_deadline of 2 s. The API server is slow
# to respond to its next renewal, but responds to replica 2 immediately.
#
# Guess: Replica 1 steps down after 2 s without a renewal, and replica 2 takes over after 3 s. The
# difference keeps the two leaders from overlapping, as it does in client-go.
# Behavior: The deadline is checked only between requests, and requests have no timeout. Replica 1
# therefore remains the leader until its response arrives, however long that takes. Until then, both
# replicas do the work that only one should do.
#
#     replica 1 leads
#     replica 1 asks to renew its lease
#     replica 2 leads
#     replica 1 gets its answer
#     replica 1 stops leading
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat >main.py <<'EOF'
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from kubernetes import client
from kubernetes.leaderelection.electionconfig import Config
from kubernetes.leaderelection.leaderelection import LeaderElection
from kubernetes.leaderelection.resourcelock.leaselock import LeaseLock

leads = {1: threading.Event(), 2: threading.Event()}
renews, stopped = threading.Event(), threading.Event()
lease = None
lock = threading.Lock()


class Server(BaseHTTPRequestHandler):
    """The part of an API server that stores one lease."""

    def answer(self):
        global lease
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        slow = self.server.replica == 1 and leads[1].is_set() and self.command == "PUT"
        if slow and not renews.is_set():
            print("replica 1 asks to renew its lease")
            renews.set()
            leads[2].wait()
            print("replica 1 gets its answer")
        with lock:
            code = 200
            if self.command == "GET" and lease is None:
                code = 404
            elif self.command == "POST":
                lease = json.loads(body)
                lease["metadata"]["resourceVersion"] = "1"
            elif self.command == "PUT":
                new = json.loads(body)
                version = lease["metadata"]["resourceVersion"]
                if new["metadata"]["resourceVersion"] == version:
                    lease = new
                    lease["metadata"]["resourceVersion"] = str(int(version) + 1)
                else:
                    code = 409
            data = json.dumps(lease if code == 200 else {"kind": "Status", "code": code}).encode()
        self.send_response(code)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_POST = do_PUT = answer

    def log_message(self, *_):
        pass


def start(replica):
    server = ThreadingHTTPServer(("127.0.0.1", 0), Server)
    server.replica = replica
    threading.Thread(target=server.serve_forever, daemon=True).start()
    client.Configuration.set_default(client.Configuration(host=f"http://127.0.0.1:{server.server_port}"))

    def lead():
        print(f"replica {replica} leads")
        leads[replica].set()

    def stop():
        print(f"replica {replica} stops leading")
        stopped.set()

    config = Config(LeaseLock("finding", "default", replica), 3, 2, 1, lead, stop)
    threading.Thread(target=LeaderElection(config).run, daemon=True).start()


start(1)
renews.wait(120)
start(2)
stopped.wait(120)
EOF
python3 -m venv python
python/bin/pip install --quiet --no-cache-dir kubernetes==37.0.3
got=$(python/bin/python main.py)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
