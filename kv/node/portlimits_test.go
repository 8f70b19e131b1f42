package node

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"

	"raftlab/internal/dial"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// rawClient makes RPCs frame by frame, so that it can exceed limits that gRPC clients respect.
type rawClient struct {
	*http2.Framer

	t  *testing.T
	id uint32 // ID of the most recent stream
}

func dialRaw(t *testing.T, address string) *rawClient {
	t.Helper()
	c := &rawClient{Framer: dialHTTP2(t, address), t: t, id: 1}
	c.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	return c
}

// callHeaders returns the header fields of an RPC as alternating names and values.
func callHeaders(method string, more ...string) []string {
	return append([]string{
		":method", "POST", ":scheme", "http", ":path", method, ":authority", "x", "content-type", "application/grpc",
	}, more...)
}

// open opens a stream.
func (c *rawClient) open(headers []string) {
	var block bytes.Buffer
	fields := hpack.NewEncoder(&block)
	for pair := range slices.Chunk(headers, 2) {
		require.NoError(c.t, fields.WriteField(hpack.HeaderField{Name: pair[0], Value: pair[1], Sensitive: true}))
	}
	c.id += 2
	require.NoError(c.t, c.WriteHeaders(http2.HeadersFrameParam{
		StreamID: c.id, BlockFragment: block.Bytes(), EndHeaders: true,
	}))
}

// send sends a small message on the most recent stream.
func (c *rawClient) send(message []byte, last bool) {
	prefix := binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message)))
	require.NoError(c.t, c.WriteData(c.id, last, append(prefix, message...)))
}

// call makes a unary RPC and returns the name of its gRPC code, or of the HTTP/2 error code if the
// stream was reset.
func (c *rawClient) call(headers []string, message []byte) string {
	c.open(headers)
	c.send(message, true)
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

// The client and peer ports enforce the same limits with and without the inline server.
func TestPortsEnforceLimits(t *testing.T) {
	const maxRequest, maxMessage = 2000, 1000
	for _, server := range []string{"grpc-go", grpcServerInline} {
		m := startCluster(t, 1, func(o *Options) {
			o.Config.GRPCServer = server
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
			t.Run(fmt.Sprintf("server=%s/port=%s", server, name), func(t *testing.T) {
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
					put := []byte{1<<3 | 2, 1, 'k'}
					assert.Equal(t, "Unavailable", c.call(callHeaders(port.method, dial.ClusterHeader, "1"), put))
					assert.Equal(t, "DeadlineExceeded", c.call(callHeaders(port.method, "grpc-timeout", "0n"), put))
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
}
