#!/usr/bin/env bash
# hdr-histogram-js 3.0.1: a log of more than 4,294,967,296 equal latencies is read as almost empty.
#
# A histogram log, such as long runs produce, contains 2^32 + 5 values of 1000 and 100 values of
# 9000.
#
# Guess: The reader either returns the counts that are in the log, as the Java, Go and Python
# libraries do, or returns an error.
# Behavior: By default, the reader stores counts in 32 bits and silently truncates them. Only 5
# values of 1000 remain, so the median is that of the few slow values. Passing 64 or "packed" as the
# second argument of HistogramLogReader avoids the problem.
#
#     written: 4294967401 values, median 1000
#     read: 105 values, median 9007
#     read with 64 bits: 4294967401 values, median 1000
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

cat >main.js <<'EOF'
const hdr = require("hdr-histogram-js");

const show = (name, h) =>
  console.log(`${name}: ${h.totalCount} values, median ${h.getValueAtPercentile(50)}`);

const written = hdr.build({ bitBucketSize: 64 });
written.recordValueWithCount(1000, 2 ** 32 + 5);
written.recordValueWithCount(9000, 100);
show("written", written);

let log = "";
const writer = new hdr.HistogramLogWriter((text) => (log += text));
writer.outputLogFormatVersion();
writer.outputIntervalHistogram(written, 0, 1);
show("read", new hdr.HistogramLogReader(log).nextIntervalHistogram());
show("read with 64 bits", new hdr.HistogramLogReader(log, 64).nextIntervalHistogram());
EOF
npm install --silent --no-audit --no-fund hdr-histogram-js@3.0.1
got=$(node main.js)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
