#!/usr/bin/env bash
# HAProxy 2.6.12 and grpc-go v1.86.0: a call that the server has executed is sent a second time.
#
# A server executes a unary call, and loses its connection before it responds, as it would in a
# crash. It accepts new connections, as a second server would. The client has WithDisableRetry, and
# HAProxy has "retries 0". HAProxy comes from Debian 12, so this script needs that system's apt-get.
#
# Guess: The call is executed once and fails, as it does without a proxy. Retries are off, and gRPC's
# transparent retry is only for calls that have not reached the server's application.
# Behavior: HAProxy resets the stream with REFUSED_STREAM, by which HTTP/2 guarantees that a request
# was not processed (RFC 9113, section 8.7). grpc-go therefore sends the call again, and reports one
# success for two executions. To prevent it, use "mode tcp", or the call option
# MaxRetryRPCBufferSize(0), which also ends the transparent retries that are safe.
#
#     no proxy: Unavailable, executions: 1
#     mode http: OK, executions: 2
#     mode http, no retry buffer: Unavailable, executions: 1
#     mode tcp: Unavailable, executions: 1
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
export GOPATH=$dir/go GOFLAGS=-modcacherw GOWORK=off

apt-get download 'haproxy=2.6.12-*' liblua5.3-0 libopentracing-c-wrapper0 libopentracing1
for package in *.deb; do dpkg-deb -x "$package" root; done
libraries=(root/usr/lib/*-linux-gnu)
export LD_LIBRARY_PATH=$dir/${libraries[0]}

cat >main.go <<'EOF'
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"os/exec"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const config = `global
	maxconn 100
listen grpc
	mode %[1]s
	retries 0
	timeout connect 5s
	timeout client 50s
	timeout server 50s
	bind fd@3 %[2]s
	server s %[3]s %[2]s
`

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// listener remembers the last connection that it has accepted.
type listener struct {
	*net.TCPListener
	last atomic.Pointer[net.TCPConn]
}

func listen() *listener {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(err)
	return &listener{TCPListener: l}
}

func (l *listener) Accept() (net.Conn, error) {
	conn, err := l.AcceptTCP()
	l.last.Store(conn)
	return conn, err
}

func try(name, mode, proto string, options ...grpc.CallOption) {
	l := listen()
	var executions atomic.Int32
	add := func(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		must(decode(&wrapperspb.Int64Value{}))
		if executions.Add(1) == 1 {
			time.Sleep(200 * time.Millisecond)
			l.last.Load().Close()
		}
		return &emptypb.Empty{}, nil
	}
	s := grpc.NewServer()
	s.RegisterService(&grpc.ServiceDesc{
		ServiceName: "counter", HandlerType: (*any)(nil), Methods: []grpc.MethodDesc{{MethodName: "Add", Handler: add}},
	}, nil)
	go s.Serve(l)
	defer s.Stop()

	address := l.Addr()
	if mode != "" {
		must(os.WriteFile("haproxy.cfg", fmt.Appendf(nil, config, mode, proto, address), 0o600))
		front := listen()
		socket, err := front.File()
		must(err)
		proxy := exec.Command("root/usr/sbin/haproxy", "-db", "-f", "haproxy.cfg")
		proxy.ExtraFiles = []*os.File{socket}
		proxy.Stderr = os.Stderr
		must(proxy.Start())
		defer proxy.Process.Kill()
		address = front.Addr()
	}

	c, err := grpc.NewClient("passthrough:"+address.String(), grpc.WithDisableRetry(),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(err)
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	err = c.Invoke(ctx, "/counter/Add", wrapperspb.Int64(1), &emptypb.Empty{}, options...)
	fmt.Printf("%s: %v, executions: %d\n", name, status.Code(err), executions.Load())
}

func main() {
	try("no proxy", "", "")
	try("mode http", "http", "proto h2")
	try("mode http, no retry buffer", "http", "proto h2", grpc.MaxRetryRPCBufferSize(0))
	try("mode tcp", "tcp", "")
}
EOF
go mod init finding
go get google.golang.org/grpc@v1.86.0
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
