package transport

import (
	"encoding/hex"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/testutil"
	transportv1 "raftlab/proto/raftlab/transport/v1"
)

// reassembleAsRelease040 joins the fragments of one entry under the rules of release 0.4.0. It shares no
// code with the reassembler, so that it stays the same if that changes.
func reassembleAsRelease040(t *testing.T, frames [][]byte) *pb.Message {
	t.Helper()
	m := new(pb.Message)
	var data []byte
	var total uint64
	for i, encoded := range frames {
		f := new(transportv1.Frame)
		require.NoError(t, proto.Unmarshal(encoded, f))
		part := f.GetFragment()
		if i == 0 {
			require.NoError(t, proto.Unmarshal(f.GetHeader(), m))
			total = part.GetTotal()
		}
		require.Empty(t, f.GetEntries())
		require.EqualValues(t, len(data), part.GetOffset())
		require.Equal(t, total, part.GetTotal())
		require.NotEmpty(t, part.GetData())
		data = append(data, part.GetData()...)
	}
	require.Len(t, data, int(total))
	m.Entries = []*pb.Entry{{}}
	require.NoError(t, proto.Unmarshal(data, m.Entries[0]))
	return m
}

func TestRelease040UnderstandsOurFragments(t *testing.T) {
	for size := MinReceiveLimit; size < 2*MinReceiveLimit; size++ { // every size of the first fragment
		m := appendMessage(5, size)
		frames, err := EncodeMessage(ChunkingFragment, m, MinReceiveLimit)
		require.NoError(t, err)
		assert.True(t, proto.Equal(m, reassembleAsRelease040(t, frames)), "size %d", size)
	}
}

// Release 0.4.0 sends the short fragment last.
func TestFragmentsOfRelease040AreUnderstood(t *testing.T) {
	text, err := os.ReadFile("testdata/fragments-0.4.0.hex")
	require.NoError(t, err)
	var frames [][]byte
	for line := range strings.FieldsSeq(string(text)) {
		encoded, err := hex.DecodeString(line)
		require.NoError(t, err)
		frames = append(frames, encoded)
	}

	forEachCodec(t, func(t *testing.T, codec string) {
		r := newReassembler()
		var got *pb.Message
		for _, encoded := range frames {
			f, header, err := decodeWith(codecs[codec], encoded, len(encoded))
			require.NoError(t, err)
			got, err = r.addFragment(&f, header, time.Time{})
			require.NoError(t, err)
		}
		testutil.Equal(t, reassembleAsRelease040(t, frames), got, "the reassembled append")
	})
}

// release040Service acknowledges only the offer and the last chunk of a snapshot.
type release040Service struct{ service }

func (release040Service) Snapshot(stream snapshotStream) error {
	for {
		f, err := stream.Recv()
		if f.GetOffer() != nil || f.GetLast() {
			err = stream.Send(&transportv1.SnapshotAck{Done: f.GetLast()})
		}
		if err != nil || f.GetLast() {
			return err
		}
	}
}

func TestUnarySnapshotDoesNotWaitForRelease040(t *testing.T) {
	b := startServer(t, 2, Config{})
	listener := testutil.Listen(t)
	server := grpc.NewServer(b.transport.ServerOptions()...)
	transportv1.RegisterRaftTransportServer(server, release040Service{service{Transport: b.transport}})
	go server.Serve(listener) //nolint:errcheck // returns when the server stops
	t.Cleanup(server.Stop)
	b.address = listener.Addr().String()

	a := startServer(t, 1, Config{PeerTransport: PeerTransportUnary, ChunkSize: 1 << 10})
	connect(t, a, b)
	a.snapshot = randomBytes(8<<10, 1)
	assert.Zero(t, sendUntilAccepted(t, a, defaultSnapshotMessage), "failed transfers")
}

// Release 0.4.0 fails a transfer unless the second acknowledgment is the final one.
func TestChunksOfRelease040AreNotAcknowledged(t *testing.T) {
	c := newRawClient(t, startServer(t, 2, Config{PeerTransport: PeerTransportUnary}))
	mustHandshake(t, c, 5)
	stream, _, err := offerSnapshot(t, c, 5)
	require.NoError(t, err)
	sendChunk(t, stream, 0, "good ", checksum([]byte("good ")), false)
	sendChunk(t, stream, 5, "things", checksum([]byte("things")), true)
	ack, err := stream.Recv()
	require.NoError(t, err)
	assert.True(t, ack.GetDone())
}
