#!/usr/bin/env bash
# golang.org/x/time v0.15.0: a rate.Limiter set to 10,000 events per second allows fewer than 2,000.
#
# On Linux, one goroutine calls Wait in a loop for two seconds, as a load generator does.
#
# Guess: A burst of 1 spaces the events evenly, 100 microseconds apart, and the rate is about
# 10,000/s.
# Behavior: An idle Go program on Linux sleeps for at least a full millisecond. The limiter
# compensates for a late wakeup only as far as the burst allows, which is one event here, and
# discards the rest. As a result, at most two events pass per millisecond, regardless of the limit.
# A burst equal to 100 ms of events achieves the configured rate.
#
#     burst 1: more than half of the rate: false
#     burst 1000: more than half of the rate: true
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
	"time"

	"golang.org/x/time/rate"
)

const perSecond = 10_000

func main() {
	for _, burst := range []int{1, 1000} {
		limiter := rate.NewLimiter(perSecond, burst)
		limiter.AllowN(time.Now(), burst) // begins without events saved up
		began, events := time.Now(), 0
		for time.Since(began) < 2*time.Second {
			if err := limiter.Wait(context.Background()); err != nil {
				log.Fatal(err)
			}
			events++
		}
		reached := float64(events) / time.Since(began).Seconds()
		fmt.Fprintf(os.Stderr, "burst %d: %.0f/s\n", burst, reached)
		fmt.Printf("burst %d: more than half of the rate: %t\n", burst, reached > perSecond/2)
	}
}
EOF
go mod init finding
go get golang.org/x/time/rate@v0.15.0
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
