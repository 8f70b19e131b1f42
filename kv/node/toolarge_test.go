package node

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
	"raftlab/kv/client"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport"
)

// A write that is too large to replicate gets an error that names its size, the node with the lowest limit, both
// settings and the way out, whichever way the client calls.
func TestEntryTooLargeError(t *testing.T) {
	for _, chunking := range []string{transport.ChunkingNone, transport.ChunkingRaft, transport.ChunkingReactive} {
		t.Run(chunking, func(t *testing.T) {
			t.Parallel()
			members := startCluster(t, 2, func(o *Options) {
				o.Config.Chunking = chunking
				o.Config.HTTPAddr = "127.0.0.1:0"
				if o.Config.ID == 2 {
					o.Config.MaxMessageSize = 2 << 10
				}
			})
			leader, ctx := members[0], testutil.Context(t)
			key, value := []byte("k"), make([]byte, 3000)
			goClient, err := client.New(client.Config{Endpoints: []string{leader.Addr()}})
			require.NoError(t, err)
			defer goClient.Close() //nolint:errcheck // the test is over

			texts := map[string]string{}
			_, err = leader.kv.Put(ctx, &kvv1.PutRequest{Key: key, Value: value})
			texts["gRPC"] = fmt.Sprint(err)
			_, err = goClient.Put(ctx, key, value)
			texts["Go client"] = fmt.Sprint(err)
			for _, m := range members { // the follower forwards the write
				code, body := curl(ctx, t, m, http.MethodPut, keysPath+"k", string(value))
				assert.Equal(t, http.StatusBadRequest, code)
				texts[fmt.Sprint("HTTP at node ", m.ID())] = body
			}
			for surface, text := range texts {
				assert.Regexp(t, `entry too large: a size of 30\d\d bytes exceeds the limit of 19\d\d bytes`, text, surface)
				for _, want := range []string{"chunking=" + chunking, "node 2 has max-message-size=2KiB", "Set chunking=fragment"} {
					assert.Contains(t, text, want, surface)
				}
			}
		})
	}
}
