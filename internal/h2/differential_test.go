package h2

import (
	"context"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"raftlab/internal/testutil"
)

// These differential tests run each case in virtual time against grpc-go alone and against the
// inline server, and expect the same behavior.

var testLimits = Limits{MaxRecvMsgSize: 1000, MaxHeaderListSize: 2000, MaxConcurrentStreams: 4}

// pipeListener is an in-memory listener. Its connections have no latency, and only the client's
// writes are buffered.
type pipeListener struct {
	accepted chan net.Conn
	close    func()
}

func newPipeListener() *pipeListener {
	accepted := make(chan net.Conn)
	return &pipeListener{accepted: accepted, close: sync.OnceFunc(func() { close(accepted) })}
}

func (p *pipeListener) Accept() (net.Conn, error) {
	if conn, open := <-p.accepted; open {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (p *pipeListener) Close() error {
	p.close()
	return nil
}

func (*pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

func (p *pipeListener) dial(t *testing.T) net.Conn {
	t.Helper()
	clientEnd, serverEnd := net.Pipe()
	p.accepted <- serverEnd
	t.Cleanup(func() { _ = clientEnd.Close() })
	conn := bufferedConn{Conn: clientEnd, writes: make(chan []byte, 1000)}
	go func() {
		for {
			select {
			case b := <-conn.writes:
				_, _ = clientEnd.Write(b) // the reader gets the error
			case <-t.Context().Done():
				return
			}
		}
	}()
	return conn
}

// bufferedConn is a connection whose writes don't wait for the reader.
type bufferedConn struct {
	net.Conn

	writes chan []byte
}

func (b bufferedConn) Write(p []byte) (int, error) {
	b.writes <- slices.Clone(p)
	return len(p), nil
}

// testServer is a server that echoes requests. It never responds to calls with the metadata "hold".
type testServer struct {
	*pipeListener

	inline  bool
	service echo
	handled atomic.Int64 // requests that grpc-go's handler has received
}

// onBothServers runs a test with and without the inline server.
func onBothServers(t *testing.T, test func(*testing.T, *testServer)) {
	t.Helper()
	for name, inline := range map[string]bool{"server=grpc-go": false, "server=inline": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &testServer{pipeListener: newPipeListener(), inline: inline}
				creds := insecure.NewCredentials()
				if inline {
					creds = Credentials(creds, &r.service, testLimits)
				}
				server := grpc.NewServer(grpc.Creds(creds), grpc.UnknownServiceHandler(r.handle),
					grpc.MaxRecvMsgSize(testLimits.MaxRecvMsgSize),
					grpc.MaxHeaderListSize(uint32(testLimits.MaxHeaderListSize)),
					grpc.MaxConcurrentStreams(uint32(testLimits.MaxConcurrentStreams)))
				go server.Serve(r.pipeListener) //nolint:errcheck // ends with the server
				t.Cleanup(func() {
					server.Stop()
					time.Sleep(2 * closeTimeout)
				})
				test(t, r)
			})
		})
	}
}

func (r *testServer) handle(_ any, stream grpc.ServerStream) error {
	message := new(emptypb.Empty)
	if err := stream.RecvMsg(message); err != nil {
		return err
	}
	r.handled.Add(1)
	if ctx := stream.Context(); metadata.ValueFromIncomingContext(ctx, "hold") != nil {
		<-ctx.Done()
		return status.FromContextError(ctx.Err()).Err()
	}
	return stream.SendMsg(message)
}

// begun returns the number of requests that reached the application, on either path.
func (r *testServer) begun() int {
	synctest.Wait()
	return int(r.handled.Load() + r.service.inlineCalls.Load())
}

// recordingPeer is a peer that reads continuously and records what it receives.
type recordingPeer struct {
	*peer

	outcomes    chan string // the status or error code of each closed stream, and any GOAWAY
	contentType atomic.Value
	received    atomic.Int64 // bytes of data
}

func (r *testServer) connect(t *testing.T, settings ...http2.Setting) *recordingPeer {
	t.Helper()
	o := &recordingPeer{peer: handshake(t, r.dial(t)), outcomes: make(chan string, 100)}
	o.ReadMetaHeaders = hpack.NewDecoder(maxTableSize, nil)
	go o.readLoop()
	require.NoError(t, o.WriteSettings(settings...))
	synctest.Wait()
	return o
}

func (o *recordingPeer) readLoop() {
	for f, err := o.ReadFrame(); err == nil; f, err = o.ReadFrame() {
		switch f := f.(type) {
		case *http2.DataFrame:
			o.received.Add(int64(f.Length))
		case *http2.RSTStreamFrame:
			if f.ErrCode != http2.ErrCodeNo {
				o.outcomes <- f.ErrCode.String()
			}
		case *http2.GoAwayFrame:
			o.outcomes <- "GOAWAY " + f.ErrCode.String()
		case *http2.MetaHeadersFrame:
			for _, field := range f.Fields {
				switch field.Name {
				case "content-type":
					o.contentType.Store(field.Value)
				case "grpc-status":
					o.outcomes <- "status " + field.Value
				}
			}
		}
	}
}

// nextOutcome returns the outcome of the first stream that closed since the previous call, or "" if
// none did.
func (o *recordingPeer) nextOutcome() string {
	synctest.Wait()
	first := ""
	for len(o.outcomes) > 0 {
		if next := <-o.outcomes; first == "" {
			first = next
		}
	}
	return first
}

// sendHeaders sends exactly these header fields, given as names and values.
func (o *recordingPeer) sendHeaders(id uint32, fields ...string) {
	o.block.Reset()
	for pair := range slices.Chunk(fields, 2) {
		require.NoError(o.t, o.fields.WriteField(hpack.HeaderField{Name: pair[0], Value: pair[1]}))
	}
	_, err := o.Write(appendHeaders(nil, id, false, o.block.Bytes()))
	require.NoError(o.t, err)
}

// sendMessage sends a valid message of size bytes, which must be even, and half-closes the stream.
func (o *recordingPeer) sendMessage(id uint32, size int) {
	message := append([]byte{0, 0, 0, byte(size >> 8), byte(size)}, strings.Repeat("\x08\x01", size/2)...)
	require.NoError(o.t, o.WriteData(id, true, message))
}

// requestFields returns the header fields of a valid request, followed by more.
func requestFields(more ...string) []string {
	return append([]string{
		":method", "POST", ":scheme", "http", ":path", method, ":authority", "x", "content-type", "application/grpc",
	}, more...)
}

// requestFieldsWithout returns the header fields of a valid request, except for the named one.
func requestFieldsWithout(name string) []string {
	fields := requestFields()
	i := slices.Index(fields, name)
	return slices.Delete(fields, i, i+2)
}

// paddedRequestFields returns valid header fields whose header list size is exactly size bytes.
func paddedRequestFields(size int) []string {
	fields := requestFields("padding", "")
	size -= len(strings.Join(fields, "")) + 32*len(fields)/2
	fields[len(fields)-1] = strings.Repeat("x", size)
	return fields
}

func TestSameRequestsAreRejected(t *testing.T) {
	const ok = "status 0"
	protoFields := append(requestFieldsWithout("content-type"), "content-type", "application/grpc+proto")
	for name, test := range map[string]struct {
		fields []string
		size   int
		want   string
	}{
		"message at the limit":    {requestFields(), testLimits.MaxRecvMsgSize, ok},
		"message above the limit": {requestFields(), testLimits.MaxRecvMsgSize + 2, "status 8"},
		"headers at the limit":    {paddedRequestFields(testLimits.MaxHeaderListSize), 2, ok},
		"headers above the limit": {paddedRequestFields(testLimits.MaxHeaderListSize + 1), 2, "FRAME_SIZE_ERROR"},
		"timeout":                 {requestFields("grpc-timeout", "5S"), 2, ok},
		"longest timeout":         {requestFields("grpc-timeout", "99999999H"), 2, ok},
		"timeout of zero":         {requestFields("grpc-timeout", "0n"), 2, "status 4"},
		"timeout without a unit":  {requestFields("grpc-timeout", "200"), 2, "status 13"},
		"timeout of nine digits":  {requestFields("grpc-timeout", "100000000n"), 2, "status 13"},
		"content type with proto": {protoFields, 2, ok},
		"no content type":         {requestFieldsWithout("content-type"), 2, "status 3"},
		"no method":               {requestFieldsWithout(":method"), 2, "status 13"},
		"no authority":            {requestFieldsWithout(":authority"), 2, "status 13"},
		"two hosts":               {requestFields("host", "a", "host", "b"), 2, "status 13"},
		"connection header":       {requestFields("connection", "close"), 2, "PROTOCOL_ERROR"},
		"name in upper case":      {requestFields("Name", "value"), 2, "PROTOCOL_ERROR"},
		"second path":             {requestFields(":path", method), 2, "PROTOCOL_ERROR"},
		"binary metadata":         {requestFields("trace-bin", "AAE"), 2, ok},
		"binary metadata as text": {requestFields("trace-bin", "a text"), 2, "status 13"},
	} {
		t.Run(name, func(t *testing.T) {
			onBothServers(t, func(t *testing.T, r *testServer) {
				o := r.connect(t)
				o.sendHeaders(1, test.fields...)
				o.sendMessage(1, test.size)
				assert.Equal(t, test.want, o.nextOutcome())
				assert.Equal(t, test.want == ok, r.begun() == 1, "the call has begun")
				if test.want == ok {
					assert.Equal(t, r.inline, r.service.inlineCalls.Load() == 1, "in the inline server")
					assert.Equal(t, test.fields[slices.Index(test.fields, "content-type")+1], o.contentType.Load())
				}
			})
		})
	}
}

// The limit on concurrent streams covers both paths together, no matter how earlier streams ended.
func TestSameLimitOnStreams(t *testing.T) {
	onBothServers(t, func(t *testing.T, r *testServer) {
		o := r.connect(t)
		id := uint32(1)
		call := func(fields ...string) string {
			id += 2
			o.sendHeaders(id, requestFields(fields...)...)
			o.sendMessage(id, 2)
			return o.nextOutcome()
		}
		for range 2 * testLimits.MaxConcurrentStreams {
			require.Equal(t, "status 0", call())
			require.Equal(t, "status 0", call("host", "for grpc-go"))
			require.Equal(t, "PROTOCOL_ERROR", call("connection", "close"))
		}
		require.Empty(t, call("hold", "1", "host", "for grpc-go"))
		grpcStream := id
		require.Empty(t, call("hold", "1"))
		inlineStream := id
		require.Empty(t, call("hold", "1"))
		for _, canceled := range []uint32{grpcStream, inlineStream} {
			require.Empty(t, call("hold", "1"))
			assert.Equal(t, "REFUSED_STREAM", call())
			assert.Equal(t, "REFUSED_STREAM", call("host", "for grpc-go"))
			require.NoError(t, o.WriteRSTStream(canceled, http2.ErrCodeCancel))
			assert.Equal(t, "status 0", call())
		}
		id += 2
		o.sendHeaders(id, requestFields()...) // without its message
		assert.Equal(t, "REFUSED_STREAM", call())
	})
}

// A client may ping after each response, but not continuously.
func TestSameKeepalivePolicy(t *testing.T) {
	onBothServers(t, func(t *testing.T, r *testServer) {
		o := r.connect(t)
		for id := uint32(1); id < 20; id += 2 {
			o.sendHeaders(id, requestFields()...)
			o.sendMessage(id, 2)
			require.Equal(t, "status 0", o.nextOutcome())
			require.NoError(t, o.WritePing(false, [8]byte{}))
			require.Empty(t, o.nextOutcome())
		}
		for range pingsPerResponse + 3 {
			_ = o.WritePing(false, [8]byte{}) // the connection may have ended
		}
		assert.Equal(t, "GOAWAY ENHANCE_YOUR_CALM", o.nextOutcome())
	})
}

// The server enforces a call's deadline even if the client doesn't cancel the call. It may send a
// status or reset the stream, because gRPC clients report either as DEADLINE_EXCEEDED.
func TestSameDeadlineOnTheServer(t *testing.T) {
	const timeout = 200 * time.Millisecond
	for name, test := range map[string]struct {
		send  func(o *recordingPeer)
		begun int
	}{
		"no result": {func(o *recordingPeer) {
			o.sendHeaders(5, requestFields("hold", "1", "grpc-timeout", "200m")...)
			o.sendMessage(5, 2)
		}, 1},
		"no window for the response": {func(o *recordingPeer) {
			o.sendHeaders(5, requestFields("grpc-timeout", "200m")...)
			o.sendMessage(5, 200)
		}, 1},
		"no message": {func(o *recordingPeer) { o.sendHeaders(5, requestFields("grpc-timeout", "200000u")...) }, 0},
		"delegated while waiting": {func(o *recordingPeer) {
			o.sendHeaders(5, requestFields("grpc-timeout", "200m")...)
			time.Sleep(timeout / 2)
			o.sendHeaders(7, requestFields("host", "for grpc-go")...)
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			onBothServers(t, func(t *testing.T, r *testServer) {
				if name == "no window for the response" && !r.inline {
					t.Skip("grpc-go stops the timer when its handler returns, and keeps the response")
				}
				o := r.connect(t, http2.Setting{ID: http2.SettingInitialWindowSize, Val: 100})
				o.sendHeaders(1, requestFields("hold", "1", "grpc-timeout", "1S")...) // an earlier call with a later deadline
				o.sendMessage(1, 2)
				start := time.Now()
				test.send(o)
				expectAt := func(deadline time.Duration) {
					time.Sleep(deadline - time.Since(start) - time.Millisecond)
					assert.Empty(t, o.nextOutcome(), "before %v", deadline)
					time.Sleep(time.Millisecond)
					assert.Contains(t, []string{"status 4", "CANCEL"}, o.nextOutcome(), "at %v", deadline)
				}
				expectAt(timeout)
				if test.begun == 0 {
					o.sendMessage(5, 2)
				}
				assert.Equal(t, 1+test.begun, r.begun(), "an expired call must not begin")
				expectAt(time.Second)

				r.service.finish(t, 0)
				assert.Empty(t, o.nextOutcome(), "a late result is dropped")
				o.sendHeaders(9, requestFields()...)
				o.sendMessage(9, 2)
				assert.Equal(t, "status 0", o.nextOutcome(), "the connection must still work")
			})
		})
	}
}

// invoker makes a call that the server holds.
type invoker func(ctx context.Context) error

func TestSameDeadlineForClients(t *testing.T) {
	const after = 200 * time.Millisecond
	for client, connect := range map[string]func(*testing.T, *testServer) invoker{
		"grpc-go": func(t *testing.T, r *testServer) invoker {
			t.Helper()
			pipe := r.dial(t)
			conn, err := grpc.NewClient("passthrough:server",
				grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return pipe, nil }),
				grpc.WithTransportCredentials(insecure.NewCredentials()))
			require.NoError(t, err)
			t.Cleanup(func() { _ = conn.Close() })
			return func(ctx context.Context) error {
				ctx = metadata.AppendToOutgoingContext(ctx, "hold", "1")
				return conn.Invoke(ctx, method, new(emptypb.Empty), new(emptypb.Empty))
			}
		},
		"h2": func(t *testing.T, r *testServer) invoker {
			t.Helper()
			c := newClientConn(r.dial(t), "x", hpack.HeaderField{Name: "hold", Value: "1"})
			t.Cleanup(func() { _ = c.Close() })
			return func(ctx context.Context) error {
				// A pooled call has a channel that was created outside the synctest bubble.
				call := &clientCall{message: make([]byte, messageHeaderSize), done: make(chan struct{}, 1)}
				_, err := c.roundTrip(ctx, method, call, nil)
				return err
			}
		},
	} {
		t.Run("client="+client, func(t *testing.T) {
			onBothServers(t, func(t *testing.T, r *testServer) {
				invoke := connect(t, r)
				expect := func(ctx context.Context, code codes.Code, took time.Duration, begun int) {
					t.Helper()
					start := time.Now()
					before := r.begun()
					err := invoke(ctx)
					assert.Equal(t, code, status.Code(err), "%v", err)
					assert.Equal(t, took, time.Since(start))
					assert.Equal(t, begun, r.begun()-before, "calls that began")
				}
				for range testLimits.MaxConcurrentStreams + 1 { // each call must release its stream
					expect(testutil.ContextWithTimeout(t, after), codes.DeadlineExceeded, after, 1)
					ctx, cancel := context.WithCancel(t.Context())
					time.AfterFunc(after, cancel)
					expect(ctx, codes.Canceled, after, 1)
					expect(ctx, codes.Canceled, 0, 0)
				}
				expect(testutil.ContextWithTimeout(t, -after), codes.DeadlineExceeded, 0, 0)
				for range testLimits.MaxConcurrentStreams {
					go invoke(t.Context()) //nolint:errcheck // ends with the test
				}
				expect(testutil.ContextWithTimeout(t, after), codes.DeadlineExceeded, after, 0) // waits for a stream
				assert.Equal(t, r.inline, r.handled.Load() == 0, "calls with a deadline are served inline")
			})
		})
	}
}

func TestTimeoutFormat(t *testing.T) {
	for d, want := range map[time.Duration]string{
		-1: "0n", 1: "1n", 200*time.Millisecond + 1: "200001u", time.Hour: "3600000m", math.MaxInt64: "2562048H",
	} {
		assert.Equal(t, want, formatTimeout(d), fmt.Sprint(d))
	}
}
