// Package transport carries the messages of go.etcd.io/raft between the nodes of a cluster over gRPC.
// It cuts large entries and snapshots into chunks, so gRPC's message-size limit cannot stall
// replication, and it keeps heartbeats from waiting behind them.
//
// # Use
//
// A service needs seven calls:
//
//	New              creates the transport of one raft.Node
//	ServerOptions    returns the options of the gRPC server for the peer port
//	Register         adds the transport to that server
//	SetPeers         names the members, and shuts out those that have left
//	Send             sends the messages of a Ready
//	MaxProposalSize  returns the size above which you must reject a proposal
//	Close            stops the transport
//
// Give the transport your raft.Node, serve it on a port for peers, and name those peers:
//
//	node := raft.StartNode(raftConfig, raftPeers)
//	defer node.Stop()
//
//	t := transport.New(transport.Config{}, transport.NodeHandler{ID: raftConfig.ID, Node: node})
//	server := grpc.NewServer(t.ServerOptions()...)
//	t.Register(server)
//	go server.Serve(listener)
//	defer server.Stop()
//	defer t.Close()
//
//	t.SetPeers([]transport.Peer{{ID: 2, Address: "node2:7000"}, {ID: 3, Address: "node3:7000"}})
//
// Then pass it the messages of each Ready, at the point where Raft's README sends them:
//
//	rd := <-node.Ready()
//	// Store rd.Snapshot, rd.HardState and rd.Entries.
//	t.Send(rd.Messages)
//	// Apply rd.Snapshot and rd.CommittedEntries.
//	node.Advance()
//
// That is all: the transport calls the node's Step, ReportUnreachable and ReportSnapshot. A proposal may
// have up to 256 MiB, also if a follower forwards it. Check [Transport.MaxProposalSize] before you propose,
// because a larger entry would stall replication. A snapshot may have any size, and arrives with its data
// in the follower's Ready. The package's example is a complete program.
//
// Call [Transport.SetPeers] with the members that you know of when the node starts, and again whenever you
// have applied a change of them. A node that you leave out can then write nothing. A node that joins may
// know no members, but must be able to respond to its leader, so set [NodeHandler.Address] on all nodes.
// [Transport.PeerStats] says why a peer is not reached.
//
// After a restart, the transport still accepts proposals only from members, but can't tell a removed node
// from a new leader. Raft's PreVote, CheckQuorum and StepDownOnRemoval keep such a node from disturbing the
// cluster. A leader that never applies its own removal can still write. To shut it out again, name it in one
// call of SetPeers, and leave it out of the next. That takes effect once this node has acknowledged an append.
//
// Connections are plaintext, and anyone can pose as a peer, unless you set [Config.TLS]. Add
// [Config.CanActAs] to tie each certificate to its node, by a DNS name or a SPIFFE ID:
//
//	cfg := transport.Config{
//		TLS: &tls.Config{Certificates: []tls.Certificate{own}, RootCAs: ca},
//		CanActAs: func(c *x509.Certificate, id uint64) bool {
//			return c.VerifyHostname(fmt.Sprintf("node%d.example.org", id)) == nil
//		},
//	}
//
// Delivery is best effort, which is all that Raft requires. Raft is much faster, however, if
// messages are rarely lost or reordered and if heartbeats are never late. The rest of this comment
// explains how the transport achieves that, what else [Config] offers, and which optional features a
// [Handler] can add. You need none of it to use the package.
//
// # Message size limits and chunking
//
// A gRPC server rejects a message that exceeds its receive limit, and fails the whole stream with
// it. Raft knows nothing about that limit. Its MaxSizePerMsg ignores framing overhead and always
// lets one entry through, so a naive transport retries an oversized append forever, and the
// follower never catches up.
//
// Each node therefore announces its limit, [Config.MaxMessageSize], in the handshake. The sender
// encodes a Raft message as one or more frames, where a frame is one gRPC message. The chunking
// strategy decides what happens to an append that does not fit into one frame:
//
//	append     e11: 300 KiB   e12: 300 KiB   e13: 2.5 MiB
//
//	none       [e11 e12 e13]         one frame, which the peer rejects if it exceeds the limit
//	raft       [e11 e12] [e13]       the same, but Raft is configured to build smaller appends
//	reactive   [e11 e12 e13]         one frame, split between entries after a rejection
//	fragment   [e11 e12] [e13 1/3] [e13 2/3] [e13 3/3]
//	paced      the same frames, but the leader has proposed the parts of e13 as three entries
//
// A frame of whole entries is a valid MsgApp in its own right, so the receiver passes it to Raft
// immediately. Only the fragments of a single large entry need reassembly. With the first three
// strategies an entry must fit into one frame, so the transport reports the largest entry that
// every peer accepts to [Handler.SetMaxEntrySize], and the node can reject larger proposals before
// they reach the log. Each strategy is a [ChunkingStrategy] in a file of its own.
//
// # Lanes
//
// Messages that share a TCP connection suffer from head-of-line blocking: a heartbeat behind
// megabytes of entries can arrive after the election timeout. With [LanesSplit], each peer has a
// control lane for votes, heartbeats and responses, and a log lane for appends and forwarded
// proposals. Each lane has its own queue, goroutine and connection, and preserves the order of its
// entries. Snapshots use a third connection.
//
// While [Config.IsLeader] is true, an idle lane for appends sends a few bytes every 150 ms, so that TCP
// keeps its congestion window. They never reach the peer's [Handler.Step].
//
// # Pipelining, flow control and backpressure
//
// With [PeerTransportStream], a lane pipelines its frames on one long-lived stream, and the
// receiver acknowledges them cumulatively. Raft builds an append for each proposal, and a gRPC message
// costs more than a small entry does. So the appends that wait in a lane are merged, up to 128 KiB, and
// the follower responds once for all of them. A lane never waits in order to merge.
//
// With [PeerTransportUnary], a lane waits for the response to each frame of entries, which limits it
// to one such frame per round trip. The appends that are queued meanwhile are merged as far as they fit
// into one frame, and so are the heartbeats. The lane does not wait after a heartbeat, an append without
// entries or a response to either, because these need no order and must not hold up entries.
//
// HTTP/2 flow control bounds the bytes in flight on a stream, so a lane's throughput is at most
// [Config.GRPCWindow] per round trip. When the window is full, the lane's goroutine blocks and its
// queue grows. This backpressure never blocks Raft, because one slow follower must not stall the
// others. Instead, once the queue reaches [Config.MaxQueueBytes], Send drops messages and calls
// [Handler.ReportUnreachable]. Raft then stops pipelining to that peer and probes it until it
// responds.
//
// # Snapshots
//
// With every chunking strategy, the transport reads a snapshot from [Handler.OpenSnapshot] and
// streams it in checksummed chunks to the peer's [Handler.AcceptSnapshot]. Those of [NodeHandler] take
// the data from the MsgSnap and put it back, and your own can use files instead. With
// [Config.SnapshotResumeWindow], an interrupted transfer resumes where it stopped, even from another
// sender. Every transfer ends with a call to [Handler.ReportSnapshot]. With [PeerTransportUnary], the
// sender waits for an acknowledgment of each chunk, whatever the peer's own setting is.
//
// # Connections
//
// Every connection starts with a handshake, the Hello RPC, in which the nodes exchange their
// protocol version, cluster ID, node ID, incarnation and receive limit. The incarnation, which is
// optional, changes when a node loses its data. Such a node may have forgotten its vote, so both sides
// reject the connection. A connection carries the messages of one cluster, and fails if its node joins
// another. A node that is in no cluster yet accepts handshakes from one cluster at a time.
//
// When a connection breaks, the lane drops its queued messages, reports the peer once, and
// reconnects with exponential backoff of up to one second. A connection that dies silently is
// replaced after [Config.DeadConnTimeout]. If it had carried entries, [PeerStats.LinkBroken] stays
// set until a padded handshake shows that large packets arrive too.
//
// With [Config.DetectCrashes], a node whose last stream from a peer has ended dials that peer. If
// the connection is refused, it calls [Handler.SuspectCrash].
//
// # Untrusted input
//
// With either codec, the receiver checks the sender before it keeps any data. An entry or a snapshot
// that arrives in pieces takes at most nine times the bytes that have arrived, whatever size its sender
// declares. The partial entries of all senders together keep at most 1 GiB, beyond which the one that
// has been idle longest is discarded. A node receives one snapshot at a time. Besides that, gRPC buffers
// a flow-control window and a message for each stream.
//
// Malformed messages, which would make Raft panic or corrupt its state, never reach the handler. The
// transport does not know the node's log, so it cannot tell whether a well-formed one is true.
//
// # Guide to the source
//
// A message passes through these stages, each of which depends only on those below it and on the
// shared state in node.go:
//
//	Transport.Send  peers.go             looks up the peer
//	peer            peer.go              chooses the lane
//	sendQueue       queue.go             buffers the message, bounded in bytes and messages
//	  merging       merge.go             joins the appends that wait
//	lane            lane.go              drains the queue, and for each message:
//	  split         split.go             splits it into frames that fit the peer's limit
//	  frameSender   sender*.go           sends them on the stream or in unary RPCs
//	  peerCodec     codec*.go, encode.go encodes them
//	connection      connection.go        dials and performs the handshake
//	------------------------------------ network ------------------------------------
//	peerCodec       codec*.go, decode.go decodes the frame
//	receiveStream   receive.go           checks the sender
//	  admission     admission.go, tls.go rejects nodes that were dropped, and wrong certificates
//	  reassembler   reassemble.go        joins the fragments of an entry
//	  validation    validate.go          rejects messages that Raft cannot handle
//	Handler.Step                         receives the message on the reading goroutine
package transport
