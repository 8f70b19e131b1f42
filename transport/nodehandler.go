package transport

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// Node is the part of a [raft.Node] that a [NodeHandler] calls. A service that drives a
// [raft.RawNode] implements it by passing each call on to its loop. The methods are called
// concurrently, and the two reports also from within [Transport.Send], so they must not wait for the
// goroutine that calls Send.
type Node interface {
	// Step receives a message from a peer, and owns it. An error closes that peer's stream, whose
	// messages in flight are then lost. The peer reconnects. Step must return once ctx is done, which
	// [Transport.Close] brings about.
	Step(ctx context.Context, m *raftpb.Message) error
	// ReportUnreachable reports that messages to a peer were dropped.
	ReportUnreachable(id uint64)
	// ReportSnapshot reports the outcome of each MsgSnap.
	ReportSnapshot(id uint64, status raft.SnapshotStatus)
}

// NodeHandler is the [Handler] for a [raft.Node]. It sends the data of a MsgSnap in chunks, and
// passes the complete message to the peer's node. It ignores all reports that a raft.Node has no
// method for.
//
// For an optional feature, embed it in a type of your own, and replace the methods of that feature:
//
//	Identity, ReportRejected      incarnations, which keep out a node that has lost its data
//	OpenSnapshot, AcceptSnapshot  snapshots that are streamed instead of held in memory
//	SuspectCrash                  crash detection; see Config.DetectCrashes
//	SetMaxEntrySize               notice of each change in the size of the largest entry
type NodeHandler struct {
	// ID is the node's Raft ID. It is required.
	ID uint64
	// Node is the node. It is required.
	Node Node
	// Address is the host:port at which peers reach this node. If it is set, a peer can respond to
	// this node before its [Transport.SetPeers] has named it, as a node that joins a cluster must.
	Address string
	// ClusterID keeps out the nodes of other clusters, which have another one. Zero stands for 1.
	ClusterID uint64
}

var _ Handler = NodeHandler{}

// maxProposalWait bounds the time for which a forwarded proposal holds up the messages behind it. A
// raft.Node accepts none while it knows no leader, and never again once it has been removed.
const maxProposalWait = time.Second

// Identity implements [Handler], without an incarnation.
func (h NodeHandler) Identity() Identity {
	return Identity{ClusterID: cmp.Or(h.ClusterID, 1), NodeID: h.ID, PeerAddress: h.Address}
}

// Step implements [Handler]. It drops a forwarded proposal that the node does not accept within a
// second, and those that have been sent behind it.
func (h NodeHandler) Step(ctx context.Context, _ uint64, m *raftpb.Message) error {
	if m.GetType() != raftpb.MsgProp {
		return h.Node.Step(ctx, m)
	}
	ctx, cancel := context.WithTimeout(ctx, maxProposalWait)
	defer cancel()
	if err := h.Node.Step(ctx, m); err != nil {
		return fmt.Errorf("node %d has not accepted a forwarded proposal: %w", h.ID, err)
	}
	return nil
}

// ReportUnreachable implements [Handler].
func (h NodeHandler) ReportUnreachable(id uint64) { h.Node.ReportUnreachable(id) }

// ReportSnapshot implements [Handler].
func (h NodeHandler) ReportSnapshot(id uint64, ok bool) {
	if ok {
		h.Node.ReportSnapshot(id, raft.SnapshotFinish)
	} else {
		h.Node.ReportSnapshot(id, raft.SnapshotFailure)
	}
}

// OpenSnapshot implements [Handler]. It returns the data in m.
func (NodeHandler) OpenSnapshot(m *raftpb.Message, _ bool) (io.WriterTo, error) {
	return bytes.NewReader(m.GetSnapshot().GetData()), nil
}

// AcceptSnapshot implements [Handler]. It collects the data in memory, however large it is. That takes an eighth
// more than its size, or twice its size if the sender's OpenSnapshot streams it.
func (h NodeHandler) AcceptSnapshot(uint64, *raftpb.Message) (SnapshotWriter, error) {
	return &snapshotBuffer{node: h.Node, ctx: context.Background()}, nil
}

// ReportAppendsLost implements [Handler], and does nothing.
func (NodeHandler) ReportAppendsLost(uint64, string) {}

// SuspectCrash implements [Handler], and does nothing.
func (NodeHandler) SuspectCrash(uint64) {}

// SetMaxEntrySize implements [Handler], and does nothing.
func (NodeHandler) SetMaxEntrySize(uint64) {}

// ReportRejected implements [Handler], and does nothing.
func (NodeHandler) ReportRejected(error) {}

// snapshotBuffer is a SnapshotWriter that puts the data back into its MsgSnap.
type snapshotBuffer struct {
	node Node
	ctx  context.Context // the transport's, which sets it along with the size of data
	data assembly
}

func (b *snapshotBuffer) Write(p []byte) (int, error) {
	b.data.write(p)
	return len(p), nil
}

// Needed leaves it to Raft to ignore an obsolete snapshot.
func (*snapshotBuffer) Needed() bool { return true }

func (b *snapshotBuffer) Commit(m *raftpb.Message) error {
	m.Snapshot.Data = b.data.bytes()
	return b.node.Step(b.ctx, m)
}

func (*snapshotBuffer) Abort() {}
