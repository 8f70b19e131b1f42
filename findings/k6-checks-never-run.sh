#!/usr/bin/env bash
# k6 1.2.3: a service that fails every request passes a threshold of 99% successful checks.
#
# A test parses a user as JSON and checks the name, 100 times. The threshold on the checks metric is
# "rate>0.99". When the service fails, it responds with status 500 and a text body.
#
# Guess: Parsing the text as JSON throws an error, so no check succeeds and the threshold fails.
# Behavior: The error ends the iteration before its check runs. k6 treats a rate without any samples
# as passing, although it prints the rate as 0%. The test therefore passes in CI because everything
# is broken. Check the status first, or add a threshold on http_req_failed.
#
#     service works: rate=100.00%, exit code 0
#     service fails: rate=0.00%, exit code 0
#     service fails, status checked first: rate=0.00%, exit code 99
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat >test.js <<'EOF'
import { check } from 'k6';
import http from 'k6/http';

export const options = { iterations: 100, thresholds: { checks: ['rate>0.99'] } };

export default function () {
  const response = http.get(__ENV.URL);
  if (__ENV.STATUS_FIRST) check(response, { 'status is 200': (r) => r.status === 200 });
  check(response.json(), { 'has a name': (user) => user.name !== '' });
}
EOF
cat >main.py <<'EOF'
import re
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer


class Service(BaseHTTPRequestHandler):
    def do_GET(self):
        works = self.path == "/works"
        self.send_response(200 if works else 500)
        self.end_headers()
        self.wfile.write(b'{"name": "Raft"}' if works else b"no database")

    def log_message(self, *_):
        pass


server = HTTPServer(("127.0.0.1", 0), Service)
threading.Thread(target=server.serve_forever, daemon=True).start()


def test(situation, path, *options):
    url = f"URL=http://127.0.0.1:{server.server_port}/{path}"
    run = subprocess.run(["k6/bin/k6", "run", "--no-usage-report", "--env", url, *options, "test.js"],
                         stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
    rate = re.search(r"'rate>0.99' (rate=\S+)", run.stdout)[1]
    print(f"{situation}: {rate}, exit code {run.returncode}")


test("service works", "works")
test("service fails", "fails")
test("service fails, status checked first", "fails", "--env", "STATUS_FIRST=yes")
EOF
micromamba create --quiet --yes --prefix "$dir/k6" --channel conda-forge k6=1.2.3
got=$(python3 main.py)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
