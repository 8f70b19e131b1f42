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
	inline := Handlers{method: func(c *Call) ([]byte, error) { return proto.Marshal(responseTo(c.Request)) }}
	server := grpc.NewServer(grpc.Creds(Credentials(insecure.NewCredentials(), inline, Limits{})),
		grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
			request := new(wrapperspb.BytesValue)
			if err := stream.RecvMsg(request); err != nil {
				return err
			}
			encoded, _ := proto.Marshal(request) // it was decoded
			return stream.SendMsg(responseTo(encoded))
		}))
	listener := newPipeListener()
	go server.Serve(listener) //nolint:errcheck // ends with the server
	t.Cleanup(server.Stop)
	p := handshake(t, listener.dial(t))
	require.NoError(t, p.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30}))
	return p
}

func responseTo(request []byte) proto.Message {
	return wrapperspb.Bytes(make([]byte, len(request)<<10))
}

// requestKiB sends a request for a response of about kib KiB.
func (p *peer) requestKiB(id uint32, kib int, path []string) {
	request, err := proto.Marshal(wrapperspb.Bytes(make([]byte, kib)))
	require.NoError(p.t, err)
	_, err = p.Write(appendHeaders(nil, id, false, p.header(path...)))
	require.NoError(p.t, err)
	prefix := []byte{0, 0, 0, byte(len(request) >> 8), byte(len(request))}
	require.NoError(p.t, p.WriteData(id, true, append(prefix, request...)))
	synctest.Wait()
}

// paths holds the extra header fields that route a call to the inline server or to grpc-go.
var paths = map[string][]string{"inline": nil, "grpc-go": {"host", "x"}}

// Large responses don't cause head-of-line blocking for a small one, whichever path each takes, and
// whether flow control or the socket is the bottleneck.
func TestSmallResponseIsNotBlocked(t *testing.T) {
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
							p.requestKiB(id, 2<<10, largePath)
						}
						p.requestKiB(small, 0, smallPath)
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

// grpc-go and the inline server together stay within the connection's window, whichever uses it
// first.
func TestSharedWindow(t *testing.T) {
	for _, order := range [][]string{{"grpc-go", "inline"}, {"inline", "grpc-go"}} {
		synctest.Test(t, func(t *testing.T) {
			o := &recordingPeer{peer: serveSizes(t), outcomes: make(chan string, 2)}
			o.ReadMetaHeaders = hpack.NewDecoder(maxTableSize, nil)
			go o.readLoop()
			o.requestKiB(1, 50, paths[order[0]])
			assert.Equal(t, "status 0", o.nextOutcome())
			o.requestKiB(3, 50, paths[order[1]])
			assert.EqualValues(t, initialWindowSize, o.received.Load(), "%v", order)
			require.NoError(t, o.WriteWindowUpdate(0, initialWindowSize))
			assert.Equal(t, "status 0", o.nextOutcome())
		})
	}
}

// A client's large requests don't cause head-of-line blocking for a small one.
func TestSmallRequestIsNotBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clientEnd, serverEnd := net.Pipe()
		c := newClientConn(clientEnd, "x")
		server := http2.NewFramer(serverEnd, serverEnd)
		require.NoError(t, server.WriteWindowUpdate(0, 1<<30))
		require.NoError(t, server.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30}))
		for _, size := range []int{4 << 20, 4 << 20, 0} {
			call := &clientCall{message: make([]byte, messageHeaderSize+size), done: make(chan struct{}, 1)}
			go c.roundTrip(t.Context(), method, call, nil) //nolint:errcheck // ends with the connection
			synctest.Wait()
		}
		_, err := io.ReadFull(serverEnd, make([]byte, len(http2.ClientPreface)))
		require.NoError(t, err)
		var totals []int // at the end of each request
		for total := 0; len(totals) < 3; {
			f, err := server.ReadFrame()
			require.NoError(t, err)
			if data, ok := f.(*http2.DataFrame); ok {
				total += int(data.Length)
				if data.StreamEnded() {
					totals = append(totals, total)
				}
			}
		}
		assert.Less(t, totals[0], 1<<20, "bytes before the small request")
		assert.Greater(t, totals[1], 7<<20, "bytes before the end of a large request")
		require.NoError(t, c.Close())
	})
}
