#!/usr/bin/env bash
# grpc-go v1.86.0: a server with NumStreamWorkers(2) runs eight handlers concurrently.
#
# Eight calls arrive simultaneously at a server with two stream workers. Each handler waits for the
# others.
#
# Guess: A pool of two workers runs two handlers while the other calls queue, so the option bounds
# the work in flight.
# Behavior: A call that finds all workers busy gets its own goroutine, so nothing is bounded. When
# handlers block, for example on a database, nearly every call pays for a new goroutine whose stack
# has to grow, which is the cost that the workers were meant to avoid. The number of workers has to
# match the number of blocked calls.
#
#     2 workers: 8 handlers at a time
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
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/emptypb"
)

const (
	workers = 2
	calls   = 8
)

func main() {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	var running, most atomic.Int32
	all := make(chan struct{})
	wait := func(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		now := running.Add(1)
		defer running.Add(-1)
		for old := most.Load(); now > old && !most.CompareAndSwap(old, now); old = most.Load() {
		}
		if now == calls {
			close(all)
		}
		select {
		case <-all:
		case <-time.After(10 * time.Second): // they queue after all
		}
		return &emptypb.Empty{}, decode(&emptypb.Empty{})
	}
	s := grpc.NewServer(grpc.NumStreamWorkers(workers))
	s.RegisterService(&grpc.ServiceDesc{
		ServiceName: "queue", HandlerType: (*any)(nil), Methods: []grpc.MethodDesc{{MethodName: "Wait", Handler: wait}},
	}, nil)
	go s.Serve(l)

	c, err := grpc.NewClient("passthrough:"+l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		log.Fatal(err)
	}
	var group sync.WaitGroup
	for range calls {
		group.Go(func() {
			if err := c.Invoke(context.Background(), "/queue/Wait", &emptypb.Empty{}, &emptypb.Empty{}); err != nil {
				log.Print(err)
			}
		})
	}
	group.Wait()
	fmt.Printf("%d workers: %d handlers at a time\n", workers, most.Load())
}
EOF
go mod init finding
go get google.golang.org/grpc@v1.86.0
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
