package node

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/testutil"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// A client that allows all answers at once and reads none can't hold up raft, which answers lone calls.
func TestStalledClientDoesNotBlockRaft(t *testing.T) {
	for _, server := range []string{"grpc-go", grpcServerInline} {
		t.Run(server, func(t *testing.T) {
			m := startCluster(t, 1, func(o *Options) { o.Config.GRPCServer = server })[0]
			ctx := testutil.Context(t)
			key := []byte("k")
			_, err := m.kv.Put(ctx, &kvv1.PutRequest{Key: key, Value: make([]byte, 1<<20)})
			require.NoError(t, err)

			stalled := dialHTTP2(t, m.Addr())
			require.NoError(t, stalled.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30}))
			require.NoError(t, stalled.WriteWindowUpdate(0, 1<<30))
			message, err := proto.Marshal(&kvv1.CompareAndSwapRequest{Key: key}) // the answer has the value
			require.NoError(t, err)
			for id := uint32(1); id < 64; id += 2 {
				var block bytes.Buffer
				fields := hpack.NewEncoder(&block)
				for name, value := range map[string]string{
					":method": "POST", ":scheme": "http", ":path": kvv1.KV_CompareAndSwap_FullMethodName, ":authority": "x",
				} {
					require.NoError(t, fields.WriteField(hpack.HeaderField{Name: name, Value: value}))
				}
				require.NoError(t, fields.WriteField(hpack.HeaderField{Name: "content-type", Value: "application/grpc"}))
				require.NoError(t, stalled.WriteHeaders(http2.HeadersFrameParam{
					StreamID: id, BlockFragment: block.Bytes(), EndHeaders: true,
				}))
				require.NoError(t, stalled.WriteData(id, true, append([]byte{0, 0, 0, 0, byte(len(message))}, message...)))
				_, err := m.kv.Put(ctx, &kvv1.PutRequest{Key: []byte("other")})
				require.NoError(t, err)
			}
		})
	}
}
