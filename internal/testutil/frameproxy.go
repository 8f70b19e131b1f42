package testutil

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/net/http2"
)

// DeadBackendResets are the ways in which proxies report that a node has died. gRPC converts them to
// Unavailable, Internal, Canceled and Unknown.
var DeadBackendResets = []http2.ErrCode{http2.ErrCodeRefusedStream, http2.ErrCodeInternal, http2.ErrCodeCancel, 0xff}

// FrameProxy passes the frames of plaintext HTTP/2 connections to one backend, and injects the
// failures of real proxies. It runs until its test ends, and is safe for concurrent use.
type FrameProxy struct {
	Addr string // the host:port to connect to

	reset  atomic.Pointer[http2.ErrCode]
	goAway atomic.Bool
}

// StartFrameProxy starts a proxy in front of backend.
func StartFrameProxy(t testing.TB, backend string) *FrameProxy {
	t.Helper()
	listener := Listen(t)
	p := &FrameProxy{Addr: listener.Addr().String()}
	serveConns(t, listener, func(ctx context.Context, _ int, downstream net.Conn) { p.serve(ctx, downstream, backend) })
	return p
}

// ResetNextResponse replaces the next response message with RST_STREAM, as if the backend had died
// after processing the request.
func (p *FrameProxy) ResetNextResponse(code http2.ErrCode) { p.reset.Store(&code) }

// GoAwayAtNextRequest drops the next request message, which must be the first of its RPC, and sends
// a GOAWAY frame that excludes that RPC.
func (p *FrameProxy) GoAwayAtNextRequest() { p.goAway.Store(true) }

func (p *FrameProxy) serve(ctx context.Context, downstream net.Conn, backend string) {
	upstream, err := new(net.Dialer).DialContext(ctx, "tcp", backend)
	if err != nil {
		_ = downstream.Close()
		return
	}
	closeBoth := func() {
		_ = downstream.Close()
		_ = upstream.Close()
	}
	defer context.AfterFunc(ctx, closeBoth)()

	// Each frame is written with a single call, so the two directions can share downstream.
	var responses sync.WaitGroup
	defer responses.Wait()
	defer closeBoth()
	responses.Go(func() {
		defer closeBoth()
		copyFrames(downstream, upstream, func(streamID uint32) bool {
			code := p.reset.Swap(nil)
			if code != nil {
				_ = http2.NewFramer(downstream, nil).WriteRSTStream(streamID, *code)
			}
			return code != nil
		})
	})

	if _, err := io.CopyN(upstream, downstream, int64(len(http2.ClientPreface))); err != nil {
		return
	}
	var firstExcluded uint32
	copyFrames(upstream, downstream, func(streamID uint32) bool {
		if p.goAway.Swap(false) {
			firstExcluded = streamID
			_ = http2.NewFramer(downstream, nil).WriteGoAway(max(streamID, 2)-2, http2.ErrCodeNo, nil)
		}
		return firstExcluded != 0 && streamID >= firstExcluded
	})
}

// copyFrames copies frames until either side fails, except for the DATA frames that dropData selects.
func copyFrames(to io.Writer, from io.Reader, dropData func(streamID uint32) bool) {
	framer := http2.NewFramer(to, nil)
	for {
		header, err := http2.ReadFrameHeader(from)
		if err != nil {
			return
		}
		payload := make([]byte, header.Length)
		if _, err := io.ReadFull(from, payload); err != nil {
			return
		}
		if header.Type == http2.FrameData && dropData(header.StreamID) {
			continue
		}
		if framer.WriteRawFrame(header.Type, header.Flags, header.StreamID, payload) != nil {
			return
		}
	}
}
