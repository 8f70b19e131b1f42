#!/usr/bin/env bash
# grpc-go v1.86.0: the dynamic flow-control window does not grow after the delay rises on a
# connection that has been busy.
#
# A client uploads over a link of 100 MB/s, in virtual time. The round-trip time rises from 0.5 ms
# to 50 ms, as it does if you add a delay to a running test. The client then uploads 100 MB, pauses
# for a minute, and measures another upload of 100 MB. Its send buffer holds 64 KiB.
#
# Guess: gRPC estimates the bandwidth-delay product continuously, so the window follows the delay.
# Behavior: The estimator enlarges the window only if a sample has the highest bandwidth so far, and
# that record never expires. A window that suits the short delay cannot match the record at the
# long one, so it stays as it is. A new connection or static windows avoid this. A deep queue in
# front of the link can hide it, because the window then grows large while the delay is short.
#
#     idle before the delay rose: above 90 MB/s
#     10 MB before the delay rose: below 10 MB/s
#     the same with static windows of 16 MiB: above 90 MB/s
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
export GOPATH=$dir/go GOFLAGS=-modcacherw GOWORK=off

cat >main_test.go <<'EOF'
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const (
	timePerByte = 10 * time.Nanosecond // 100 MB/s
	sendBuffer  = 64 << 10
	messageSize = 100_000
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

var roundTrip atomic.Int64

// link is a connection that delivers bytes at its bandwidth, and half a round trip later.
type link struct {
	net.Conn
	sent chan packet
	free time.Time // when the last byte has left
}

type packet struct {
	due  time.Time
	data []byte
}

func (l *link) Write(data []byte) (int, error) {
	if l.free.Before(time.Now()) {
		l.free = time.Now()
	}
	l.free = l.free.Add(time.Duration(len(data)) * timePerByte)
	l.sent <- packet{l.free.Add(time.Duration(roundTrip.Load()) / 2), slices.Clone(data)}
	time.Sleep(time.Until(l.free) - sendBuffer*timePerByte)
	return len(data), nil
}

func newLink(ctx context.Context, c net.Conn) net.Conn {
	l := &link{Conn: c, sent: make(chan packet, 1<<16)}
	go func() {
		for {
			select {
			case p := <-l.sent:
				time.Sleep(time.Until(p.due))
				c.Write(p.data)
			case <-ctx.Done():
				return
			}
		}
	}()
	return l
}

type listener struct {
	net.Listener
	ctx context.Context
}

func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return newLink(l.ctx, c), nil
}

func receive(_ any, s grpc.ServerStream) error {
	for {
		if err := s.RecvMsg(&wrapperspb.BytesValue{}); err == io.EOF {
			return s.SendMsg(&emptypb.Empty{})
		} else if err != nil {
			return err
		}
	}
}

// upload returns the throughput in MB/s.
func upload(ctx context.Context, c *grpc.ClientConn, megabytes int) float64 {
	began := time.Now()
	s, err := c.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true}, "/files/Put")
	must(err)
	message := wrapperspb.Bytes(make([]byte, messageSize))
	for range megabytes * 1e6 / messageSize {
		must(s.SendMsg(message))
	}
	must(s.CloseSend())
	must(s.RecvMsg(&emptypb.Empty{}))
	return float64(megabytes) / time.Since(began).Seconds()
}

func measure(t *testing.T, name string, megabytesBefore int, options ...grpc.ServerOption) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Second) // for the packets in flight
		ctx := t.Context()
		roundTrip.Store(int64(500 * time.Microsecond))
		l := bufconn.Listen(1 << 20)
		s := grpc.NewServer(append(options, grpc.UnknownServiceHandler(receive))...)
		go s.Serve(listener{l, ctx})
		defer s.Stop()
		dial := func(context.Context, string) (net.Conn, error) {
			c, err := l.Dial()
			return newLink(ctx, c), err
		}
		c, err := grpc.NewClient("passthrough:server", grpc.WithContextDialer(dial),
			grpc.WithTransportCredentials(insecure.NewCredentials()))
		must(err)
		defer c.Close()

		upload(ctx, c, megabytesBefore)
		roundTrip.Store(int64(50 * time.Millisecond))
		upload(ctx, c, 100)
		time.Sleep(time.Minute)
		switch rate := upload(ctx, c, 100); {
		case rate < 10:
			fmt.Printf("> %s: below 10 MB/s\n", name)
		case rate > 90:
			fmt.Printf("> %s: above 90 MB/s\n", name)
		default:
			fmt.Printf("> %s: %.0f MB/s\n", name, rate)
		}
	})
}

func TestWindow(t *testing.T) {
	measure(t, "idle before the delay rose", 0)
	measure(t, "10 MB before the delay rose", 10)
	measure(t, "the same with static windows of 16 MiB", 10,
		grpc.StaticStreamWindowSize(16<<20), grpc.StaticConnWindowSize(16<<20))
}
EOF
go mod init finding
go get google.golang.org/grpc@v1.86.0
got=$(go test -trimpath -vet=off | sed -n 's/^> //p')
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
