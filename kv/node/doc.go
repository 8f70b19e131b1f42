// Package node runs one node of a raftkv cluster: its listeners, gRPC services, Raft replica and
// peer transport.
//
//	config := node.DefaultConfig()
//	config.ID = 1
//	n, err := node.New(node.Options{Config: config})
//	if err != nil {
//		return err
//	}
//	defer n.Stop(ctx)
//	if err := n.Start(); err != nil {
//		return err
//	}
//
// [New] validates the [Config], binds the ports and, with storage=wal, recovers the store and the
// Raft log from the data directory. [Node.Stop] transfers leadership and drains the requests in
// flight, so that no acknowledgment is lost.
//
// # Ports
//
// A node listens on up to four ports:
//
//	client   the KV and Cluster services, gRPC health checking and reflection
//	peer     the RaftTransport service of package transport
//	HTTP     the unary methods of the client port as JSON (optional)
//	debug    pprof, Prometheus metrics and the Lab service (optional)
//
// # Request path
//
// An operation arrives as a unary RPC through grpc-go (kv.go), as a unary RPC on the fast path,
// which needs no goroutine per call (fastpath.go), or in a message on a stream (stream.go). In each
// case it is validated (validate.go) and becomes a job (job.go), which completes when the replica
// has applied or rejected it. A follower forwards writes to the leader (forward.go, relay.go).
// Errors become gRPC statuses that also report whether the write may have been applied (errors.go).
//
// # Resource limits
//
// A node has one limit for the memory of all requests and responses in flight (inflight.go). It
// rejects writes before it runs out of memory or disk space (process.go, diskspace.go).
//
// # Profiling
//
// All goroutines of a node carry the pprof label "node", so a CPU profile can distinguish several
// nodes in one process.
package node
