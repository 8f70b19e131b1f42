package h2

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"raftlab/internal/testutil"
)

// A call that is held back by backpressure expires on time and never reaches the service.
func TestDeadlineBeforeTheCallBegins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := &echo{}
		p, c := connectWithoutGRPC(t, e)
		p.ReadMetaHeaders = hpack.NewDecoder(maxTableSize, nil)
		synctest.Wait()
		addLoad := func(cost int) {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.inFlightBytes += cost
			c.changed.Broadcast()
		}
		addLoad(maxInFlightBytes + 1)
		start := time.Now()
		require.NoError(t, p.call(1, 4, "grpc-timeout", "200m"))
		assert.True(t, p.next(http2.FrameHeaders).(*http2.MetaHeadersFrame).StreamEnded())
		assert.Equal(t, 200*time.Millisecond, time.Since(start))
		addLoad(-maxInFlightBytes)
		synctest.Wait()
		assert.Zero(t, e.inlineCalls.Load())
		require.NoError(t, p.Close())
	})
}

// A call whose cancellation arrives together with it never begins.
func TestCanceledBeforeTheCallBegins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := &echo{}
		p, _ := connectWithoutGRPC(t, e)
		frames := appendHeaders(nil, 1, false, p.header())
		frames = appendFrameHeader(frames, http2.FrameData, http2.FlagDataEndStream, 1, messageHeaderSize)
		frames = append(frames, make([]byte, messageHeaderSize)...)
		_, err := p.Write(appendUint32Frame(frames, http2.FrameRSTStream, 1, uint32(http2.ErrCodeCancel)))
		require.NoError(t, err)
		synctest.Wait()
		assert.Zero(t, e.inlineCalls.Load())
		require.NoError(t, p.Close())
	})
}

// Calls with an incomplete request message may use only a limited amount of memory.
func TestIncompleteCallsMemoryLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, c := connectWithoutGRPC(t, &echo{})
		go io.Copy(io.Discard, p.Conn) //nolint:errcheck // ends with the connection
		const size = 16_000
		part := append([]byte{0, 0, 0, size >> 8, size & 0xff}, make([]byte, size-1)...)
		peakBytes := 0
		for id := uint32(1); id < 4*maxWaitingBytes/size; id += 2 {
			_, err := p.Write(appendHeaders(nil, id, false, p.header()))
			require.NoError(t, err)
			require.NoError(t, p.WriteData(id, false, part))
			synctest.Wait()
			peakBytes = max(peakBytes, len(c.waiting)*size)
		}
		assert.InEpsilon(t, maxWaitingBytes*0.95, peakBytes, 0.05, "bytes")
		require.NoError(t, p.Close())
	})
}

// opaqueConn hides the socket of a connection, as TLS does.
type opaqueConn struct{ net.Conn }

// If the server stops reading, like a paused process, callers return at their deadline rather than
// when the connection fails.
func TestDeadlineWhileWriting(t *testing.T) {
	for name, wrap := range map[string]func(net.Conn) net.Conn{
		"socket":    func(c net.Conn) net.Conn { return c },
		"no socket": func(c net.Conn) net.Conn { return opaqueConn{c} },
	} {
		for _, size := range []int{maxFrameSize / 2, 4 << 20} {
			t.Run(name, func(t *testing.T) {
				lis := testutil.Listen(t)
				clientEnd := testutil.Connect(t, lis.Addr().String())
				require.NoError(t, clientEnd.(*net.TCPConn).SetWriteBuffer(4096))
				serverEnd, err := lis.Accept()
				require.NoError(t, err)
				defer serverEnd.Close() //nolint:errcheck // the test is over
				require.NoError(t, serverEnd.(*net.TCPConn).SetReadBuffer(4096))
				server := http2.NewFramer(serverEnd, nil)
				require.NoError(t, server.WriteWindowUpdate(0, 1<<30))
				require.NoError(t, server.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 8 << 20}))
				client := &Client{conn: newClientConn(wrap(clientEnd), "x")}
				defer client.Close() //nolint:errcheck // always nil
				require.NoError(t, client.conn.awaitSettings(testutil.Context(t)))
				request := wrapperspb.Bytes(make([]byte, size))
				for range max(2, 200_000/size) {
					err := client.Invoke(testutil.ContextWithTimeout(t, 10*time.Millisecond), method, request, request)
					require.Equal(t, codes.DeadlineExceeded, status.Code(err), "%v", err)
					require.False(t, client.conn.closing.Load(), "the caller waited until the connection ended")
				}
			})
		}
	}
}

// While one caller's TLS handshake hangs, another caller returns at its own deadline, and Close
// doesn't wait for the handshake.
func TestDeadlineWhileDialing(t *testing.T) {
	lis := testutil.Listen(t)
	client := NewClient(lis.Addr().String(), &tls.Config{ServerName: "x"})
	client.dialTimeout = time.Hour
	first := make(chan error, 1)
	go func() { first <- client.Connect(testutil.Context(t)) }()
	serverEnd, err := lis.Accept()
	require.NoError(t, err)
	defer serverEnd.Close() //nolint:errcheck // the test is over
	err = client.Connect(testutil.ContextWithTimeout(t, 10*time.Millisecond))
	assert.Equal(t, codes.DeadlineExceeded, status.Code(err))
	assert.True(t, IsUnprocessed(err))
	require.NoError(t, client.Close())
	assert.Equal(t, codes.Canceled, status.Code(<-first))
}

// The context of a call, which raftkv uses to forward it, is canceled when the stream closes.
func TestCallContext(t *testing.T) {
	for name, end := range map[string]func(*peer) error{
		"deadline": func(*peer) error {
			time.Sleep(time.Second)
			return nil
		},
		"reset":      func(p *peer) error { return p.WriteRSTStream(1, http2.ErrCodeCancel) },
		"disconnect": func(p *peer) error { return p.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := &echo{}
				p, _ := connectWithoutGRPC(t, e)
				defer p.Close() //nolint:errcheck // the test is over
				require.NoError(t, p.call(1, 4, "hold", "1", "grpc-timeout", "1S"))
				synctest.Wait()
				ctx := e.held[0].Context()
				deadline, _ := ctx.Deadline()
				assert.Equal(t, time.Second, time.Until(deadline))
				require.NoError(t, ctx.Err())
				require.NoError(t, end(p))
				synctest.Wait()
				assert.Error(t, ctx.Err())
			})
		})
	}
}
