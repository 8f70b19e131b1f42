// Package transport carries raft messages between the nodes of a cluster over gRPC. It
// depends on raftpb only and knows nothing of keys and values.
//
// # The path of a message
//
//	Send            peers.go            finds the peer by To; never blocks
//	peer            peer.go             chooses the lane; loses the message, if a fault says so
//	queue           queue.go            one per lane, bounded in bytes and messages
//	lane            lane.go             takes all queued messages, and for each:
//	  Split         split.go            splits the message into frames within the peer's limit
//	  carrier       carrier.go          sends them on a long-lived stream, or in one RPC each
//	  direct        direct.go           or sends small ones at once, without a lane's goroutine and grpc-go's
//	  encode        encode.go           encodes them, called by gRPC (grpccodec.go)
//	connection      connection.go       begins with Hello, and reconnects
//	  link          link.go             delays bytes to simulate a slower network, if set
//	                --- the network ---
//	decode          decode.go           decodes them
//	receive         receive.go          checks the sender
//	  laneOrder     order.go            keeps frames on the stream from overtaking those of the fast path
//	  Reassembler   reassemble.go       joins the fragments of an entry
//	  Validate      validate.go         refuses messages that raft can't handle
//	Handler.Step                        receives the message, on the stream's goroutine
//
// Each part knows only those below it, and the two nodes (remote.go).
//
// A MsgSnap becomes a stream of chunks, from Handler.OpenSnapshot (snapshotsend.go) to
// Handler.AcceptSnapshot (snapshotreceive.go). It always ends in Handler.ReportSnapshot.
//
// # Connections
//
// Each lane has its own connection, and so do snapshots. Every connection begins with Hello
// (hello.go), which names the caller, the incarnation it expects to reach and the caller's
// receive limit. A connection carries the messages of one cluster, and ends when its node joins another.
// When a connection breaks, the lane drops its messages and reports the peer
// once. It reconnects with a back-off of up to a second. A connection that dies silently is
// closed after a few seconds (liveness.go).
//
// A node that returns with a new incarnation has lost its memory, and may have forgotten its
// vote. So each side refuses the other.
//
// # Untrusted input
//
// The transport checks the sender and every declared size before it allocates memory in
// proportion to a frame. Memory for fragments and snapshots is bounded per sender and in
// total.
package transport
