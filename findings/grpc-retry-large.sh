#!/usr/bin/env bash
# grpc-go v1.86.0: a retry policy does not retry calls that are larger than 256 KiB.
#
# The service config allows four attempts on UNAVAILABLE. A server reads the first attempt of each
# call and rejects it with that code, as it would during a restart. It would accept the second
# attempt.
#
# Guess: All calls succeed. The policy specifies methods and status codes, and the message is within
# all limits.
# Behavior: The client buffers what it has sent so that it can resend it, but only up to 256 KiB per
# call. A larger call gives up its retries without a warning and fails immediately. During a server
# restart, therefore, only the large writes fail. The MaxRetryRPCBufferSize call option raises the
# limit.
#
#     250 KiB: OK, attempts: 2
#     260 KiB: Unavailable, attempts: 1
#     260 KiB with a larger buffer: OK, attempts: 2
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
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const policy = `{"methodConfig": [{"name": [{"service": "files"}], "retryPolicy": {
	"maxAttempts": 4, "initialBackoff": "0.01s", "maxBackoff": "0.1s", "backoffMultiplier": 2,
	"retryableStatusCodes": ["UNAVAILABLE"]}}]}`

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	var attempts atomic.Int32
	put := func(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		must(decode(&wrapperspb.BytesValue{}))
		if attempts.Add(1) == 1 {
			return nil, status.Error(codes.Unavailable, "restarting")
		}
		return &emptypb.Empty{}, nil
	}
	s := grpc.NewServer()
	s.RegisterService(&grpc.ServiceDesc{
		ServiceName: "files", HandlerType: (*any)(nil), Methods: []grpc.MethodDesc{{MethodName: "Put", Handler: put}},
	}, nil)
	go s.Serve(l)
	c, err := grpc.NewClient("passthrough:"+l.Addr().String(), grpc.WithDefaultServiceConfig(policy),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(err)
	send := func(name string, size int, options ...grpc.CallOption) {
		attempts.Store(0)
		err := c.Invoke(context.Background(), "/files/Put", wrapperspb.Bytes(make([]byte, size)), &emptypb.Empty{}, options...)
		fmt.Printf("%s: %v, attempts: %d\n", name, status.Code(err), attempts.Load())
	}
	send("250 KiB", 250<<10)
	send("260 KiB", 260<<10)
	send("260 KiB with a larger buffer", 260<<10, grpc.MaxRetryRPCBufferSize(1<<20))
}
EOF
go mod init finding
go get google.golang.org/grpc@v1.86.0
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
