package node

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"raftlab/internal/testutil"
	"raftlab/kv/client"
	"raftlab/kv/internal/httpapi"
	"raftlab/kv/internal/kvtest"
	"raftlab/kv/setting"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport"
)

func (m *testNode) peer(t *testing.T, id uint64) *clusterv1.PeerTransport {
	t.Helper()
	s, err := m.cluster.Status(t.Context(), &clusterv1.StatusRequest{})
	require.NoError(t, err)
	for _, p := range s.GetTransport() {
		if p.GetId() == id {
			return p
		}
	}
	t.Fatalf("node %d knows no peer %d", m.ID(), id)
	return nil
}

// A node with a lower max-message-size joins after the log already has a larger entry. It is
// reported as unable to follow, the voters continue, and entries above its limit are rejected until
// it is removed.
func TestLateJoinerWithLowerLimit(t *testing.T) {
	limit := setting.Size(4 << 20)
	set := func(o *Options) {
		o.Config.Chunking = transport.ChunkingRaft
		o.Config.MaxMessageSize = limit
	}
	leader := startStableCluster(t, 2, set)[0]
	ctx := testutil.Context(t)
	put := func(size int) error {
		_, err := leader.kv.Put(ctx, &kvv1.PutRequest{Key: []byte("k"), Value: make([]byte, size)})
		return err
	}
	require.NoError(t, put(1<<20))
	limit = 64 << 10
	late := startNode(t, 3, set)
	_, err := leader.cluster.AddLearner(ctx, &clusterv1.AddLearnerRequest{Id: 3, Address: late.Addr()})
	require.NoError(t, err)
	testutil.Eventually(t, "the learner is shown as unable to follow", func() bool {
		return strings.Contains(leader.peer(t, 3).GetProblem(), "received message larger than max (1048")
	})
	assert.Empty(t, leader.peer(t, 2).GetProblem(), "the voter's problem")
	require.NoError(t, put(100))
	kvtest.RequireStatus(t, put(1<<20), codes.InvalidArgument, notApplied, "exceeds the limit of")
	_, err = leader.cluster.RemoveNode(ctx, &clusterv1.RemoveNodeRequest{Id: 3})
	require.NoError(t, err)
	testutil.Eventually(t, "larger entries are accepted again", func() bool { return put(1<<20) == nil })
}

// A write that is too large to replicate gets an error that names its size, the node with the
// lowest limit, both settings and the remedy, through every API.
func TestEntryTooLargeError(t *testing.T) {
	for _, chunking := range []string{transport.ChunkingNone, transport.ChunkingRaft, transport.ChunkingReactive} {
		t.Run(chunking, func(t *testing.T) {
			t.Parallel()
			members := startStableCluster(t, 2, func(o *Options) {
				o.Config.Chunking = chunking
				o.Config.HTTPAddr = "127.0.0.1:0"
				if o.Config.ID == 2 {
					o.Config.MaxMessageSize = 2 << 10
				}
			})
			leader := members[0]
			ctx := testutil.Context(t)
			key := []byte("k")
			value := make([]byte, 3000)
			goClient, err := client.New(client.Config{Endpoints: []string{leader.Addr()}})
			require.NoError(t, err)
			defer goClient.Close() //nolint:errcheck // the test is over

			texts := map[string]string{}
			_, err = leader.kv.Put(ctx, &kvv1.PutRequest{Key: key, Value: value})
			texts["gRPC"] = fmt.Sprint(err)
			_, err = goClient.Put(ctx, key, value)
			texts["Go client"] = fmt.Sprint(err)
			for _, m := range members { // the follower forwards the write
				code, body := curl(ctx, t, m, http.MethodPut, httpapi.KeysPath+"k", string(value))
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

// Values stay intact on all nodes while later puts reuse the buffers in which they arrived, whether
// they were forwarded, packed with others or fragmented.
func TestLargeValuesSurviveBufferReuse(t *testing.T) {
	nodes := startCluster(t, 3, nil)
	ctx := testutil.Context(t)
	sizes := slices.Repeat([]int{20 << 10, 300 << 10, 1100 << 10}, 3)
	request := func(node, i int) *kvv1.PutRequest {
		key := fmt.Appendf(nil, "%d/%02d", node, i)
		return &kvv1.PutRequest{Key: key, Value: bytes.Repeat(key, sizes[i]/len(key))}
	}
	var writers sync.WaitGroup
	for node, m := range nodes {
		writers.Go(func() {
			for i := range sizes {
				_, err := m.kv.Put(ctx, request(node, i))
				assert.NoError(t, err)
			}
		})
	}
	writers.Wait()

	for _, m := range nodes {
		for node := range nodes {
			for i := range sizes {
				want := request(node, i)
				got, err := m.kv.Get(ctx, &kvv1.GetRequest{Key: want.GetKey()})
				require.NoError(t, err)
				require.True(t, bytes.Equal(want.GetValue(), got.GetValue()), "the value of %s changed", want.GetKey())
			}
		}
	}
}

// The append-size that the errors suggest lets chunking=none carry batches of many times the limit,
// whether their commands share entries or each has the framing of its own entry.
func TestFittingAppendSizeAvoidsTheStall(t *testing.T) {
	testutil.SkipIfShort(t)
	const limit = 1 << 10
	for _, packing := range []string{"packed", "entry"} {
		for _, valueSize := range []int{0, limit / 3, limit * 2 / 3} {
			virtualLoad{
				settings: fmt.Sprintf("chunking=none max-message-size=%d append-size=%d packing=%s batching=linger",
					limit, transport.FittingAppendSize(limit), packing),
				flows:    []flow{{op: putOp(valueSize), clients: 128}},
				duration: time.Millisecond,
			}.run(t)
		}
	}
}
