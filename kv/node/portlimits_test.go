package node

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/dial"
	"raftlab/internal/testutil"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// rawClient makes RPCs frame by frame, so that it can exceed limits that gRPC clients respect.
type rawClient struct {
	*http2.Framer

	t    *testing.T
	conn net.Conn
	id   uint32 // ID of the most recent stream
}

func dialRaw(t *testing.T, address string) *rawClient {
	t.Helper()
	conn := testutil.Connect(t, address)
	require.NoError(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	return newRawClient(t, conn)
}

// newRawClient sends the client's preface on conn.
func newRawClient(t *testing.T, conn net.Conn) *rawClient {
	t.Helper()
	_, err := io.WriteString(conn, http2.ClientPreface)
	require.NoError(t, err)
	c := &rawClient{Framer: http2.NewFramer(conn, conn), t: t, conn: conn, id: 1}
	c.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	require.NoError(t, c.WriteSettings())
	return c
}

// callHeaders returns the header fields of an RPC as alternating names and values.
func callHeaders(method string, more ...string) []string {
	return append([]string{
		":method", "POST", ":scheme", "http", ":path", method, ":authority", "x", "content-type", "application/grpc",
	}, more...)
}

// smallPut is an encoded put of the key "k".
var smallPut = []byte{1<<3 | 2, 1, 'k'}

// openWindows lets the server send without waiting for flow control.
func (c *rawClient) openWindows() {
	require.NoError(c.t, c.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30}))
	require.NoError(c.t, c.WriteWindowUpdate(0, 1<<30))
}

// open opens a stream.
func (c *rawClient) open(headers []string) { require.NoError(c.t, c.tryOpen(headers)) }

// tryOpen is like open for a connection that may fail.
func (c *rawClient) tryOpen(headers []string) error {
	var block bytes.Buffer
	fields := hpack.NewEncoder(&block)
	for pair := range slices.Chunk(headers, 2) {
		require.NoError(c.t, fields.WriteField(hpack.HeaderField{Name: pair[0], Value: pair[1], Sensitive: true}))
	}
	c.id += 2
	return c.WriteHeaders(http2.HeadersFrameParam{StreamID: c.id, BlockFragment: block.Bytes(), EndHeaders: true})
}

// send sends a small message on the most recent stream.
func (c *rawClient) send(message []byte, last bool) { require.NoError(c.t, c.trySend(message, last)) }

// trySend is like send for a connection that may fail.
func (c *rawClient) trySend(message []byte, last bool) error {
	prefix := binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message)))
	return c.WriteData(c.id, last, append(prefix, message...))
}

// call makes a unary RPC and returns its outcome.
func (c *rawClient) call(headers []string, message []byte) string {
	c.open(headers)
	c.send(message, true)
	return c.outcome()
}

// outcome waits for the most recent stream to end. It returns the name of its gRPC code, or of the
// HTTP/2 error code if the stream was reset.
func (c *rawClient) outcome() string {
	for {
		f, err := c.ReadFrame()
		require.NoError(c.t, err)
		if f.Header().StreamID != c.id {
			continue
		}
		if reset, ok := f.(*http2.RSTStreamFrame); ok {
			return reset.ErrCode.String()
		}
		if h, ok := f.(*http2.MetaHeadersFrame); ok && h.StreamEnded() {
			i := slices.IndexFunc(h.Fields, func(f hpack.HeaderField) bool { return f.Name == "grpc-status" })
			var code codes.Code
			require.NoError(c.t, code.UnmarshalJSON([]byte(h.Fields[i].Value)))
			return code.String()
		}
	}
}

// The client and peer ports limit the size of messages and headers, and the number of streams.
func TestPortsEnforceLimits(t *testing.T) {
	const maxRequest, maxMessage = 2000, 1000
	m := startCluster(t, 1, func(o *Options) {
		o.Config.MaxRequestSize = maxRequest
		o.Config.MaxMessageSize = maxMessage
	})[0]
	for name, port := range map[string]struct {
		address, method string
		limit           int
	}{
		"client": {address: m.Addr(), method: kvv1.KV_Put_FullMethodName, limit: maxRequest},
		"peer":   {address: m.PeerAddr(), method: transportv1.RaftTransport_Send_FullMethodName, limit: maxMessage},
	} {
		t.Run(name, func(t *testing.T) {
			c := dialRaw(t, port.address)
			headers := callHeaders(port.method)
			served := c.call(headers, nil) // the service rejects an empty request
			require.NotContains(t, []string{"ResourceExhausted", "FRAME_SIZE_ERROR", "REFUSED_STREAM"}, served)

			unknownFields := bytes.Repeat([]byte{15 << 3, 0}, port.limit/2)
			assert.Equal(t, served, c.call(headers, unknownFields), "a message at the limit")
			assert.Equal(t, "ResourceExhausted", c.call(headers, append(unknownFields, 0)))

			padded := callHeaders(port.method, "padding", "")
			free := maxHeaderBytes - len(strings.Join(padded, "")) - 32*len(padded)/2
			padded[len(padded)-1] = strings.Repeat("a", free)
			assert.Equal(t, served, c.call(padded, nil), "headers at the limit")
			padded[len(padded)-1] += "a"
			assert.Equal(t, "FRAME_SIZE_ERROR", c.call(padded, nil))

			if name == "client" {
				assert.Equal(t, "Unavailable", c.call(callHeaders(port.method, dial.ClusterHeader, "1"), smallPut))
				assert.Equal(t, "DeadlineExceeded", c.call(callHeaders(port.method, "grpc-timeout", "0n"), smallPut))
				_, _, found := m.Store().Get([]byte("k"))
				assert.False(t, found, "a rejected put was applied")
			}

			c = dialRaw(t, port.address)
			for range maxStreams - 1 {
				c.open(headers)
			}
			assert.Equal(t, served, c.call(headers, nil), "the last stream within the limit")
			c.open(headers)
			assert.Equal(t, "REFUSED_STREAM", c.call(headers, nil))
		})
	}
}

// A call with invalid headers is rejected before it has any effect, and holds no memory afterward.
func TestCallsWithInvalidHeaders(t *testing.T) {
	m := startCluster(t, 1, nil)[0]
	with := func(more ...string) []string { return callHeaders(kvv1.KV_Put_FullMethodName, more...) }
	without := func(name string) []string {
		i := slices.Index(with(), name)
		return slices.Delete(with(), i, i+2)
	}
	c := dialRaw(t, m.Addr())
	for name, test := range map[string]struct {
		headers []string
		want    string
	}{
		"timeout of zero":         {headers: with("grpc-timeout", "0n"), want: "DeadlineExceeded"},
		"timeout without a unit":  {headers: with("grpc-timeout", "200"), want: "Internal"},
		"no content type":         {headers: without("content-type"), want: "InvalidArgument"},
		"no HTTP method":          {headers: without(":method"), want: "Internal"},
		"no authority":            {headers: without(":authority"), want: "Internal"},
		"connection header":       {headers: with("connection", "close"), want: "PROTOCOL_ERROR"},
		"name in upper case":      {headers: with("Name", "value"), want: "PROTOCOL_ERROR"},
		"binary metadata as text": {headers: with("trace-bin", "a text"), want: "Internal"},
		"unknown method":          {headers: callHeaders(kvv1.KV_Put_FullMethodName + "s"), want: "Unimplemented"},
	} {
		assert.Equal(t, test.want, c.call(test.headers, smallPut), name)
	}
	requireNothingHeld(t, m)
	assert.False(t, m.hasKey("k"), "a rejected put was applied")
	assert.Equal(t, "OK", c.call(with(), smallPut), "the connection still works")
}

// A client that keeps sending and never reads costs little memory, doesn't starve other clients,
// and leaves nothing behind.
func TestFloods(t *testing.T) {
	m := startWithSmallLimit(t)
	require.NoError(t, putValue(testutil.Context(t), m.kv, make([]byte, 1000)))
	get, err := proto.Marshal(&kvv1.GetRequest{Key: []byte("k")})
	require.NoError(t, err)
	headers := callHeaders(kvv1.KV_Get_FullMethodName)
	call := func(c *rawClient, message []byte) error {
		return errors.Join(c.tryOpen(headers), c.trySend(message, true))
	}
	for name, send := range testutil.OnlyIfShort(t, map[string]func(*rawClient) error{
		"calls":                   func(c *rawClient) error { return call(c, get) },
		"failing calls":           func(c *rawClient) error { return call(c, nil) },
		"calls without a message": func(c *rawClient) error { return c.tryOpen(headers) },
		"canceled calls": func(c *rawClient) error {
			return errors.Join(call(c, get), c.WriteRSTStream(c.id, http2.ErrCodeCancel))
		},
		"pings":    func(c *rawClient) error { return c.WritePing(false, [8]byte{}) },
		"settings": func(c *rawClient) error { return c.WriteSettings() },
	}, "calls", "pings") {
		t.Run(name, func(t *testing.T) {
			before := testutil.LiveHeap()
			c := dialRaw(t, m.Addr())
			c.openWindows()
			require.NoError(t, c.conn.SetWriteDeadline(time.Now().Add(300*time.Millisecond)))
			for send(c) == nil { // until the deadline, or until the node disconnects
			}
			assert.Less(t, testutil.LiveHeap()-before, int64(24<<20), "bytes")
			assert.NoError(t, errorOf(m.kv.Put(testutil.Context(t), &kvv1.PutRequest{Key: []byte("other")})))
			require.NoError(t, c.conn.Close())
			requireNothingHeld(t, m)
		})
	}
}
