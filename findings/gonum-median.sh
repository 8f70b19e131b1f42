#!/usr/bin/env bash
# gonum v0.17.0: the interpolated median of 1, 2 and 3 is 1.5.
#
# The program calls stat.Quantile with LinInterp to compute the medians of some sorted results.
#
# Guess: The median is the middle value, or the mean of the two middle values, as in R, NumPy and
# spreadsheets.
# Behavior: Value i of n represents the quantile i/n rather than the midpoint of its step. The
# median is therefore half a sample too low, which is a large error for the few repetitions of a
# benchmark. Empirical gives the usual median for an odd number of results.
#
#     [1 2 3]: LinInterp 1.5, Empirical 2
#     [10 20 90]: LinInterp 15, Empirical 20
#     [1 2 3 4 5]: LinInterp 2.5, Empirical 3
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

	"gonum.org/v1/gonum/stat"
)

func main() {
	for _, results := range [][]float64{{1, 2, 3}, {10, 20, 90}, {1, 2, 3, 4, 5}} {
		fmt.Printf("%v: LinInterp %v, Empirical %v\n", results,
			stat.Quantile(0.5, stat.LinInterp, results, nil), stat.Quantile(0.5, stat.Empirical, results, nil))
	}
}
EOF
go mod init finding
go get gonum.org/v1/gonum@v0.17.0
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
