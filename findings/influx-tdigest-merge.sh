#!/usr/bin/env bash
# influxdata/tdigest v0.0.1: the merged latencies for an hour cover only its first eight minutes.
#
# A service keeps one t-digest of 1000 latencies for each minute. The latencies are 10 to 11 ms in
# the first half of the hour and 100 to 110 ms in the second half. A report merges the 60 digests.
#
# Guess: The report counts 60,000 latencies, with a p99 near 110 ms.
# Behavior: AddCentroidList adds points until a buffer is full, and then drops the rest without an
# error. Count and Quantile flush the buffer, so a test that checks the digest after each merge
# finds nothing wrong. The bug was fixed in 2020, but go get still installs v0.0.1, which is the
# latest release. Calling AddCentroid for each point works.
#
#     AddCentroidList: 8000 latencies, p99 11 ms
#     AddCentroidList, with Count after each: 60000 latencies, p99 110 ms
#     AddCentroid: 60000 latencies, p99 110 ms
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

	"github.com/influxdata/tdigest"
)

func main() {
	list, counted, points := tdigest.New(), tdigest.New(), tdigest.New()
	for minute := range 60 {
		latencies := tdigest.New()
		for i := range 1000 {
			ms := 10 + float64(i)/1000
			if minute >= 30 {
				ms *= 10
			}
			latencies.Add(ms, 1)
		}
		list.AddCentroidList(latencies.Centroids())
		counted.AddCentroidList(latencies.Centroids())
		counted.Count()
		for _, point := range latencies.Centroids() {
			points.AddCentroid(point)
		}
	}
	show := func(name string, hour *tdigest.TDigest) {
		fmt.Printf("%s: %.0f latencies, p99 %.0f ms\n", name, hour.Count(), hour.Quantile(0.99))
	}
	show("AddCentroidList", list)
	show("AddCentroidList, with Count after each", counted)
	show("AddCentroid", points)
}
EOF
go mod init finding
go get github.com/influxdata/tdigest@v0.0.1
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
