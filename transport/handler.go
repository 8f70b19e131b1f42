package transport

import (
	"context"
	"io"

	"go.etcd.io/raft/v3/raftpb"
)

// Handler is the node on whose behalf a [Transport] sends and receives. Most services need not
// implement it, but use a [NodeHandler].
//
// Its methods are called concurrently. Only OpenSnapshot and AcceptSnapshot may block for long. While
// Step waits, so do the later messages of its lane.
type Handler interface {
	// Identity describes the node. It is called for every handshake, because a node learns its
	// cluster ID only when it joins.
	Identity() Identity

	// Step receives a complete, validated message that arrived on a connection of the given
	// cluster. The handler takes ownership of m. If the node belongs to a different cluster, Step
	// must return an error, which closes the connection. [Transport.Close] cancels ctx, and then waits
	// for Step to return.
	Step(ctx context.Context, clusterID uint64, m *raftpb.Message) error

	// ReportUnreachable reports that messages to a peer were dropped. It is called once when a
	// connection breaks or a queue overflows, and for every message to an unknown peer.
	ReportUnreachable(id uint64)

	// ReportAppendsLost reports that the connection that carries appends to a peer has failed or could
	// not be opened. Unlike ReportUnreachable, it is called for each such failure, and never for a
	// connection that is only slow. reason describes the error in one line.
	ReportAppendsLost(id uint64, reason string)

	// SuspectCrash reports that all streams from a peer have ended and that the peer refuses a new
	// connection, as happens when its process exits. That is no proof, because a proxy or a firewall
	// can do the same. A later message from the peer supersedes the report.
	SuspectCrash(id uint64)

	// ReportSnapshot reports the outcome of every MsgSnap that was passed to [Transport.Send]. Raft
	// sends nothing else to the follower until it has this report (pitfall "An unreported snapshot
	// stalls its follower").
	ReportSnapshot(id uint64, ok bool)

	// OpenSnapshot returns the data of the snapshot that an outgoing MsgSnap describes. The
	// transport calls WriteTo at most once, and WriteTo must return when a write fails. To make
	// transfers resumable, all nodes must produce the same bytes for the same index and term.
	//
	// resumes reports whether the peer has the first part of the data, which the transport then skips.
	// To send a newer snapshot instead, return [ErrSnapshotReleased].
	OpenSnapshot(m *raftpb.Message, resumes bool) (io.WriterTo, error)

	// AcceptSnapshot returns a writer for the snapshot that an incoming MsgSnap describes, which
	// arrives without its Data. Like Step, it must return an error if the node belongs to a different
	// cluster.
	AcceptSnapshot(clusterID uint64, m *raftpb.Message) (SnapshotWriter, error)

	// SetMaxEntrySize receives the size, in bytes, of the largest encoded Raft entry that this node
	// and all its peers accept. It is called from [New] and whenever the size changes. Most services
	// ask [Transport.MaxProposalSize] instead.
	SetMaxEntrySize(bytes uint64)

	// ReportRejected reports that the cluster permanently rejects this node, because the node has
	// lost its data since it became a member. The node must stop.
	ReportRejected(err error)
}

// SnapshotWriter receives the bytes of one snapshot in order. It is used by one goroutine at a
// time. If the connection breaks, the transport keeps the writer for the next transfer with the
// same index and term. The transport eventually calls either Commit or Abort.
type SnapshotWriter interface {
	io.Writer

	// Needed reports whether the snapshot is still newer than the node's state. If it is not, the
	// transport ends the transfer early.
	Needed() bool

	// Commit verifies the snapshot and passes m to Raft, where m is the MsgSnap of the transfer
	// that completed the snapshot. The writer is not used again, even if Commit fails.
	Commit(m *raftpb.Message) error

	// Abort discards the partial snapshot.
	Abort()
}

// Identity is how a node describes itself in the handshake.
type Identity struct {
	// ClusterID is zero until the node belongs to a cluster.
	ClusterID uint64
	// NodeID is the node's Raft ID. It must never change.
	NodeID uint64
	// Incarnation is a random number that lasts as long as the node's data, or zero.
	Incarnation uint64
	// PeerAddress is the advertised address of the node's peer port.
	PeerAddress string
}

// Peer describes another node. Only ID and Address are required.
type Peer struct {
	// ClusterID identifies the only cluster whose messages the connections to the peer carry. Zero
	// stands for this node's own.
	ClusterID uint64
	// ID is the peer's Raft ID.
	ID uint64
	// Incarnation is the peer's incarnation according to the membership. A node that presents a
	// different one is rejected. Zero disables the check.
	Incarnation uint64
	// Address is the host:port of the peer port.
	Address string
}
