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

// These differential tests run each case in virtual time against grpc-go alone and against the fast
// path, and expect the same behavior.

var testLimits = Limits{MaxRecvMsgSize: 1000, MaxHeaderListSize: 2000, MaxConcurrentStreams: 4}

// pipes is a listener in memory. Its connections take no time, and buffer only what the client writes.
type pipes struct {
	accepted chan net.Conn
	close    func()
}

func newPipes() *pipes {
	accepted := make(chan net.Conn)
	return &pipes{accepted, sync.OnceFunc(func() { close(accepted) })}
}

func (p *pipes) Accept() (net.Conn, error) {
	if conn, open := <-p.accepted; open {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (p *pipes) Close() error {
	p.close()
	return nil
}

func (*pipes) Addr() net.Addr { return &net.TCPAddr{} }

func (p *pipes) dial(t *testing.T) net.Conn {
	t.Helper()
	near, far := net.Pipe()
	p.accepted <- far
	t.Cleanup(func() { _ = near.Close() })
	conn := buffered{near, make(chan []byte, 1000)}
	go func() {
		for {
			select {
			case b := <-conn.writes:
				_, _ = near.Write(b) // the reader notices the end
			case <-t.Context().Done():
				return
			}
		}
	}()
	return conn
}

type buffered struct {
	net.Conn

	writes chan []byte
}

func (b buffered) Write(p []byte) (int, error) {
	b.writes <- slices.Clone(p)
	return len(p), nil
}

// rig is a server that echoes requests. It never responds to calls with the metadata "hold".
type rig struct {
	*pipes

	fastPath bool
	service  echo
	handled  atomic.Int64 // requests that grpc-go's handler has received
}

// onBothServers runs a test with and without the fast path.
func onBothServers(t *testing.T, test func(*testing.T, *rig)) {
	t.Helper()
	for name, fastPath := range map[string]bool{"server=grpc-go": false, "server=fast-path": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &rig{pipes: newPipes(), fastPath: fastPath}
				creds := insecure.NewCredentials()
				if fastPath {
					creds = Credentials(creds, &r.service, testLimits)
				}
				server := grpc.NewServer(grpc.Creds(creds), grpc.UnknownServiceHandler(r.handle),
					grpc.MaxRecvMsgSize(testLimits.MaxRecvMsgSize),
					grpc.MaxHeaderListSize(uint32(testLimits.MaxHeaderListSize)),
					grpc.MaxConcurrentStreams(uint32(testLimits.MaxConcurrentStreams)))
				go server.Serve(r.pipes) //nolint:errcheck // ends with the server
				t.Cleanup(func() {
					server.Stop()
					time.Sleep(2 * closeTimeout)
				})
				test(t, r)
			})
		})
	}
}

func (r *rig) handle(_ any, stream grpc.ServerStream) error {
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
func (r *rig) begun() int {
	synctest.Wait()
	return int(r.handled.Load() + r.service.own.Load())
}

// observed is a peer that reads continuously and records what it receives.
type observed struct {
	*peer

	endings     chan string // how streams and the connection end
	contentType atomic.Value
	received    atomic.Int64 // bytes of data
}

func (r *rig) connect(t *testing.T, settings ...http2.Setting) *observed {
	t.Helper()
	o := &observed{peer: handshake(t, r.dial(t)), endings: make(chan string, 100)}
	o.ReadMetaHeaders = hpack.NewDecoder(maxTableSize, nil)
	go o.observe()
	require.NoError(t, o.WriteSettings(settings...))
	synctest.Wait()
	return o
}

func (o *observed) observe() {
	for f, err := o.ReadFrame(); err == nil; f, err = o.ReadFrame() {
		switch f := f.(type) {
		case *http2.DataFrame:
			o.received.Add(int64(f.Length))
		case *http2.RSTStreamFrame:
			if f.ErrCode != http2.ErrCodeNo {
				o.endings <- f.ErrCode.String()
			}
		case *http2.GoAwayFrame:
			o.endings <- "GOAWAY " + f.ErrCode.String()
		case *http2.MetaHeadersFrame:
			for _, field := range f.Fields {
				switch field.Name {
				case "content-type":
					o.contentType.Store(field.Value)
				case "grpc-status":
					o.endings <- "status " + field.Value
				}
			}
		}
	}
}

// ending returns how the first stream ended since the previous call, or "" if none did.
func (o *observed) ending() string {
	synctest.Wait()
	first := ""
	for len(o.endings) > 0 {
		if next := <-o.endings; first == "" {
			first = next
		}
	}
	return first
}

// open sends exactly these header fields, given as names and values.
func (o *observed) open(id uint32, fields ...string) {
	o.block.Reset()
	for pair := range slices.Chunk(fields, 2) {
		require.NoError(o.t, o.fields.WriteField(hpack.HeaderField{Name: pair[0], Value: pair[1]}))
	}
	_, err := o.Write(appendHeaders(nil, id, false, o.block.Bytes()))
	require.NoError(o.t, err)
}

// finish sends a valid message of an even size.
func (o *observed) finish(id uint32, size int) {
	message := append([]byte{0, 0, 0, byte(size >> 8), byte(size)}, strings.Repeat("\x08\x01", size/2)...)
	require.NoError(o.t, o.WriteData(id, true, message))
}

// usual returns the usual header fields, and more.
func usual(more ...string) []string {
	return append([]string{
		":method", "POST", ":scheme", "http", ":path", method, ":authority", "x", "content-type", "application/grpc",
	}, more...)
}

// without returns the usual header fields without one.
func without(name string) []string {
	fields := usual()
	i := slices.Index(fields, name)
	return slices.Delete(fields, i, i+2)
}

// padded returns header fields of a size in bytes.
func padded(size int) []string {
	fields := usual("padding", "")
	size -= len(strings.Join(fields, "")) + 32*len(fields)/2
	fields[len(fields)-1] = strings.Repeat("x", size)
	return fields
}

func TestSameRequestsAreRejected(t *testing.T) {
	const ok = "status 0"
	for name, test := range map[string]struct {
		fields []string
		size   int
		want   string
	}{
		"message at the limit":    {usual(), testLimits.MaxRecvMsgSize, ok},
		"message above the limit": {usual(), testLimits.MaxRecvMsgSize + 2, "status 8"},
		"headers at the limit":    {padded(testLimits.MaxHeaderListSize), 2, ok},
		"headers above the limit": {padded(testLimits.MaxHeaderListSize + 1), 2, "FRAME_SIZE_ERROR"},
		"timeout":                 {usual("grpc-timeout", "5S"), 2, ok},
		"longest timeout":         {usual("grpc-timeout", "99999999H"), 2, ok},
		"timeout of zero":         {usual("grpc-timeout", "0n"), 2, "status 4"},
		"timeout without a unit":  {usual("grpc-timeout", "200"), 2, "status 13"},
		"timeout of nine digits":  {usual("grpc-timeout", "100000000n"), 2, "status 13"},
		"content type with proto": {append(without("content-type"), "content-type", "application/grpc+proto"), 2, ok},
		"no content type":         {without("content-type"), 2, "status 3"},
		"no method":               {without(":method"), 2, "status 13"},
		"no authority":            {without(":authority"), 2, "status 13"},
		"two hosts":               {usual("host", "a", "host", "b"), 2, "status 13"},
		"connection header":       {usual("connection", "close"), 2, "PROTOCOL_ERROR"},
		"name in upper case":      {usual("Name", "value"), 2, "PROTOCOL_ERROR"},
		"second path":             {usual(":path", method), 2, "PROTOCOL_ERROR"},
		"binary metadata":         {usual("trace-bin", "AAE"), 2, ok},
		"binary metadata as text": {usual("trace-bin", "a text"), 2, "status 13"},
	} {
		t.Run(name, func(t *testing.T) {
			onBothServers(t, func(t *testing.T, r *rig) {
				o := r.connect(t)
				o.open(1, test.fields...)
				o.finish(1, test.size)
				assert.Equal(t, test.want, o.ending())
				assert.Equal(t, test.want == ok, r.begun() == 1, "the call has begun")
				if test.want == ok {
					assert.Equal(t, r.fastPath, r.service.own.Load() == 1, "on the fast path")
					assert.Equal(t, test.fields[slices.Index(test.fields, "content-type")+1], o.contentType.Load())
				}
			})
		})
	}
}

// The limit on concurrent streams covers both paths together, no matter how earlier streams ended.
func TestSameLimitOnStreams(t *testing.T) {
	onBothServers(t, func(t *testing.T, r *rig) {
		o := r.connect(t)
		id := uint32(1)
		call := func(fields ...string) string {
			id += 2
			o.open(id, usual(fields...)...)
			o.finish(id, 2)
			return o.ending()
		}
		for range 2 * testLimits.MaxConcurrentStreams {
			require.Equal(t, "status 0", call())
			require.Equal(t, "status 0", call("host", "for grpc-go"))
			require.Equal(t, "PROTOCOL_ERROR", call("connection", "close"))
		}
		require.Empty(t, call("hold", "1", "host", "for grpc-go"))
		ofGRPC := id
		require.Empty(t, call("hold", "1"))
		ofService := id
		require.Empty(t, call("hold", "1"))
		for _, canceled := range []uint32{ofGRPC, ofService} {
			require.Empty(t, call("hold", "1"))
			assert.Equal(t, "REFUSED_STREAM", call())
			assert.Equal(t, "REFUSED_STREAM", call("host", "for grpc-go"))
			require.NoError(t, o.WriteRSTStream(canceled, http2.ErrCodeCancel))
			assert.Equal(t, "status 0", call())
		}
		id += 2
		o.open(id, usual()...) // without its message
		assert.Equal(t, "REFUSED_STREAM", call())
	})
}

// A client may ping after each response, but not continuously.
func TestSameKeepalivePolicy(t *testing.T) {
	onBothServers(t, func(t *testing.T, r *rig) {
		o := r.connect(t)
		for id := uint32(1); id < 20; id += 2 {
			o.open(id, usual()...)
			o.finish(id, 2)
			require.Equal(t, "status 0", o.ending())
			require.NoError(t, o.WritePing(false, [8]byte{}))
			require.Empty(t, o.ending())
		}
		for range pingsPerResponse + 3 {
			_ = o.WritePing(false, [8]byte{}) // the connection may have ended
		}
		assert.Equal(t, "GOAWAY ENHANCE_YOUR_CALM", o.ending())
	})
}

// The server ends a call at its deadline, also if the client does nothing about it. gRPC's clients report both a reset
// at that time and the status as DEADLINE_EXCEEDED.
func TestSameDeadlineOnTheServer(t *testing.T) {
	const timeout = 200 * time.Millisecond
	for name, test := range map[string]struct {
		send  func(o *observed)
		begun int
	}{
		"no result": {func(o *observed) {
			o.open(5, usual("hold", "1", "grpc-timeout", "200m")...)
			o.finish(5, 2)
		}, 1},
		"no window for the response": {func(o *observed) {
			o.open(5, usual("grpc-timeout", "200m")...)
			o.finish(5, 200)
		}, 1},
		"no message": {func(o *observed) { o.open(5, usual("grpc-timeout", "200000u")...) }, 0},
		"left to grpc-go meanwhile": {func(o *observed) {
			o.open(5, usual("grpc-timeout", "200m")...)
			time.Sleep(timeout / 2)
			o.open(7, usual("host", "for grpc-go")...)
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			onBothServers(t, func(t *testing.T, r *rig) {
				if name == "no window for the response" && !r.fastPath {
					t.Skip("grpc-go stops the timer when its handler returns, and keeps the response")
				}
				o := r.connect(t, http2.Setting{ID: http2.SettingInitialWindowSize, Val: 100})
				o.open(1, usual("hold", "1", "grpc-timeout", "1S")...) // an earlier call with a later deadline
				o.finish(1, 2)
				start := time.Now()
				test.send(o)
				expectAt := func(deadline time.Duration) {
					time.Sleep(deadline - time.Since(start) - time.Millisecond)
					assert.Empty(t, o.ending(), "before %v", deadline)
					time.Sleep(time.Millisecond)
					assert.Contains(t, []string{"status 4", "CANCEL"}, o.ending(), "at %v", deadline)
				}
				expectAt(timeout)
				if test.begun == 0 {
					o.finish(5, 2)
				}
				assert.Equal(t, 1+test.begun, r.begun(), "an expired call must not begin")
				expectAt(time.Second)

				r.service.finish(t, 0)
				assert.Empty(t, o.ending(), "a late result is dropped")
				o.open(9, usual()...)
				o.finish(9, 2)
				assert.Equal(t, "status 0", o.ending(), "the connection goes on")
			})
		})
	}
}

// invoker makes a call that the server holds.
type invoker func(ctx context.Context) error

func TestSameDeadlineForClients(t *testing.T) {
	const after = 200 * time.Millisecond
	for client, connect := range map[string]func(*testing.T, *rig) invoker{
		"grpc-go": func(t *testing.T, r *rig) invoker {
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
		"h2": func(t *testing.T, r *rig) invoker {
			t.Helper()
			c := NewConn(r.dial(t), "x", hpack.HeaderField{Name: "hold", Value: "1"})
			t.Cleanup(func() { _ = c.Close() })
			return func(ctx context.Context) error {
				// A call from the pool has a channel that virtual time doesn't know.
				call := &clientCall{message: make([]byte, messageHeaderSize), done: make(chan struct{}, 1)}
				_, err := c.roundTrip(ctx, method, call)
				return err
			}
		},
	} {
		t.Run("client="+client, func(t *testing.T) {
			onBothServers(t, func(t *testing.T, r *rig) {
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
				for range testLimits.MaxConcurrentStreams + 1 { // each gives its stream back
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
				assert.Equal(t, r.fastPath, r.handled.Load() == 0, "calls with a deadline take the fast path")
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
