#!/usr/bin/env bash
# ghz 0.121.0: the p99 of a long run covers only its first million calls.
#
# A server responds to a million calls immediately, and to each of the next 12,000 after one second.
#
# Guess: ghz reports a p99 of one second or more, because 1.2% of all calls take that long.
# Behavior: The histogram and the percentiles cover only the first million calls. The count includes
# all calls, and no message points out the difference. At 10,000 calls per second, the report for an
# hour describes only its first 100 seconds. Several short runs will show what happens later.
#
#     calls: 1012000, in the histogram: 1000000
#     calls that took a second: 12000
#     p99 below a second: true
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
export GOPATH=$dir/go GOFLAGS=-modcacherw GOWORK=off

mkdir server
cat >server/main.go <<'EOF'
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net"
	"os"
	"os/exec"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/reflection"
)

const quick, slow = 1_000_000, 12_000

type service struct {
	grpc_health_v1.UnimplementedHealthServer
	calls, late atomic.Int64
}

func (s *service) Check(context.Context, *grpc_health_v1.HealthCheckRequest) (*grpc_health_v1.HealthCheckResponse, error) {
	if s.calls.Add(1) > quick {
		time.Sleep(time.Second)
		s.late.Add(1)
	}
	return &grpc_health_v1.HealthCheckResponse{}, nil
}

func main() {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	s, server := &service{}, grpc.NewServer()
	grpc_health_v1.RegisterHealthServer(server, s)
	reflection.Register(server)
	go server.Serve(listener)

	ghz := exec.Command(os.Args[1], "--insecure", "--call", "grpc.health.v1.Health.Check", "--format", "json",
		"--concurrency", "500", "--total", fmt.Sprint(quick+slow), listener.Addr().String())
	ghz.Stderr = os.Stderr
	out, err := ghz.Output()
	if err != nil {
		log.Fatal(err)
	}
	var report struct {
		Count               int
		Histogram           []struct{ Count int }
		LatencyDistribution []struct {
			Percentage int
			Latency    time.Duration
		}
	}
	if err := json.Unmarshal(out, &report); err != nil {
		log.Fatal(err)
	}
	known := 0
	for _, bar := range report.Histogram {
		known += bar.Count
	}
	p99 := report.LatencyDistribution[len(report.LatencyDistribution)-1]
	fmt.Printf("calls: %d, in the histogram: %d\n", report.Count, known)
	fmt.Printf("calls that took a second: %d\n", s.late.Load())
	fmt.Printf("p%d below a second: %t\n", p99.Percentage, p99.Latency < time.Second)
}
EOF
go mod init finding
go get google.golang.org/grpc@v1.86.0
go install github.com/bojand/ghz/cmd/ghz@v0.121.0
got=$(go run ./server "$GOPATH/bin/ghz")
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
