// Package recording describes what a cluster and its clients did during a short stretch of one trial, message
// by message. It stores such a recording in the Trace Event Format, which https://ui.perfetto.dev opens.
//
// A recording holds no keys and no values. All its times are offsets from the start of the trial's window.
package recording

import (
	"time"

	"raftlab/bench/internal/results/eventscript"
)

// Recording is one stretch of a trial. Each of its lists is sorted by the time at which the items begin.
type Recording struct {
	// Start and End bound the stretch. Everything that both began and ended in it is listed, except for what
	// the nodes in Lost did. An item that crosses a bound may be listed too.
	Start, End time.Duration
	// Nodes holds the IDs of all nodes, in ascending order.
	Nodes []uint64
	// Lost lists the nodes whose own part is missing or incomplete, as after their process was killed.
	Lost []uint64
	// Simulated reports that the times are virtual.
	Simulated bool

	Messages []Message
	Writes   []Write
	Roles    []Role
	Faults   []Fault
	Requests []Request
}

// Message is one gRPC message between two nodes.
type Message struct {
	From uint64 `json:"from"`
	To   uint64 `json:"to"`
	// Sent is when the sender passed the message to gRPC, and Received when the receiver got it from gRPC.
	// They are equal if only one of them is known.
	Sent, Received time.Duration `json:"-"`
	// Seen says which of these times are known.
	Seen Seen `json:"seen,omitempty"`
	// Type is the name of a Raft message, such as "MsgApp", or else TypeResponse or TypeUnknown.
	Type string `json:"type"`
	// RespondsTo is the Type of the request, if this is the response of a unary RPC and the request was recorded.
	RespondsTo string `json:"responds_to,omitempty"`
	// Bytes is the encoded size.
	Bytes int `json:"bytes"`
	// Entries is the number of log entries.
	Entries int `json:"entries,omitempty"`
	// Indexes are those of the entries. Each fragment of an entry has the index of that entry.
	Indexes IndexRange `json:"indexes,omitzero"`
	// Acknowledged is the index up to which a MsgAppResp acknowledges the log. It is 0 for any other message.
	Acknowledged uint64 `json:"acknowledged,omitempty"`
	// Writes is the number of the clients' writes in them. One that is split counts with its last chunk.
	Writes int `json:"writes,omitempty"`
	// Chunk counts from 1 to Chunks. Both are 0 if nothing was split, and Chunks also if it is unknown.
	Chunk  int `json:"chunk,omitempty"`
	Chunks int `json:"chunks,omitempty"`
	// Paced reports that the chunks are those of a write with chunking=paced, rather than those of an append.
	Paced bool `json:"paced,omitempty"`
	// Rejected reports that the message rejects an append or a vote.
	Rejected bool `json:"rejected,omitempty"`
	// Dropped reports that the message was never passed to gRPC, because of an injected fault or of ExceededLimit.
	Dropped bool `json:"dropped,omitempty"`
	// ExceededLimit is the size limit in bytes that the message exceeded, or 0. Unless the message was Dropped,
	// the receiver's gRPC rejected it.
	ExceededLimit int `json:"exceeded_limit,omitempty"`
}

// IndexRange is a range of indexes of the Raft log, including both ends. The zero value is empty.
type IndexRange struct {
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
}

// Overlaps reports whether two ranges have an index in common.
func (r IndexRange) Overlaps(other IndexRange) bool {
	return max(r.First, other.First, 1) <= min(r.Last, other.Last)
}

// Contains reports whether an index is in the range.
func (r IndexRange) Contains(index uint64) bool { return r.Overlaps(IndexRange{index, index}) }

// Some values of [Message.Type].
const (
	TypeAppend            = "MsgApp"
	TypeAppendResponse    = "MsgAppResp"
	TypeHeartbeat         = "MsgHeartbeat"
	TypeHeartbeatResponse = "MsgHeartbeatResp"
	TypeReadIndex         = "MsgReadIndex"
	TypeReadIndexResponse = "MsgReadIndexResp"
	TypeSnapshot          = "MsgSnap"
	// TypeResponse is the response of a unary RPC, or an acknowledgment within the transfer of a snapshot.
	TypeResponse = "response"
	// TypeUnknown is the type of a message that is [OnlyReceived], because only the sender describes it.
	TypeUnknown = "unknown"
)

// Seen says which ends of a message were recorded.
type Seen string

// The values of [Seen].
const (
	BothEnds Seen = ""
	// OnlySent means that the message was dropped or still in flight, or that the receiver's part is lost.
	OnlySent Seen = "only sent"
	// OnlyReceived means that the message was sent before the stretch, or that the sender's part is lost.
	OnlyReceived Seen = "only received"
)

// Write is one write to the WAL of a node, including its fsync.
type Write struct {
	Node       uint64        `json:"node"`
	Start, End time.Duration `json:"-"`
	Bytes      int           `json:"bytes"`
	Entries    int           `json:"entries,omitempty"`
	Indexes    IndexRange    `json:"indexes,omitzero"`
	// Writes is the number of the clients' writes in the entries.
	Writes int `json:"writes,omitempty"`
	// Synced is false for a write without an fsync.
	Synced bool `json:"synced,omitempty"`
	// Unfinished reports that the write failed or never ended. End is then that of the stretch.
	Unfinished bool `json:"unfinished,omitempty"`
}

// Role says that a node has a role from a time on. The first one of a node is the role that it already had.
type Role struct {
	Node uint64        `json:"node"`
	At   time.Duration `json:"-"`
	// Name is "leader", "follower", "pre-candidate" or "candidate".
	Name string `json:"name"`
	Term uint64 `json:"term"`
}

// Fault is an event that the lab has injected, or a consequence of one, such as the end of a partition.
type Fault struct {
	// Node is 0 if the event applies to no single node.
	Node uint64        `json:"node"`
	At   time.Duration `json:"-"`
	// Action is a verb of the events setting, such as "kill". It is empty for a consequence.
	Action      eventscript.Action `json:"action,omitempty"`
	Description string             `json:"description"`
	// Peer is the node from which a partial partition has separated Node, and otherwise 0.
	Peer uint64 `json:"peer,omitempty"`
}

// Request is one operation as its client saw it, including any retries.
type Request struct {
	// Client counts from 0. The requests of one client do not overlap.
	Client int `json:"client"`
	// Start is when the client sent the request, which in an open loop may be later than it was due.
	Start, End time.Duration `json:"-"`
	// Class is put, get, scan, insert or rmw or, with large values, small-put, large-put and so on.
	Class string `json:"class"`
	// Bytes is the size of the values that were written or read.
	Bytes int `json:"bytes"`
	// Index is that of the log entry of a write, from the applied_index of its response. With chunking=paced, that
	// entry is its last chunk. It is 0 for a read, and for a write that failed.
	Index uint64 `json:"index,omitempty"`
	// Error is the name of a gRPC status code, or empty if the request succeeded.
	Error string `json:"error,omitempty"`
}
