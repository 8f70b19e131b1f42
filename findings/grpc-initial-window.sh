#!/usr/bin/env bash
# grpc-go v1.85.0: a larger initial window makes downloads several times slower.
#
# A client fetches 8 MiB four times over one connection with a round-trip time of 20 ms.
#
# Guess: WithInitialWindowSize(16 MiB) saves the round trips that gRPC spends finding the window
# size, so the calls are at least as fast as they are without the option.
# Behavior: The option also disables window estimation for the connection, which has its own
# flow-control window. That window stays at 64 KiB permanently, so transferring 8 MiB takes 128
# round trips. The option's documentation does not mention this. Setting WithInitialConnWindowSize
# as well gives the intended speed.
#
#     over 3 times as long as by default, with a window for streams: true
#     over 3 times as long as by default, with a window for the connection too: false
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
	"os"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// far is a connection that delivers bytes 10 ms after they were written.
type far struct {
	net.Conn
	sent chan packet
}

type packet struct {
	due  time.Time
	data []byte
}

func (f far) Write(data []byte) (int, error) {
	f.sent <- packet{time.Now().Add(10 * time.Millisecond), slices.Clone(data)}
	return len(data), nil
}

func newFar(c net.Conn) net.Conn {
	f := far{c, make(chan packet, 1<<16)}
	go func() {
		for p := range f.sent {
			time.Sleep(time.Until(p.due))
			if _, err := c.Write(p.data); err != nil {
				return
			}
		}
	}()
	return f
}

type listener struct{ net.Listener }

func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return newFar(c), nil
}

// download returns the time of the fastest of four calls.
func download(address string, options ...grpc.DialOption) time.Duration {
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		return newFar(c), nil
	}
	c, err := grpc.NewClient("passthrough:"+address, append(options, grpc.WithContextDialer(dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(16<<20)))...)
	must(err)
	defer c.Close()
	fastest := time.Hour
	for range 4 {
		began := time.Now()
		must(c.Invoke(context.Background(), "/files/Get", &emptypb.Empty{}, &wrapperspb.BytesValue{}))
		fastest = min(fastest, time.Since(began))
	}
	return fastest
}

func main() {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	s := grpc.NewServer()
	get := func(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		return wrapperspb.Bytes(make([]byte, 8<<20)), decode(&emptypb.Empty{})
	}
	s.RegisterService(&grpc.ServiceDesc{
		ServiceName: "files", HandlerType: (*any)(nil), Methods: []grpc.MethodDesc{{MethodName: "Get", Handler: get}},
	}, nil)
	go s.Serve(listener{l})

	stream, conn := grpc.WithInitialWindowSize(16<<20), grpc.WithInitialConnWindowSize(16<<20)
	usual := download(l.Addr().String())
	fmt.Fprintln(os.Stderr, "by default:", usual)
	show := func(name string, took time.Duration) {
		fmt.Fprintf(os.Stderr, "%s: %v\n", name, took)
		fmt.Printf("over 3 times as long as by default, %s: %t\n", name, took > 3*usual)
	}
	show("with a window for streams", download(l.Addr().String(), stream))
	show("with a window for the connection too", download(l.Addr().String(), stream, conn))
}
EOF
go mod init finding
go get google.golang.org/grpc@v1.85.0
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
