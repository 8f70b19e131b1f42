#!/usr/bin/env bash
# vegeta v12.13.0: a smooth ramp begins with a pause of two seconds, followed by 201 requests at
# once.
#
# A load generator paces itself with LinearPacer, starting at 1 request/s and increasing the rate by
# 100/s every second. The program asks the pacer when to send and uses a simulated clock, so neither
# the machine nor the network is to blame.
#
# Guess: The gaps between requests shrink steadily, so about 50 requests are sent in the first
# second and 150 in the next.
# Behavior: The pacer computes each wait from the current rate, not from the upcoming rates. At the
# start, it waits 2 s, finds that it is 201 requests behind, and sends them back to back. The total
# is correct, which hides the burst. To avoid the burst, start at a rate of at least the square root
# of the slope.
#
#     from 1/s: 1, 0, 451, 351, 451 requests in each second, up to 201 at once
#     from 10/s: 59, 160, 260, 360, 460 requests in each second, up to 3 at once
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
	"strings"
	"time"

	vegeta "github.com/tsenart/vegeta/v12/lib"
)

func main() {
	for _, start := range []int{1, 10} {
		pacer := vegeta.LinearPacer{StartAt: vegeta.Rate{Freq: start, Per: time.Second}, Slope: 100}
		var now time.Duration
		var sent uint64
		var perSecond [5]int
		atOnce, most := 0, 0
		for {
			wait, _ := pacer.Pace(now, sent)
			if wait > 0 {
				now += wait
				atOnce = 0
			}
			if now >= 5*time.Second {
				break
			}
			sent++
			perSecond[now/time.Second]++
			atOnce++
			most = max(most, atOnce)
		}
		list := strings.Trim(strings.ReplaceAll(fmt.Sprint(perSecond), " ", ", "), "[]")
		fmt.Printf("from %d/s: %s requests in each second, up to %d at once\n", start, list, most)
	}
}
EOF
go mod init finding
go get github.com/tsenart/vegeta/v12/lib@v12.13.0
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
