package h2

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	_ "google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"raftlab/internal/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const method = "/test.Echo/Call"

// echo responds to calls with their request, on either path, and counts the inline calls.
type echo struct {
	inlineCalls atomic.Int64
	mu          sync.Mutex
	held        []*Call // calls with the metadata "hold"
}

func (e *echo) Methods(credentials.AuthInfo) []string { return []string{method} }

func (e *echo) Begin(calls []*Call) {
	e.inlineCalls.Add(int64(len(calls)))
	for _, c := range calls {
		if len(c.Metadata) == 0 || c.Metadata[0].Name != "hold" {
			c.Finish()
			continue
		}
		e.mu.Lock()
		e.held = append(e.held, c)
		e.mu.Unlock()
	}
}

func (e *echo) Respond(c *Call, head []byte) (message, tail []byte, err error) {
	if len(c.Metadata) > 0 && c.Metadata[0].Name == "fail" {
		return head, nil, status.Error(codes.Aborted, c.Metadata[0].Value)
	}
	return append(head, c.Request[:len(c.Request)/2]...), c.Request[len(c.Request)/2:], nil
}

// finish waits until n calls are being held, and then finishes them.
func (e *echo) finish(t testing.TB, n int) {
	t.Helper()
	allHeld := func() bool {
		e.mu.Lock()
		defer e.mu.Unlock()
		return len(e.held) >= n
	}
	require.Eventually(t, allHeld, time.Minute, time.Millisecond)

	e.mu.Lock()
	defer e.mu.Unlock()
	for _, c := range e.held {
		c.Finish()
	}
	e.held = nil
}

// serve starts a server that runs until the test ends.
func serve(t testing.TB, e *echo) (address string, server *grpc.Server) {
	t.Helper()
	lis := testutil.Listen(t)
	server = grpc.NewServer(grpc.Creds(Credentials(insecure.NewCredentials(), e, Limits{MaxConcurrentStreams: 100})),
		grpc.MaxConcurrentStreams(100),
		grpc.MaxRecvMsgSize(64<<20), grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
			if reason := metadata.ValueFromIncomingContext(s.Context(), "fail"); reason != nil {
				return status.Error(codes.Aborted, reason[0])
			}
			for {
				m := new(wrapperspb.BytesValue)
				if err := s.RecvMsg(m); err != nil {
					if errors.Is(err, io.EOF) {
						err = nil
					}
					return err
				}
				if err := s.SendMsg(m); err != nil {
					return err
				}
			}
		}))
	go server.Serve(lis) //nolint:errcheck // ends with the server
	t.Cleanup(server.Stop)
	return lis.Addr().String(), server
}

func dial(t testing.TB, address string) *grpc.ClientConn {
	t.Helper()
	c, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func callEcho(ctx context.Context, c grpc.ClientConnInterface, size int, options ...grpc.CallOption) error {
	value := bytes.Repeat([]byte{1, 2, 3, byte(size)}, size/4)
	got := new(wrapperspb.BytesValue)
	err := c.Invoke(ctx, method, wrapperspb.Bytes(value), got, options...)
	if err == nil && !bytes.Equal(value, got.GetValue()) {
		err = fmt.Errorf("sent %d bytes, but got a different response of %d bytes", len(value), len(got.GetValue()))
	}
	return err
}

// Small calls are served inline while grpc-go serves all other calls on the same connection.
func TestSharedConnection(t *testing.T) {
	e := &echo{}
	address, _ := serve(t, e)
	conn := dial(t, address)
	rawClient := NewClient(address, nil)
	defer rawClient.Close() //nolint:errcheck // always nil
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var all sync.WaitGroup
	for caller := range 20 {
		all.Go(func() {
			stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/test.Echo/Stream")
			require.NoError(t, err)
			for i := range 10 {
				assert.NoError(t, callEcho(ctx, conn, 4*i))
				assert.NoError(t, callEcho(ctx, rawClient, 4*i))
				assert.NoError(t, callEcho(ctx, conn, []int{16 << 10, 70_000, 1 << 20}[(caller+i)%3]), "a large call")
				assert.NoError(t, callEcho(ctx, conn, 100, grpc.UseCompressor("gzip")))
				message := wrapperspb.Bytes(make([]byte, 10_000*i))
				assert.NoError(t, stream.SendMsg(message))
				assert.NoError(t, stream.RecvMsg(message))
				failing := metadata.AppendToOutgoingContext(ctx, "fail", fmt.Sprint("100 % of ", caller, i))
				assert.ErrorContains(t, callEcho(failing, conn, 4), fmt.Sprint("code = Aborted desc = 100 % of ", caller, i))
			}
			assert.NoError(t, stream.CloseSend())
			assert.ErrorIs(t, stream.RecvMsg(new(wrapperspb.BytesValue)), io.EOF)
		})
	}
	all.Wait()
	assert.Greater(t, e.inlineCalls.Load(), int64(300),
		"of 600 small calls; incomplete ones are delegated along with large ones")
}

// A canceled call gets no response, because some clients would close the connection.
func TestCanceledCall(t *testing.T) {
	e := &echo{}
	address, _ := serve(t, e)
	p := connect(t, address)
	responded := func(id uint32) {
		t.Helper()
		require.NoError(t, p.call(id, 4))
		for got := uint32(0); got != id; {
			got = p.next(http2.FrameHeaders).Header().StreamID
			require.NotEqualValues(t, 1, got)
		}
	}
	require.NoError(t, p.call(1, 4, "hold", "1"))
	testutil.Eventually(t, "the call has begun", func() bool { return e.inlineCalls.Load() == 1 })
	require.NoError(t, p.WriteRSTStream(1, http2.ErrCodeCancel))
	responded(3) // so the server has read both
	e.finish(t, 1)
	responded(5)
}

// A graceful stop waits for the calls in flight in the inline server, and rejects new ones.
func TestGracefulStop(t *testing.T) {
	e := &echo{}
	address, server := serve(t, e)
	conn := dial(t, address)
	responded := make(chan error)
	for range 5 {
		go func() { responded <- callEcho(metadata.AppendToOutgoingContext(t.Context(), "hold", "1"), conn, 40) }()
	}
	require.Eventually(t, func() bool { return e.inlineCalls.Load() == 5 }, time.Minute, time.Millisecond)
	stopped := make(chan struct{})
	go func() {
		server.GracefulStop()
		close(stopped)
	}()
	require.Eventually(t, func() bool { return conn.GetState().String() != "READY" }, time.Minute, time.Millisecond)
	e.finish(t, 5)
	for range 5 {
		assert.NoError(t, <-responded)
	}
	<-stopped
	assert.Equal(t, codes.Unavailable, status.Code(callEcho(t.Context(), conn, 4)))
}

// A client retries the calls above the last stream ID in GOAWAY. That ID must cover every call that
// has begun, in whatever order their messages arrived.
func TestGoAwayLastStreamID(t *testing.T) {
	e := &echo{}
	address, server := serve(t, e)
	p := connect(t, address)
	for id := uint32(1); id <= 5; id += 2 {
		headers := http2.HeadersFrameParam{StreamID: id, EndHeaders: true, BlockFragment: p.header("hold", "1")}
		require.NoError(t, p.WriteHeaders(headers))
	}
	for _, id := range []uint32{3, 5, 1} {
		require.NoError(t, p.WriteData(id, true, make([]byte, messageHeaderSize)))
	}
	require.Eventually(t, func() bool { return e.inlineCalls.Load() == 3 }, time.Minute, time.Millisecond)
	go server.GracefulStop()
	p.next(http2.FrameGoAway) // the first GOAWAY only announces the shutdown
	require.NoError(t, p.WritePing(true, p.next(http2.FramePing).(*http2.PingFrame).Data))
	assert.EqualValues(t, 5, p.next(http2.FrameGoAway).(*http2.GoAwayFrame).LastStreamID)
	e.finish(t, 3)
}

// Frames that grpc-go has written reach a slow client even if grpc-go closes the connection.
func TestCloseWaitsForTheClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		c := newServerConn(server, &echo{}, nil, Limits{})
		c.connWindow = 0 // the inline server has used up the window
		_, err := c.Write(append(appendFrameHeader(nil, http2.FrameData, http2.FlagDataEndStream, 1, 4), "last"...))
		require.NoError(t, err)
		require.NoError(t, c.Close())
		synctest.Wait()
		c.onControlFrame(appendUint32Frame(nil, http2.FrameWindowUpdate, 0, 4))
		got, err := io.ReadAll(client)
		assert.NoError(t, err)
		assert.Equal(t, "last", string(got[min(len(got), frameHeaderSize):]))
	})
}

// A larger initial window takes effect only once it is acknowledged, because some clients reject
// more data before then.
func TestSettingsApplyOnceAcknowledged(t *testing.T) {
	client, server := net.Pipe()
	go io.Copy(io.Discard, client) //nolint:errcheck // ends with the connection
	c := newServerConn(server, &echo{}, nil, Limits{})
	header := appendFrameHeader(nil, http2.FrameSettings, 0, 0, settingSize)
	c.onControlFrame(appendSetting(header, http2.SettingInitialWindowSize, 0x10203))
	assert.Equal(t, initialWindowSize, c.initialStreamWindow)
	_, err := c.Write(appendFrameHeader(nil, http2.FrameSettings, http2.FlagSettingsAck, 0, 0))
	require.NoError(t, err)
	assert.Equal(t, 0x10203, c.initialStreamWindow)
	require.NoError(t, c.Close())
}

// A WINDOW_UPDATE first repays the window that the inline server has used, exactly once. grpc-go
// gets the remainder.
func TestSendWindowDebt(t *testing.T) {
	_, server := net.Pipe()
	c := newServerConn(server, &echo{}, nil, Limits{})
	c.sendWindowDebt = 100
	for _, want := range []uint32{50, 150} {
		update := frame(appendUint32Frame(nil, http2.FrameWindowUpdate, 0, 150))
		assert.False(t, c.onControlFrame(update))
		assert.Equal(t, want, update.uint31())
	}
	require.NoError(t, server.Close())
}

// Close also waits for the inline calls, which grpc-go doesn't know about.
func TestCloseWaitsForTheService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := &echo{}
		p, c := connectWithoutGRPC(t, e)
		require.NoError(t, p.call(1, 4, "hold", "1"))
		synctest.Wait()
		require.NoError(t, c.Close())
		time.AfterFunc(closeTimeout/2, func() { e.finish(t, 1) })
		got, err := io.ReadAll(p.Conn)
		assert.NoError(t, err)
		assert.NotEmpty(t, got, "the response")
	})
}

// Canceled calls count against the in-flight limit until the service finishes them. Only then do
// further calls begin.
func TestCanceledCallsCountAsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := &echo{}
		p, c := connectWithoutGRPC(t, e)
		go io.Copy(io.Discard, p.Conn) //nolint:errcheck // ends with the connection
		const size = 16_000
		fields, err := hpack.NewDecoder(maxTableSize, nil).DecodeFull(newPeer(t, nil).header("hold", "1"))
		require.NoError(t, err)
		calls := maxInFlightBytes/(&Call{Request: make([]byte, size), header: c.parseRequest(fields)}).cost() + 1
		for i := range calls {
			require.NoError(t, p.call(uint32(2*i+1), size, "hold", "1"))
			require.NoError(t, p.WriteRSTStream(uint32(2*i+1), http2.ErrCodeCancel))
		}
		require.NoError(t, p.call(uint32(2*calls+1), size))
		synctest.Wait()
		assert.EqualValues(t, calls, e.inlineCalls.Load())
		e.finish(t, calls)
		synctest.Wait()
		assert.EqualValues(t, calls+1, e.inlineCalls.Load())
		c.shutdown(nil)
		_ = p.Close()
	})
}

// However old a connection is, only one call per keepaliveCallInterval is delegated to grpc-go.
func TestOldConnectionsAreStillServedInline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := &echo{}
		p, c := connectWithoutGRPC(t, e)
		go io.Copy(io.Discard, p.Conn) //nolint:errcheck // ends with the connection
		for id := uint32(1); id < 240; id += 2 {
			require.NoError(t, p.call(id, 4))
			time.Sleep(time.Second)
		}
		assert.InDelta(t, 115, e.inlineCalls.Load(), 3, "of 120 calls in two minutes")
		c.shutdown(nil)
		_ = p.Close()
	})
}

// A client may reuse HPACK indexes for other fields, which must invalidate the cache.
func TestHPACKIndexReuse(t *testing.T) {
	address, _ := serve(t, &echo{})
	p := connect(t, address)
	p.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	for id := uint32(1); id < 13; id += 2 {
		reason := fmt.Sprint(id / 7) // for three calls each
		require.NoError(t, p.call(id, 4, "fail", reason))
		response := p.next(http2.FrameHeaders).(*http2.MetaHeadersFrame)
		assert.Contains(t, response.Fields, hpack.HeaderField{Name: "grpc-message", Value: reason, Sensitive: true})
		if id == 5 {
			p.fields.SetMaxDynamicTableSize(0) // evicts all entries
			p.fields.SetMaxDynamicTableSize(4096)
		}
	}
}

// A response arrives intact, however much of it the socket accepts at once.
func TestLargeResponses(t *testing.T) {
	server := grpc.NewServer(grpc.Creds(Credentials(insecure.NewCredentials(), Handlers{
		method: func(c *Call) ([]byte, error) {
			var size wrapperspb.UInt32Value
			if err := proto.Unmarshal(c.Request, &size); err != nil {
				return nil, err
			}
			return proto.Marshal(wrapperspb.Bytes(make([]byte, size.GetValue())))
		},
	}, Limits{})))
	lis := testutil.Listen(t)
	go server.Serve(lis) //nolint:errcheck // ends with the server
	t.Cleanup(server.Stop)
	client := NewClient(lis.Addr().String(), nil) // its windows need no updates
	defer client.Close()                          //nolint:errcheck // always nil
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for size := uint32(1 << 10); size <= 4<<20; size *= 2 {
		got := new(wrapperspb.BytesValue)
		require.NoError(t, client.Invoke(ctx, method, wrapperspb.UInt32(size), got), "%d bytes", size)
		assert.Len(t, got.GetValue(), int(size))
	}
}

func TestEncodeGRPCMessage(t *testing.T) {
	assert.Equal(t, "a; b/c: 100 %25 %E2%98%83%0A", encodeGRPCMessage("a; b/c: 100 % \u2603\n"))
}

// peer is a client that can send arbitrary frames.
type peer struct {
	*http2.Framer
	net.Conn

	t      testing.TB
	block  bytes.Buffer
	fields *hpack.Encoder
}

func connect(t testing.TB, address string, settings ...http2.Setting) *peer {
	t.Helper()
	conn := testutil.Connect(t, address)
	p := handshake(t, conn)
	require.NoError(t, p.WriteSettings(settings...))
	return p
}

func newPeer(t testing.TB, conn net.Conn) *peer {
	t.Helper()
	p := &peer{Framer: http2.NewFramer(conn, conn), Conn: conn, t: t}
	p.fields = hpack.NewEncoder(&p.block)
	return p
}

func handshake(t testing.TB, conn net.Conn) *peer {
	t.Helper()
	p := newPeer(t, conn)
	_, err := io.WriteString(conn, http2.ClientPreface)
	require.NoError(t, err)
	return p
}

// connectWithoutGRPC returns both ends of a connection that has an inline server but no grpc-go
// server behind it.
func connectWithoutGRPC(t testing.TB, e *echo) (*peer, *serverConn) {
	t.Helper()
	client, server := net.Pipe()
	c := newServerConn(server, e, []string{method}, Limits{})
	go io.Copy(io.Discard, c) //nolint:errcheck // ends with the connection
	p := handshake(t, client)
	require.NoError(t, p.WriteSettings())
	return p, c
}

// header returns the header block of a call. more holds extra fields, as pairs of name and value.
func (p *peer) header(more ...string) []byte {
	p.block.Reset()
	fields := requestFields(more...)
	for i := 0; i < len(fields); i += 2 {
		_ = p.fields.WriteField(hpack.HeaderField{Name: fields[i], Value: fields[i+1]})
	}
	return bytes.Clone(p.block.Bytes())
}

// call sends a complete request with a message of size bytes.
func (p *peer) call(id uint32, size int, fields ...string) error {
	message := append([]byte{0, 0, 0, byte(size >> 8), byte(size)}, make([]byte, size)...)
	frames := appendHeaders(nil, id, false, p.header(fields...))
	frames = appendFrameHeader(frames, http2.FrameData, http2.FlagDataEndStream, id, len(message))
	_, err := p.Write(append(frames, message...))
	return err
}

// next returns the next frame of the given type, skipping acknowledgments.
func (p *peer) next(kind http2.FrameType) http2.Frame {
	for {
		f, err := p.ReadFrame()
		require.NoError(p.t, err)
		if h := f.Header(); h.Type == kind && (kind == http2.FrameHeaders || !h.Flags.Has(http2.FlagSettingsAck)) {
			return f
		}
	}
}

// A client that doesn't speak HTTP/2 still receives the server's preface.
func TestServerPreface(t *testing.T) {
	address, _ := serve(t, &echo{})
	for range 20 {
		conn := testutil.Connect(t, address)
		_, err := conn.Write(make([]byte, len(http2.ClientPreface)))
		require.NoError(t, err)
		_, err = io.ReadFull(conn, make([]byte, frameHeaderSize))
		assert.NoError(t, err)
		assert.NoError(t, conn.Close())
	}
}

// Responses respect the stream and connection windows, even if they start at zero, and a busy
// client may ping.
func TestWindows(t *testing.T) {
	address, _ := serve(t, &echo{})
	p := connect(t, address, http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0})
	for confirmed := false; !confirmed; { // until then, the default window applies
		f, err := p.ReadFrame()
		require.NoError(t, err)
		confirmed = f.Header().Type == http2.FrameSettings && f.Header().Flags.Has(http2.FlagSettingsAck)
	}
	require.NoError(t, p.call(1, 1000))
	p.next(http2.FrameHeaders)
	for range 20 {
		require.NoError(t, p.WritePing(false, [8]byte{}))
		require.NoError(t, p.WriteWindowUpdate(1, 20))
		assert.EqualValues(t, 20, p.next(http2.FrameData).Header().Length)
	}
	require.NoError(t, p.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 20}))
	assert.EqualValues(t, 605, p.next(http2.FrameData).Header().Length)
	received := 1005
	receive := func(size int) {
		for received < size {
			received += int(p.next(http2.FrameData).Header().Length)
		}
		assert.Equal(t, size, received)
	}
	for id := uint32(3); id <= 21; id += 2 {
		require.NoError(t, p.WritePing(false, [8]byte{}))
		require.NoError(t, p.WritePing(false, [8]byte{}))
		require.NoError(t, p.call(id, 0))
		receive(1005 + int(id-1)/2*5)
	}
	for id := uint32(23); id <= 81; id += 2 {
		require.NoError(t, p.call(id, 10_000))
	}
	receive(initialWindowSize)
	require.NoError(t, p.WriteWindowUpdate(0, 1<<20))
	receive(1055 + 30*10_005)
}

// The server returns all of the flow-control window that calls have used. If it leaked a few bytes
// per call, the connection would stall after millions of calls.
func TestServerReplenishesWindow(t *testing.T) {
	address, _ := serve(t, &echo{})
	p := connect(t, address)
	require.NoError(t, p.WriteWindowUpdate(0, 1<<30))
	const batchSize = 100
	left := initialWindowSize
	id := uint32(1)
	for range initialWindowSize/messageHeaderSize/batchSize + 10 {
		for range batchSize {
			require.NoError(t, p.call(id, 0))
			left -= messageHeaderSize
			id += 2
		}
		for ended := 0; ended < batchSize; {
			f, err := p.ReadFrame()
			require.NoError(t, err)
			switch f := f.(type) {
			case *http2.WindowUpdateFrame:
				left += int(f.Increment)
			case *http2.HeadersFrame:
				if f.StreamEnded() {
					ended++
				}
			}
		}
		require.Greater(t, left, batchSize*messageHeaderSize, "bytes that the client may still send")
	}
}
