#!/usr/bin/env bash
# grpc-go v1.85.0: enabling compression causes a message that is within the size limits to fail.
#
# The client and the server both have limits of 64 KiB. The client sends 65,500 random bytes.
#
# Guess: Either the limits apply to the message itself, so compression makes no difference, or they
# apply to the bytes on the wire, so compression can only help.
# Behavior: The receive limit applies both before and after decompression, and the send limit
# applies to the bytes on the wire. Gzip makes random data a few bytes larger. Messages that are
# sized to fit the limit therefore need some headroom once compression is enabled.
#
#     plain: OK
#     gzip, refused by the client: ResourceExhausted
#     gzip, refused by the server: ResourceExhausted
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
	"math/rand/v2"
	"net"
	"os"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const limit = 64 << 10

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	s := grpc.NewServer(grpc.MaxRecvMsgSize(limit))
	put := func(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		return &emptypb.Empty{}, decode(&wrapperspb.BytesValue{})
	}
	s.RegisterService(&grpc.ServiceDesc{
		ServiceName: "files", HandlerType: (*any)(nil), Methods: []grpc.MethodDesc{{MethodName: "Put", Handler: put}},
	}, nil)
	go s.Serve(l)
	c, err := grpc.NewClient("passthrough:"+l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(err)
	data := make([]byte, 65500)
	rand.NewChaCha8([32]byte{}).Read(data)
	send := func(name string, options ...grpc.CallOption) {
		err := c.Invoke(context.Background(), "/files/Put", wrapperspb.Bytes(data), &emptypb.Empty{}, options...)
		fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
		fmt.Printf("%s: %v\n", name, status.Code(err))
	}
	capped, zipped := grpc.MaxCallSendMsgSize(limit), grpc.UseCompressor(gzip.Name)
	send("plain", capped)
	send("gzip, refused by the client", capped, zipped)
	send("gzip, refused by the server", zipped)
}
EOF
go mod init finding
go get google.golang.org/grpc@v1.85.0
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
