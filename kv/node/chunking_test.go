package node

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"raftlab/internal/testutil"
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

// A node with a lower limit joins when the log has a larger entry. It is reported as unable to follow, the voters
// continue, and entries above its limit are refused until it is removed.
func TestLateJoinerWithLowerLimit(t *testing.T) {
	limit := setting.Size(4 << 20)
	set := func(o *Options) { o.Config.Chunking, o.Config.MaxMessageSize = transport.ChunkingRaft, limit }
	leader, ctx := startCluster(t, 2, set)[0], testutil.Context(t)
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
		return strings.Contains(leader.peer(t, 3).GetProblem(), "message too large: 1048")
	})
	assert.Empty(t, leader.peer(t, 2).GetProblem(), "of the voter")
	require.NoError(t, put(100))
	requireStatus(t, put(1<<20), codes.InvalidArgument, notApplied, "exceeds the limit of")
	_, err = leader.cluster.RemoveNode(ctx, &clusterv1.RemoveNodeRequest{Id: 3})
	require.NoError(t, err)
	testutil.Eventually(t, "larger entries are taken again", func() bool { return put(1<<20) == nil })
}
