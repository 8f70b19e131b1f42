#!/usr/bin/env bash
# pprof (as of 2026-12-07): -normalize reports that all requests are gone, although their share is
# unchanged.
#
# Half of a server's goroutines serve requests, and each of them has its request number as a
# profiler label. The other half are workers. Goroutine profiles with 1500 and 2500 requests are
# compared with a profile with 1000 requests, using -normalize -diff_base.
#
# Guess: pprof scales the later profile to the total of the first, as documented, and finds no
# change.
# Behavior: pprof scales and rounds each sample before it sums the samples. Each label creates a
# separate sample with the value 1. That value remains 1 when it is scaled by two thirds, and
# becomes 0 when it is scaled by 0.4. The workers share one sample, which is scaled correctly.
# Compare the percentages in the two profiles instead.
#
#     1500 requests, 1500 workers: requests +500, workers +0
#     2500 requests, 2500 workers: requests -1000, workers +0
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
	"context"
	"fmt"
	"log"
	"os"
	"runtime/pprof"
	"sync"
)

var started sync.WaitGroup

func request(context.Context) { started.Done(); select {} }
func worker()                 { started.Done(); select {} }

func main() {
	running := 0
	for _, n := range []int{1000, 1500, 2500} {
		for ; running < n; running++ {
			started.Add(2)
			go pprof.Do(context.Background(), pprof.Labels("request", fmt.Sprint(running)), request)
			go worker()
		}
		started.Wait()
		f, err := os.Create(fmt.Sprint(n))
		if err != nil {
			log.Fatal(err)
		}
		if err := pprof.Lookup("goroutine").WriteTo(f, 0); err != nil {
			log.Fatal(err)
		}
	}
}
EOF
go mod init finding
go get github.com/google/pprof@v0.0.0-20261207092506-5fc685c84086
go run -trimpath .
compare() {
	go run -trimpath github.com/google/pprof -top -normalize -diff_base 1000 "$1" | awk -v n="$1" '
		{ change[$6] = $4 }
		END { printf "%d requests, %d workers: requests %+d, workers %+d\n", n, n, change["main.request"], change["main.worker"] }'
}
got=$(compare 1500 && compare 2500)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
