#!/usr/bin/env bash
# autocannon 9.0.0: at a fixed rate, the reported median latency is half of the server's response
# time.
#
# A server responds to every request after 0.8 s. Ten connections generate load, first without a
# rate limit and then at 10 requests per second, which the server can sustain.
#
# Guess: All latencies are 0.8 s or slightly more. At a fixed rate, autocannon adds the time that
# requests spent waiting to be sent. This correction can only increase latencies, and no request has
# to wait here.
# Behavior: The correction expects one request per millisecond, regardless of the rate. For each
# request that takes 800 ms, it adds 799 synthetic samples of 799, 798, ... 1 ms. As a result, the
# median is half of the real latency, and a server looks twice as fast at a fixed rate as it does
# without one. The ignoreCoordinatedOmission option gives the real latencies, although the
# documentation advises against it.
#
#     no limit: fastest over 0.7 s: true, median over 0.7 s: true
#     10 requests/s: fastest over 0.7 s: false, median over 0.7 s: false
#     10 requests/s, ignoreCoordinatedOmission: fastest over 0.7 s: true, median over 0.7 s: true
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat >main.js <<'EOF'
const http = require("http");
const autocannon = require("autocannon");

const server = http.createServer((_, response) => setTimeout(() => response.end(), 800));

async function run(name, options) {
  const url = `http://127.0.0.1:${server.address().port}`;
  const { latency } = await autocannon({ url, connections: 10, duration: 5, ...options });
  console.error(`${name}: fastest ${latency.min} ms, median ${latency.p50} ms`);
  console.log(`${name}: fastest over 0.7 s: ${latency.min > 700}, median over 0.7 s: ${latency.p50 > 700}`);
}

server.listen(0, "127.0.0.1", async () => {
  await run("no limit", {});
  await run("10 requests/s", { overallRate: 10 });
  await run("10 requests/s, ignoreCoordinatedOmission", { overallRate: 10, ignoreCoordinatedOmission: true });
  server.close();
});
EOF
npm install --silent --no-audit --no-fund autocannon@9.0.0
got=$(node main.js)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
