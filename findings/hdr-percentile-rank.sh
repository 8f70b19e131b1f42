#!/usr/bin/env bash
# HdrHistogram: the same 60 latencies have a p99 of 1 in Go and Python, but a p99 of 1000 in Java
# and JavaScript.
#
# hdrhistogram-go v1.4.0, hdrhistogram 0.10.8 (Python), HdrHistogram 2.2.2 (Java) and
# hdr-histogram-js 3.0.1 each record 59 latencies of 1 and one latency of 1000.
#
# Guess: Ports of the same algorithm, which can read each other's logs, agree on a percentile.
# Behavior: The rank of this p99 is 59.4. Go and Python round it to the nearest integer, 59, whereas
# Java and JavaScript round it up to 60. The difference is largest for short intervals and high
# percentiles: one slow call in 60 is either visible or hidden.
#
#     Go: 1
#     Python: 1
#     Java: 1000
#     JavaScript: 1000
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
export GOPATH=$dir/go GOFLAGS=-modcacherw GOWORK=off

cat >main.go <<'EOF'
package main

import (
	"fmt"

	"github.com/HdrHistogram/hdrhistogram-go"
)

func main() {
	h := hdrhistogram.New(1, 1_000_000, 3)
	h.RecordValues(1, 59)
	h.RecordValue(1000)
	fmt.Println("Go:", h.ValueAtPercentile(99))
}
EOF
cat >main.py <<'EOF'
from hdrh.histogram import HdrHistogram

h = HdrHistogram(1, 1_000_000, 3)
h.record_value(1, 59)
h.record_value(1000)
print("Python:", h.get_value_at_percentile(99))
EOF
cat >Main.java <<'EOF'
import org.HdrHistogram.Histogram;

class Main {
    public static void main(String[] args) {
        Histogram h = new Histogram(1, 1_000_000, 3);
        h.recordValueWithCount(1, 59);
        h.recordValue(1000);
        System.out.println("Java: " + h.getValueAtPercentile(99));
    }
}
EOF
cat >main.js <<'EOF'
const h = require("hdr-histogram-js").build();
h.recordValueWithCount(1, 59);
h.recordValue(1000);
console.log("JavaScript:", h.getValueAtPercentile(99));
EOF
go mod init finding
go get github.com/HdrHistogram/hdrhistogram-go@v1.4.0
python3 -m venv python
python/bin/pip install --quiet --no-cache-dir hdrhistogram==0.10.8
mvn --quiet -Dmaven.repo.local="$dir/maven" org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy \
	-Dartifact=org.hdrhistogram:HdrHistogram:2.2.2 -DoutputDirectory="$dir"
npm install --silent --no-audit --no-fund hdr-histogram-js@3.0.1
got=$(go run -trimpath . && python/bin/python main.py && java -cp HdrHistogram-2.2.2.jar Main.java && node main.js)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
