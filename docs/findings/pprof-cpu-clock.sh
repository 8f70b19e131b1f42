#!/usr/bin/env bash
# Go 1.26 and golang.org/x/sys 0.51.0, on Linux: a CPU profile makes the process's CPU clock coarse.
#
# A program times 2,000 requests that each compute for 100 microseconds. It reads the CPU time of its
# process before and after each of them, with and without a running CPU profile.
#
# Guess: the profile adds a little overhead, and the median request still costs about 100 microseconds.
# Behavior: the profiler arms a CPU timer for the whole process. Linux then answers
# CLOCK_PROCESS_CPUTIME_ID from a total that it updates only when it schedules, although
# clock_getres still reports 1 ns. Most requests seem to be free, and a few seem to cost milliseconds,
# so the mean is right and the percentiles are not. getrusage is not affected.
#
#     no profile: the median request costs something by clock_gettime and something by getrusage; resolution 1ns
#     CPU profile: the median request costs nothing by clock_gettime and something by getrusage; resolution 1ns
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
	"io"
	"log"
	"runtime/pprof"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func byClock() int64 {
	var t unix.Timespec
	check(unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &t))
	return t.Nano()
}

func byUsage() int64 {
	var u unix.Rusage
	check(unix.Getrusage(unix.RUSAGE_SELF, &u))
	return u.Utime.Nano() + u.Stime.Nano()
}

func medianCost(cpuTime func() int64) string {
	var costs []int64
	for range 2000 {
		before := cpuTime()
		for start := time.Now(); time.Since(start) < 100*time.Microsecond; {
		}
		costs = append(costs, cpuTime()-before)
	}
	slices.Sort(costs)
	if costs[len(costs)/2] == 0 {
		return "nothing"
	}
	return "something"
}

func report(name string) {
	var resolution unix.Timespec
	check(unix.ClockGetres(unix.CLOCK_PROCESS_CPUTIME_ID, &resolution))
	fmt.Printf("%s: the median request costs %s by clock_gettime and %s by getrusage; resolution %v\n",
		name, medianCost(byClock), medianCost(byUsage), time.Duration(resolution.Nano()))
}

func main() {
	report("no profile")
	check(pprof.StartCPUProfile(io.Discard))
	report("CPU profile")
}
EOF
go mod init example >/dev/null 2>&1
go get golang.org/x/sys@v0.51.0 >/dev/null 2>&1
got=$(go run .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
