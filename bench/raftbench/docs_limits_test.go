package raftbench

import (
	"context"
	"io"
	"log"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/emptypb"

	"raftlab/internal/simnet"
	"raftlab/internal/testutil"
	"raftlab/transport"
)

func TestDocumentedLimitsAreTheTestedOnes(t *testing.T) {
	source := readDocument(t, "bench/raftbench/docs_limits_example_test.go")
	_, example, _ := strings.Cut(source, "docs/tuning.md.\n\n")
	_, section, _ := strings.Cut(readDocument(t, "docs/tuning.md"), "### Safe limits in Go\n")
	section, _, _ = strings.Cut(section, "\n### ")
	blocks := findAll(regexp.MustCompile("(?s)```go\n(.*?)```"), section)
	assert.Equal(t, []string{example}, blocks)
	assert.Equal(t, transport.FittingAppendSize(maxMessageSize), maxAppendSize, "what raftkv derives and suggests")
}

// With the documented limits, grpc-go accepts every append to a follower that has a backlog. The
// backlog has both worst cases: more than a message of tiny entries, whose framing weighs the most,
// and the largest command.
func TestDocumentedLimitsAreSafe(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	const minEntrySize = 10 // a command of one byte with its term, index and framing

	storage := raft.NewMemoryStorage()
	require.NoError(t, storage.ApplySnapshot(&pb.Snapshot{Metadata: &pb.SnapshotMetadata{
		Index: new(uint64(1)), Term: new(uint64(1)), ConfState: &pb.ConfState{Voters: []uint64{1, 2}},
	}}))
	leader, err := newRaftNode(raft.Config{
		ID: 1, ElectionTick: 10, HeartbeatTick: 1, Storage: storage, MaxInflightMsgs: 256,
		Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	})
	require.NoError(t, err)

	follower := dialPeerServer(t)
	var deliveredIndex uint64
	sendMessages := func() {
		for leader.HasReady() {
			ready := leader.Ready()
			require.NoError(t, storage.Append(ready.Entries))
			for _, m := range ready.Messages {
				require.NoError(t, follower.Invoke(t.Context(), "/Raft/Step", m, new(emptypb.Empty)))
				deliveredIndex = max(deliveredIndex, m.GetIndex()+uint64(len(m.Entries)))
			}
			leader.Advance(ready)
		}
	}
	respond := func(msgType pb.MessageType) {
		require.NoError(t, leader.Step(&pb.Message{
			Type: msgType.Enum(), From: new(uint64(2)), To: new(uint64(1)),
			Term: new(leader.Status().GetTerm()), Index: new(deliveredIndex),
		}))
		sendMessages()
	}
	require.NoError(t, leader.Campaign())
	sendMessages()
	respond(pb.MsgVoteResp)

	// The leader holds these entries back until the follower has acknowledged its first one.
	for range maxMessageSize / minEntrySize {
		if err := propose(leader, []byte{0}); err != nil {
			t.Fatal(err)
		}
	}
	require.NoError(t, propose(leader, make([]byte, maxCommandSize)))
	require.Error(t, propose(leader, make([]byte, maxCommandSize+1)))
	respond(pb.MsgAppResp)

	lastIndex, err := storage.LastIndex()
	require.NoError(t, err)
	assert.Equal(t, lastIndex, deliveredIndex)
}

// dialPeerServer connects to the server of the example, whose method Raft/Step discards its request.
func dialPeerServer(t *testing.T) *grpc.ClientConn {
	server := newPeerServer()
	server.RegisterService(&grpc.ServiceDesc{ServiceName: "Raft", Methods: []grpc.MethodDesc{{
		MethodName: "Step",
		Handler: func(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
			return new(emptypb.Empty), decode(new(emptypb.Empty))
		},
	}}}, nil)
	network := simnet.New(1)
	go server.Serve(network.Listen("follower:1")) //nolint:errcheck // a failure shows in the calls
	t.Cleanup(server.Stop)

	conn, err := grpc.NewClient("passthrough:///follower:1",
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(network.Dialer("leader")))
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, conn.Close()) })
	return conn
}
