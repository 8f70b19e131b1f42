package testutil

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"raftlab/internal/dial"
)

// Proxy is a round-robin load balancer that runs until its test ends.
type Proxy struct {
	Addr string // the host:port to connect to

	picks atomic.Int64
	bytes atomic.Int64
}

// Bytes returns the number of bytes that the proxy has received from its clients.
func (p *Proxy) Bytes() int64 { return p.bytes.Load() }

// Write implements io.Writer by counting the bytes.
func (p *Proxy) Write(data []byte) (int, error) {
	p.bytes.Add(int64(len(data)))
	return len(data), nil
}

func (p *Proxy) next(backends int) int { return int(p.picks.Add(1)-1) % backends }

// TCPProxy starts a proxy that chooses a backend for each connection. With one backend, it acts
// as a forwarded port.
func TCPProxy(t testing.TB, backends ...string) *Proxy {
	t.Helper()
	return TCPProxyOn(t, Listen(t), backends...)
}

// TCPProxyOn is like [TCPProxy] with a given listener, which it closes when the test ends.
func TCPProxyOn(t testing.TB, listener net.Listener, backends ...string) *Proxy {
	t.Helper()
	p := &Proxy{Addr: listener.Addr().String()}
	serveConns(t, listener, func(ctx context.Context, index int, downstream net.Conn) {
		p.pipe(ctx, downstream, backends[index%len(backends)])
	})
	return p
}

// serveConns calls serve in a goroutine for each connection, which it numbers from 0. When the test ends, it closes the
// listener, cancels the context, and waits for the calls.
func serveConns(t testing.TB, listener net.Listener, serve func(ctx context.Context, index int, conn net.Conn)) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for index := 0; ; index++ {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { serve(ctx, index, conn) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		cancel()
		running.Wait()
	})
}

// pipe copies bytes in both directions until either connection or ctx ends.
func (p *Proxy) pipe(ctx context.Context, downstream net.Conn, backend string) {
	closeDownstream := func() { _ = downstream.Close() }
	defer closeDownstream()
	defer context.AfterFunc(ctx, closeDownstream)()
	upstream, err := new(net.Dialer).DialContext(ctx, "tcp", backend)
	if err != nil {
		return
	}
	var back sync.WaitGroup
	back.Go(func() {
		_, _ = io.Copy(downstream, upstream)
		closeDownstream()
	})
	_, _ = io.Copy(upstream, io.TeeReader(downstream, p))
	_ = upstream.Close()
	back.Wait()
}

// GRPCProxy starts a plaintext proxy that chooses a backend for each RPC.
func GRPCProxy(t testing.TB, backends ...string) *Proxy {
	t.Helper()
	listener := Listen(t)
	p := &Proxy{Addr: listener.Addr().String()}
	var conns []*grpc.ClientConn
	for _, backend := range backends {
		conn, err := dial.To(backend)
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		conns = append(conns, conn)
	}
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, downstream grpc.ServerStream) error {
		return p.relay(downstream, conns[p.next(len(conns))])
	}))
	go server.Serve(listener) //nolint:errcheck // ends with Stop
	t.Cleanup(server.Stop)
	return p
}

// relay forwards an RPC to a backend. It decodes messages as Empty, which preserves all their
// fields as unknown fields.
func (p *Proxy) relay(downstream grpc.ServerStream, backend *grpc.ClientConn) error {
	method, _ := grpc.MethodFromServerStream(downstream)
	headers, _ := metadata.FromIncomingContext(downstream.Context())
	upstream, err := backend.NewStream(metadata.NewOutgoingContext(downstream.Context(), headers),
		&grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err != nil {
		return err
	}
	go func() {
		for request := new(emptypb.Empty); downstream.RecvMsg(request) == nil; request = new(emptypb.Empty) {
			p.bytes.Add(int64(proto.Size(request)))
			_ = upstream.SendMsg(request) // RecvMsg reports the error
		}
		_ = upstream.CloseSend()
	}()
	for {
		response := new(emptypb.Empty)
		err := upstream.RecvMsg(response)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = downstream.SendMsg(response)
		}
		if err != nil {
			return err
		}
	}
}
