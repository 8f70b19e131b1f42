package node

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/reflect/protoreflect"

	"raftlab/internal/testutil"
	"raftlab/kv"
	"raftlab/kv/internal/storage"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	transportv1 "raftlab/proto/raftlab/transport/v1"
	"raftlab/transport"
)

// The messages that nodes exchange and the entries that they replicate must not change without a
// new protocol version. Otherwise nodes of two builds could form a cluster, and an entry from one
// would crash the other at every start. The exception is a field that older builds can safely ignore,
// which is added to the file by hand. TestFramesOfThisProtocolVersion in package transport has the frames.
func TestProtocol(t *testing.T) {
	const file = "testdata/protocol.txt"
	var now strings.Builder
	fmt.Fprintf(&now, "protocol %d\n", transport.ProtocolVersion)
	for _, m := range []protoreflect.ProtoMessage{
		new(raftpb.Message), new(raftpb.ConfChangeV2), new(kvv1.MembershipChange), new(kvv1.Entry), new(kvv1.SnapshotRecord),
		new(transportv1.HelloRequest), new(transportv1.HelloResponse), new(transportv1.Frame), new(transportv1.Control),
		new(transportv1.SnapshotFrame), new(transportv1.SnapshotAck),
	} {
		describeFields(&now, m.ProtoReflect().Descriptor())
	}

	// Encode one command of each kind, and the resulting state.
	key := []byte("key")
	value := []byte("value")
	store := kv.NewStore()
	var index uint64
	for _, c := range []kv.Command{
		{Kind: kv.KindOpenSession, SessionTTL: 1e9},
		{Kind: kv.KindPut, Key: key, Value: value, SessionID: 1, SessionSequence: 1},
		{
			Kind:                kv.KindCompareAndSwap,
			Key:                 key,
			Value:               []byte("new"),
			Expect:              value,
			SessionID:           1,
			SessionSequence:     2,
			SessionAcknowledged: 1,
		},
		{
			Kind:         kv.KindCompareAndSwap,
			Key:          []byte("absent"),
			ExpectAbsent: true,
			Value:        make([]byte, transport.MinReceiveLimit),
		},
		{Kind: kv.KindBatch, Steps: []kv.Command{{Kind: kv.KindPut, Key: value, Value: value}, {Kind: kv.KindGet, Key: key}}},
		{Kind: kv.KindDelete, Key: []byte("absent")},
		{Kind: kv.KindOpenSession, SessionTTL: 2e9},
		{Kind: kv.KindRenewSession, SessionID: 1, SessionAcknowledged: 2},
		{Kind: kv.KindCloseSession, SessionID: 2},
	} {
		data := kv.AppendCommand(kv.AppendHeader(nil, 5), &c)
		index++
		fmt.Fprintf(&now, "entry %x\n", data)
		_, err := store.Apply(index, 1, data, nil)
		require.NoError(t, err)
	}
	var snapshot bytes.Buffer
	require.NoError(t, kv.WriteSnapshot(&snapshot, store.View()))
	fmt.Fprintf(&now, "snapshot %x\n", snapshot.Bytes())

	chunk := kv.AppendChunkEntry(nil, 5, kv.Chunk{ID: 1, Size: 100, Data: value})
	_, err := store.Apply(index+1, 1, chunk, nil)
	require.NoError(t, err)
	snapshot.Reset()
	require.NoError(t, kv.WriteSnapshot(&snapshot, store.View()))
	fmt.Fprintf(&now, "chunk %x\nsnapshot with a chunk %x\n", chunk, snapshot.Bytes())

	require.EqualValues(t, transport.ProtocolVersion, storage.FormatVersion,
		"data directories contain entries, so storage.Format must be transport.Protocol")
	old, err := os.ReadFile(file)
	require.NoError(t, err)
	number, _, _ := strings.Cut(now.String(), "\n")
	if strings.HasPrefix(string(old), number+"\n") {
		require.Equal(t, string(old), now.String(),
			"the protocol has changed: add 1 to transport.Protocol and storage.Format")
		return
	}
	require.NoError(t, os.WriteFile(file, []byte(now.String()), 0o600))
	t.Fatalf("%s now has the bytes of %s: commit it", file, number)
}

// legacyNode is a node from a build that predates the protocol version in DescribeResponse.
type legacyNode struct {
	clusterv1.UnimplementedClusterServer

	cluster uint64
}

func (b legacyNode) Describe(context.Context, *clusterv1.DescribeRequest) (*clusterv1.DescribeResponse, error) {
	return &clusterv1.DescribeResponse{Node: &kvv1.Member{Id: 9}, ClusterId: b.cluster}, nil
}

// A cluster never admits a node with another protocol version, because it could replace a working
// member. The error says how to proceed.
func TestProtocolMismatch(t *testing.T) {
	const rejection = "node 9 runs an incompatible build: its protocol version is 0, not 3. To move a cluster"
	serve := func(cluster uint64) string {
		l := testutil.Listen(t)
		s := grpc.NewServer()
		clusterv1.RegisterClusterServer(s, legacyNode{cluster: cluster})
		go func() { _ = s.Serve(l) }()
		t.Cleanup(s.Stop)
		return l.Addr().String()
	}
	ctx := testutil.Context(t)
	single := serve(0)
	cluster := serve(7)
	_, err := startCluster(t, 1, nil)[0].cluster.AddLearner(ctx, &clusterv1.AddLearnerRequest{Id: 9, Address: single})
	require.ErrorContains(t, err, rejection)
	joiner := startNode(t, 1, func(o *Options) { o.Config.Join = single })
	require.ErrorContains(t, joiner.keeper.join(t.Context()), rejection)
	cfg := testConfig(1)
	cfg.Join = cluster
	fresh, err := New(Options{Config: cfg})
	require.NoError(t, err)
	require.NoError(t, fresh.Start())
	<-fresh.Done()
	require.ErrorContains(t, fresh.Err(), rejection)
}

// describeFields writes the number and type of each field of a message, and recursively of the
// messages that it contains.
func describeFields(to *strings.Builder, m protoreflect.MessageDescriptor) {
	if strings.Contains(to.String(), "\n"+string(m.FullName())+":") {
		return
	}
	fmt.Fprintf(to, "%s:", m.FullName())
	var within []protoreflect.MessageDescriptor
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		fmt.Fprintf(to, " %d %v %v", f.Number(), f.Cardinality(), f.Kind())
		if f.Message() != nil {
			within = append(within, f.Message())
		}
	}
	to.WriteByte('\n')
	for _, m := range within {
		describeFields(to, m)
	}
}
