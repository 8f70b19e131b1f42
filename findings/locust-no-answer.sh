#!/usr/bin/env bash
# locust 2.48.0: a service that stops responding passes its load test with 0% failures.
#
# Ten users generate load on a service for 8 s. The service responds to 100 requests, and then hangs
# and sends no more responses.
#
# Guess: The report shows ten requests that failed or took seconds, and the exit code is 1.
# Behavior: A request is counted when it completes. Requests that are still in flight at the end of
# the run are dropped, and HttpUser waits forever. The report therefore describes the period before
# the hang: it shows fast responses, no failures, and even the requests per second of that period.
# The --stop-timeout option only delays the end of the run. Give each request a timeout that is much
# shorter than the run.
#
#     no timeout: 100 requests, failures: false, slowest over 2 s: false, exit code 0
#     timeout of 2 s: over 100 requests, failures: true, slowest over 2 s: true, exit code 1
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat >users.py <<'EOF'
import os

from locust import HttpUser, task


class User(HttpUser):
    @task
    def read(self):
        self.client.get("/", timeout=float(os.environ["TIMEOUT"]) or None)
EOF
cat >main.py <<'EOF'
import itertools
import json
import os
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Service(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        if next(self.server.requests) >= 100:
            threading.Event().wait()
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


def load(situation, timeout):
    server = ThreadingHTTPServer(("127.0.0.1", 0), Service)
    server.requests = itertools.count()
    threading.Thread(target=server.serve_forever, daemon=True).start()
    run = subprocess.run(
        [sys.executable, "-m", "locust", "--locustfile", "users.py", "--headless", "--json", "--users", "10",
         "--spawn-rate", "10", "--run-time", "8s", "--host", f"http://127.0.0.1:{server.server_port}"],
        env=os.environ | {"TIMEOUT": str(timeout)}, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    report = json.loads(run.stdout)[0]
    count = report["num_requests"]
    failures = str(report["num_failures"] > 0).lower()
    slow = str(report["max_response_time"] > 2000).lower()
    print(f"{situation}: {'over ' * (count > 100)}100 requests, failures: {failures}, "
          f"slowest over 2 s: {slow}, exit code {run.returncode}")


load("no timeout", 0)
load("timeout of 2 s", 2)
EOF
python3 -m venv python
python/bin/pip install --quiet --no-cache-dir locust==2.48.0
got=$(python/bin/python main.py)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
