#!/usr/bin/env bash
# datadog-go 5.9.1: sampling every second latency causes 10,000 requests to be counted as 200.
#
# The client keeps at most 100 values of a timing metric between two flushes. It sends them with a
# rate, which the agent uses to scale up the count. The service records 10,000 latencies, first with
# a sample rate of 1 and then with 0.5.
#
# Guess: The rate that is sent accounts for both limits, so the agent counts about 10,000 in both
# cases.
# Behavior: With a sample rate of 1, the client sends the fraction of the values that it kept. With
# any other sample rate, it sends the first sample rate of the interval and ignores the values that
# it dropped. The throughput on a dashboard therefore stays at 200 per flush, regardless of the
# load.
#
#     sample rate 1: 100 values with the rate 0.01 count as 10000
#     sample rate 0.5: 100 values with the rate 0.5 count as 200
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
	"bytes"
	"fmt"
	"log"
	"strconv"
	"strings"
	"time"

	"github.com/DataDog/datadog-go/v5/statsd"
)

// packets stands in for the connection to the agent.
type packets struct{ bytes.Buffer }

func (*packets) Close() error { return nil }

func run(sampleRate float64) {
	var sent packets
	client, err := statsd.NewWithWriter(&sent,
		statsd.WithExtendedClientSideAggregation(), statsd.WithMaxSamplesPerContext(100),
		statsd.WithAggregationInterval(time.Hour),
		statsd.WithoutTelemetry(), statsd.WithoutOriginDetection())
	if err != nil {
		log.Fatal(err)
	}
	for range 10_000 {
		if err := client.Timing("latency", 5*time.Millisecond, nil, sampleRate); err != nil {
			log.Fatal(err)
		}
	}
	if err := client.Close(); err != nil { // flushes
		log.Fatal(err)
	}

	// A line is like "latency:5:5:5|ms|@0.1".
	for line := range strings.Lines(sent.String()) {
		fields := strings.Split(strings.TrimSpace(line), "|")
		values := strings.Count(fields[0], ":")
		rate, err := strconv.ParseFloat(strings.TrimPrefix(fields[2], "@"), 64)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("sample rate %v: %d values with the rate %v count as %.0f\n",
			sampleRate, values, rate, float64(values)/rate)
	}
}

func main() {
	run(1)
	run(0.5)
}
EOF
go mod init finding
go get github.com/DataDog/datadog-go/v5@v5.9.1
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
