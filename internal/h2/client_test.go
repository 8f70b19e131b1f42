package h2

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"raftlab/internal/testutil"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// store responds to a get with its key, and to a put according to its key.
type store struct{ kvv1.UnimplementedKVServer }

func (store) Get(_ context.Context, req *kvv1.GetRequest) (*kvv1.GetResponse, error) {
	return &kvv1.GetResponse{Found: true, Value: req.GetKey()}, nil
}

func (store) Put(ctx context.Context, req *kvv1.PutRequest) (*kvv1.WriteResponse, error) {
	switch string(req.GetKey()) {
	case "detailed":
		s, err := status.New(codes.Aborted, "100 % \u2603\n").WithDetails(&kvv1.NotLeader{LeaderAddress: "there"})
		if err != nil {
			return nil, err
		}
		return nil, s.Err()
	case "slow":
		<-ctx.Done()
		return nil, ctx.Err()
	case "fields": // many other headers, so that the table of headers changes all the time
		fields := metadata.Pairs("x-"+string(req.GetValue()), string(req.GetValue()))
		return &kvv1.WriteResponse{}, grpc.SetTrailer(ctx, fields)
	}
	md, _ := metadata.FromIncomingContext(ctx)
	if len(md.Get("raftlab-test")) != 1 {
		return nil, status.Error(codes.InvalidArgument, "the header is missing")
	}
	return &kvv1.WriteResponse{ModRevision: uint64(len(req.GetValue()))}, nil
}

func open(t *testing.T, lis net.Listener) *Client {
	t.Helper()
	c := NewClient(lis.Addr().String(), nil, hpack.HeaderField{Name: "raftlab-test", Value: "1"})
	t.Cleanup(func() { assert.NoError(t, c.Close()) })
	return c
}

// The client works with grpc-go and with net/http, also when their limits make callers wait.
func TestServers(t *testing.T) {
	for name, serve := range map[string]func(*testing.T, net.Listener){
		"grpc-go": func(t *testing.T, lis net.Listener) {
			s := grpc.NewServer(grpc.MaxConcurrentStreams(7), grpc.InitialWindowSize(64<<10),
				grpc.InitialConnWindowSize(64<<10), grpc.MaxHeaderListSize(8<<10))
			kvv1.RegisterKVServer(s, store{})
			go func() { _ = s.Serve(lis) }()
			t.Cleanup(s.Stop)
		},
		"net/http": func(t *testing.T, lis net.Listener) {
			s := grpc.NewServer()
			kvv1.RegisterKVServer(s, store{})
			h := &http.Server{Handler: http.HandlerFunc(s.ServeHTTP), Protocols: new(http.Protocols), HTTP2: &http.HTTP2Config{
				MaxConcurrentStreams:          7,
				MaxReceiveBufferPerStream:     30_000,
				MaxReceiveBufferPerConnection: 70_000,
				MaxDecoderHeaderTableSize:     100,
			}, ReadHeaderTimeout: time.Minute}
			h.Protocols.SetUnencryptedHTTP2(true)
			go func() { _ = h.Serve(lis) }()
			t.Cleanup(func() { s.Stop(); _ = h.Close() })
		},
	} {
		t.Run(name, func(t *testing.T) {
			lis := testutil.Listen(t)
			serve(t, lis)
			client := open(t, lis)
			kv := kvv1.NewKVClient(client)
			var callers sync.WaitGroup
			for caller := range 30 {
				callers.Go(func() {
					for i := range 5 {
						value := bytes.Repeat([]byte{byte(caller), byte(i)}, []int{0, 1, 200, 8190, 200_000}[(caller+i)%5])
						written, err := kv.Put(t.Context(), &kvv1.PutRequest{Key: []byte("k"), Value: value})
						if assert.NoError(t, err) {
							assert.Equal(t, len(value), int(written.GetModRevision()))
						}
						read, err := kv.Get(t.Context(), &kvv1.GetRequest{Key: value})
						assert.NoError(t, err)
						assert.True(t, bytes.Equal(value, read.GetValue()),
							"the response has %d bytes and differs from the %d bytes sent", len(read.GetValue()), len(value))
						_, err = kv.Put(t.Context(), &kvv1.PutRequest{Key: []byte("fields"), Value: fmt.Append(nil, caller, "-", i)})
						assert.NoError(t, err)
					}
				})
			}
			callers.Wait()

			_, err := kv.Put(t.Context(), &kvv1.PutRequest{Key: []byte("detailed")})
			st := status.Convert(err)
			assert.Equal(t, codes.Aborted, st.Code(), "%v", err)
			assert.Equal(t, "100 % \u2603\n", st.Message())
			if assert.Len(t, st.Details(), 1) {
				assert.Equal(t, "there", st.Details()[0].(*kvv1.NotLeader).GetLeaderAddress())
			}
			unknownErr := client.Invoke(t.Context(), "/other.Service/Method", &kvv1.PutRequest{}, &kvv1.WriteResponse{})
			assert.Equal(t, codes.Unimplemented, status.Code(unknownErr))

			short, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
			defer cancel()
			_, err = kv.Put(short, &kvv1.PutRequest{Key: []byte("slow")})
			assert.Equal(t, codes.DeadlineExceeded, status.Code(err), "%v", err)
			_, err = kv.Put(short, &kvv1.PutRequest{})
			assert.True(t, IsUnprocessed(err), "after the deadline: %v", err)
			_, err = kv.Get(t.Context(), &kvv1.GetRequest{}) // the connection goes on
			assert.NoError(t, err)
		})
	}
}

// script is the server side of a connection, which a test drives frame by frame.
type script struct {
	*http2.Framer
	conn   net.Conn
	fields *hpack.Encoder
	block  bytes.Buffer
}

// headers encodes fields, given as names and values.
func (s *script) headers(pairs ...string) []byte {
	s.block.Reset()
	for i := 0; i < len(pairs); i += 2 {
		_ = s.fields.WriteField(hpack.HeaderField{Name: pairs[i], Value: pairs[i+1]})
	}
	return bytes.Clone(s.block.Bytes())
}

// next returns the stream ID of the next complete request.
func (s *script) next() uint32 {
	for {
		f, err := s.ReadFrame()
		if err != nil {
			return 0
		}
		if data, ok := f.(*http2.DataFrame); ok && data.StreamEnded() {
			return data.StreamID
		}
	}
}

// ok sends a successful response.
func (s *script) ok(id uint32) {
	_ = s.WriteHeaders(http2.HeadersFrameParam{StreamID: id, EndHeaders: true, BlockFragment: s.headers(":status", "200")})
	_ = s.WriteData(id, false, make([]byte, messageHeaderSize))
	s.trailers(id, "grpc-status", "0")
}

// serveScript serves one connection after another until the listener is closed.
func serveScript(lis net.Listener, response func(s *script, id uint32)) *sync.WaitGroup {
	served := new(sync.WaitGroup)
	served.Go(func() {
		for conn, err := lis.Accept(); err == nil; conn, err = lis.Accept() {
			_, _ = io.ReadFull(conn, make([]byte, len(http2.ClientPreface)))
			s := &script{Framer: http2.NewFramer(conn, conn), conn: conn}
			s.fields = hpack.NewEncoder(&s.block)
			_ = s.WriteSettings()
			for id := s.next(); id != 0; id = s.next() {
				response(s, id)
			}
			_ = conn.Close()
		}
	})
	return served
}

// trailers ends a response.
func (s *script) trailers(id uint32, pairs ...string) {
	block := s.headers(pairs...)
	_ = s.WriteHeaders(http2.HeadersFrameParam{StreamID: id, EndHeaders: true, EndStream: true, BlockFragment: block})
}

// The client handles frames that Go's servers never send. It makes one call, and a second one if
// the first fails.
func TestFrames(t *testing.T) {
	for name, tt := range map[string]struct {
		respond func(s *script, id uint32)
		want    codes.Code
	}{
		"padding, priority and continuation": {func(s *script, id uint32) {
			block := s.headers(":status", "200", "some", "field")
			_ = s.WriteHeaders(http2.HeadersFrameParam{
				StreamID: id, BlockFragment: block[:1], PadLength: 9, Priority: http2.PriorityParam{StreamDep: 1, Weight: 3},
			})
			_ = s.WriteContinuation(id, false, block[1:3])
			_ = s.WriteContinuation(id, true, block[3:])
			_ = s.WriteDataPadded(id, false, []byte{0, 0}, make([]byte, 200))
			_ = s.WriteDataPadded(id, false, []byte{0, 0, 0}, nil)
			block = s.headers("grpc-status", "0")
			_ = s.WriteHeaders(http2.HeadersFrameParam{StreamID: id, EndStream: true, BlockFragment: block[:1]})
			_ = s.WriteContinuation(id, true, block[1:])
		}, codes.OK},
		"informational headers, ping, unknown frame": {func(s *script, id uint32) {
			block := s.headers(":status", "103")
			_ = s.WriteHeaders(http2.HeadersFrameParam{StreamID: id, EndHeaders: true, BlockFragment: block})
			_ = s.WritePing(false, [8]byte{1, 2, 3})
			_ = s.WriteRawFrame(0xee, 0xff, id, []byte("?"))
			for {
				f, err := s.ReadFrame()
				if err != nil || f.Header().Type == http2.FramePing && f.Header().Flags.Has(http2.FlagPingAck) {
					break
				}
			}
			s.ok(id)
		}, codes.OK},
		"last calls before the connection closes": {func(s *script, id uint32) {
			_ = s.WriteGoAway(1<<31-1, http2.ErrCodeNo, nil)
			_ = s.WriteGoAway(id, http2.ErrCodeNo, nil)
			s.ok(id)
		}, codes.OK},
		"refused stream": {func(s *script, id uint32) {
			_ = s.WriteRSTStream(id, http2.ErrCodeRefusedStream)
			s.ok(s.next())
		}, codes.OK},
		"reset": {func(s *script, id uint32) {
			_ = s.WriteRSTStream(id, http2.ErrCodeInternal)
		}, codes.Internal},
		"error in headers": {func(s *script, id uint32) {
			s.trailers(id, ":status", "200", "grpc-status", "8")
		}, codes.ResourceExhausted},
		"no status": {func(s *script, id uint32) {
			s.trailers(id, ":status", "200")
		}, codes.Unknown},
		"a proxy's response": {func(s *script, id uint32) {
			s.trailers(id, ":status", "502")
		}, codes.Unavailable},
		"no message": {func(s *script, id uint32) {
			s.trailers(id, ":status", "200", "grpc-status", "0")
		}, codes.Internal},
		"data ends the stream": {func(s *script, id uint32) {
			_ = s.WriteData(id, true, make([]byte, messageHeaderSize))
		}, codes.Internal},
		"broken headers": {func(s *script, id uint32) {
			_ = s.WriteHeaders(http2.HeadersFrameParam{StreamID: id, EndHeaders: true, BlockFragment: []byte{0xff}})
		}, codes.Unavailable},
		"too much padding": {func(s *script, id uint32) {
			_ = s.WriteRawFrame(http2.FrameData, http2.FlagDataPadded, id, []byte{7, 0})
		}, codes.Unavailable},
		"short frame": {func(s *script, _ uint32) { _ = s.WriteRawFrame(http2.FrameGoAway, 0, 0, nil) }, codes.Unavailable},
		"closed":      {func(s *script, _ uint32) { _ = s.conn.Close() }, codes.Unavailable},
	} {
		t.Run(name, func(t *testing.T) {
			lis := testutil.Listen(t)
			first := true
			served := serveScript(lis, func(s *script, id uint32) {
				if first {
					first = false
					tt.respond(s, id)
				} else {
					s.ok(id)
				}
			})
			defer served.Wait()
			defer lis.Close() //nolint:errcheck // ends the server
			client := NewClient(lis.Addr().String(), nil)
			defer client.Close() //nolint:errcheck // never fails
			kv := kvv1.NewKVClient(client)
			_, err := kv.Put(t.Context(), &kvv1.PutRequest{Key: []byte("k")})
			assert.Equal(t, tt.want, status.Code(err), "%v", err)
			_, err = kv.Put(t.Context(), &kvv1.PutRequest{Key: []byte("k")})
			assert.NoError(t, err, "the next call")
		})
	}
}

// A caller that is waiting for a stream or a response returns when its context is done.
func TestWaitingCallerHonorsContext(t *testing.T) {
	lis := testutil.Listen(t)
	var served sync.WaitGroup
	served.Go(func() {
		conn, err := lis.Accept()
		if !assert.NoError(t, err) {
			return
		}
		s := http2.NewFramer(conn, conn)
		_ = s.WriteSettings(
			http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: 2},
			http2.Setting{ID: http2.SettingInitialWindowSize},
		)
		_, _ = io.Copy(io.Discard, conn)
		_ = conn.Close()
	})
	defer served.Wait()
	client := NewClient(lis.Addr().String(), nil)
	defer client.Close()                                    //nolint:errcheck // never fails
	require.NoError(t, client.Connect(testutil.Context(t))) // on a busy machine, this may outlast the deadline
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	var callers sync.WaitGroup
	for range 10 {
		callers.Go(func() {
			_, err := kvv1.NewKVClient(client).Put(ctx, &kvv1.PutRequest{Value: make([]byte, 100_000)})
			assert.Equal(t, codes.DeadlineExceeded, status.Code(err), "%v", err)
		})
	}
	callers.Wait()
	client.mu.Lock()
	defer client.mu.Unlock()
	assert.Empty(t, client.conn.calls)
}

// An error response shifts the HPACK indexes, so the next error can have the same encoding as an
// earlier success. The cache must not confuse them.
func TestRepeatedError(t *testing.T) {
	lis := testutil.Listen(t)
	calls := 0
	defer serveScript(lis, func(s *script, id uint32) {
		if calls++; calls <= 3 {
			s.ok(id)
			return
		}
		_ = s.WriteHeaders(
			http2.HeadersFrameParam{StreamID: id, EndHeaders: true, BlockFragment: s.headers(":status", "200")},
		)
		s.trailers(id, "grpc-status", "8")
	}).Wait()
	defer lis.Close() //nolint:errcheck // ends the server
	client := NewClient(lis.Addr().String(), nil)
	defer client.Close() //nolint:errcheck // never fails
	for _, want := range []codes.Code{0, 0, 0, codes.ResourceExhausted, codes.ResourceExhausted} {
		_, err := kvv1.NewKVClient(client).Put(t.Context(), &kvv1.PutRequest{Key: []byte("k")})
		assert.Equal(t, want, status.Code(err), "%v", err)
	}
}

// Calls fail if the server goes silent without closing the connection, as when its host loses
// power.
func TestSilentServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clientEnd, serverEnd := net.Pipe()
		c := newClientConn(clientEnd, "")
		go io.Copy(io.Discard, serverEnd) //nolint:errcheck // ends with the connection
		require.NoError(t, http2.NewFramer(serverEnd, serverEnd).WriteSettings())
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		call := &clientCall{message: make([]byte, messageHeaderSize), done: make(chan struct{}, 1)}
		_, err := c.roundTrip(ctx, "/a/b", call, nil)
		assert.Equal(t, codes.Unavailable, status.Code(err), "%v", err)
		assert.LessOrEqual(t, time.Since(began), 3*keepaliveTime)
		_ = c.Close()
	})
}

// When one caller waits for a stream and another for flow-control window, each resumes once its own
// condition is met.
func TestWaitingForStreamAndWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clientEnd, serverEnd := net.Pipe()
		c := newClientConn(clientEnd, "")
		s := &script{Framer: http2.NewFramer(serverEnd, serverEnd)}
		arrived := make(chan uint32, 9)
		s.fields = hpack.NewEncoder(&s.block)
		go func() {
			_, _ = io.ReadFull(serverEnd, make([]byte, len(http2.ClientPreface)))
			for id := s.next(); id != 0; id = s.next() {
				arrived <- id
			}
		}()
		require.NoError(t, s.WriteSettings(
			http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: 2},
			http2.Setting{ID: http2.SettingInitialWindowSize, Val: 100},
		))
		begin := func(size int) chan error {
			synctest.Wait()
			ended := make(chan error, 1)
			go func() {
				call := &clientCall{message: make([]byte, messageHeaderSize+size), done: make(chan struct{}, 1)}
				_, err := c.roundTrip(t.Context(), "/a/b", call, nil)
				ended <- err
			}()
			return ended
		}
		first := begin(0)
		large := begin(1000)
		last := begin(0)
		synctest.Wait()
		began := time.Now()
		for _, ended := range []chan error{first, last} {
			s.ok(<-arrived)
			require.NoError(t, <-ended)
		}
		assert.Zero(t, time.Since(began), "callers must not wait for the keepalive ping to wake them")
		require.NoError(t, c.Close())
		require.Error(t, <-large)
	})
}

// The client replenishes the server's window before it is exhausted, even after gigabytes of
// responses.
func TestClientReplenishesWindow(t *testing.T) {
	c := &clientConn{}
	left := maxWindowSize
	frame := make([]byte, frameHeaderSize+maxFrameSize)
	for received := 0; received < 3*maxWindowSize && left > 0; received += maxFrameSize {
		n := min(maxFrameSize, left)
		require.NoError(t, c.onData(nil, frame[:frameHeaderSize+n]))
		left -= n
		if len(c.out) > 0 {
			left += int(binary.BigEndian.Uint32(c.out[frameHeaderSize:]))
			c.out = c.out[:0]
		}
	}
	assert.Positive(t, left, "bytes that the server may still send")
}
