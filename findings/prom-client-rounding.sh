#!/usr/bin/env bash
# prom-client 15.1.3: latencies rounded to whole milliseconds have a p90 of 483 ms instead of 3 ms.
#
# Of 1000 requests, 980 take 0.5 to 3.5 ms and 20 take 1 s. One Summary receives the exact
# latencies. Another receives rounded latencies, like those that come from subtracting Date.now()
# values.
#
# Guess: Rounding shifts a percentile by at most half a millisecond.
# Behavior: The Summary merges equal values into one point at the middle of their ranks, and
# interpolates linearly between these points. The third of the requests that took 3 ms is
# represented by a point at the 82nd percentile, so the interpolation toward the slow requests
# begins there. Sizes, counts and other integers are affected in the same way. The Summary's own
# timer does not round, and a Histogram is not affected.
#
#     exact: p50 2 ms, p75 3 ms, p90 3 ms, p95 3 ms
#     rounded: p50 2 ms, p75 3 ms, p90 483 ms, p95 770 ms
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat >main.js <<'EOF'
const { Summary } = require("prom-client");

const latencies = [];
for (let i = 0; i < 980; i++) latencies.push(0.5 + (3 * (i + 0.5)) / 980);
for (let i = 0; i < 20; i++) latencies.push(1000);

async function run(name, change) {
  const percentiles = [0.5, 0.75, 0.9, 0.95];
  const summary = new Summary({ name, help: name, percentiles, registers: [] });
  for (const latency of latencies) summary.observe(change(latency));
  const { values } = await summary.get();
  const text = percentiles.map((p, i) => `p${100 * p} ${Math.round(values[i].value)} ms`);
  console.log(`${name}: ${text.join(", ")}`);
}

(async () => {
  await run("exact", (latency) => latency);
  await run("rounded", Math.round);
})();
EOF
npm install --silent --no-audit --no-fund prom-client@15.1.3
got=$(node main.js)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
