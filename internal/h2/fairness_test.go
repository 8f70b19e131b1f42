package h2

import (
	"fmt"
	"io"
	"net"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// serveSizes starts a server in virtual time and returns a client for it. A request of n bytes gets
// a response of n KiB. Calls with a host header go to grpc-go.
func serveSizes(t *testing.T) *peer {
	t.Helper()
	fast := Handlers{method: func(c *Call) ([]byte, error) { return proto.Marshal(responseTo(c.Request)) }}
	server := grpc.NewServer(grpc.Creds(Credentials(insecure.NewCredentials(), fast, Limits{})),
		grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
			request := new(wrapperspb.BytesValue)
			if err := stream.RecvMsg(request); err != nil {
				return err
			}
			encoded, _ := proto.Marshal(request) // it was decoded
			return stream.SendMsg(responseTo(encoded))
		}))
	listener := newPipes()
	go server.Serve(listener) //nolint:errcheck // ends with the server
	t.Cleanup(server.Stop)
	p := handshake(t, listener.dial(t))
	require.NoError(t, p.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30}))
	return p
}

func responseTo(request []byte) proto.Message {
	return wrapperspb.Bytes(make([]byte, len(request)<<10))
}

// ask asks for a response of about this many KiB.
func (p *peer) ask(id uint32, kib int, path []string) {
	request, err := proto.Marshal(wrapperspb.Bytes(make([]byte, kib)))
	require.NoError(p.t, err)
	_, err = p.Write(appendHeaders(nil, id, false, p.header(path...)))
	require.NoError(p.t, err)
	prefix := []byte{0, 0, 0, byte(len(request) >> 8), byte(len(request))}
	require.NoError(p.t, p.WriteData(id, true, append(prefix, request...)))
	synctest.Wait()
}

// paths are the header fields that send a call one way or the other.
var paths = map[string][]string{"fast-path": nil, "grpc-go": {"host", "x"}}

// A small response doesn't wait for large ones, whichever path each takes, and whether the window or the socket is
// what limits the connection.
func TestSmallResponseBesideLargeOnes(t *testing.T) {
	for largeName, largePath := range paths {
		for smallName, smallPath := range paths {
			for _, limit := range []string{"window", "socket"} {
				t.Run(fmt.Sprintf("large=%s/small=%s/limit=%s", largeName, smallName, limit), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						p := serveSizes(t)
						if limit == "socket" {
							require.NoError(t, p.WriteWindowUpdate(0, 1<<30))
						}
						const small = 9
						for id := uint32(1); id < small; id += 2 {
							p.ask(id, 2<<10, largePath)
						}
						p.ask(small, 0, smallPath)
						total := 0
						for ended := 0; ended < 5; {
							f, err := p.ReadFrame()
							require.NoError(t, err)
							h := f.Header()
							if h.Type == http2.FrameData {
								total += int(h.Length)
								require.NoError(t, p.WriteWindowUpdate(0, h.Length))
								synctest.Wait()
							}
							if h.Type != http2.FrameHeaders || !h.Flags.Has(http2.FlagHeadersEndStream) {
								continue
							}
							ended++
							if h.StreamID == small {
								assert.Less(t, total, 1<<20, "bytes before the small response")
							} else {
								assert.Greater(t, total, 5<<20, "bytes before the end of a large response")
							}
						}
					})
				})
			}
		}
	}
}

// grpc-go and the service together stay within the connection's window, whichever uses it first.
func TestSharedWindow(t *testing.T) {
	for _, order := range [][]string{{"grpc-go", "fast-path"}, {"fast-path", "grpc-go"}} {
		synctest.Test(t, func(t *testing.T) {
			o := &observed{peer: serveSizes(t), endings: make(chan string, 2)}
			o.ReadMetaHeaders = hpack.NewDecoder(maxTableSize, nil)
			go o.observe()
			o.ask(1, 50, paths[order[0]])
			assert.Equal(t, "status 0", o.ending())
			o.ask(3, 50, paths[order[1]])
			assert.EqualValues(t, initialWindowSize, o.received.Load(), "%v", order)
			require.NoError(t, o.WriteWindowUpdate(0, initialWindowSize))
			assert.Equal(t, "status 0", o.ending())
		})
	}
}

// The client's small request doesn't wait for its large ones.
func TestSmallRequestBesideLargeOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		c := NewConn(near, "x")
		server := http2.NewFramer(far, far)
		require.NoError(t, server.WriteWindowUpdate(0, 1<<30))
		require.NoError(t, server.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30}))
		for _, size := range []int{4 << 20, 4 << 20, 0} {
			x := &clientCall{message: make([]byte, messageHeaderSize+size), done: make(chan struct{}, 1)}
			go c.roundTrip(t.Context(), method, x) //nolint:errcheck // ends with the connection
			synctest.Wait()
		}
		_, err := io.ReadFull(far, make([]byte, len(http2.ClientPreface)))
		require.NoError(t, err)
		var totals []int // at the end of each request
		for total := 0; len(totals) < 3; {
			f, err := server.ReadFrame()
			require.NoError(t, err)
			if data, ok := f.(*http2.DataFrame); ok {
				if total += int(data.Length); data.StreamEnded() {
					totals = append(totals, total)
				}
			}
		}
		assert.Less(t, totals[0], 1<<20, "bytes before the small request")
		assert.Greater(t, totals[1], 7<<20, "bytes before the end of a large request")
		require.NoError(t, c.Close())
	})
}
