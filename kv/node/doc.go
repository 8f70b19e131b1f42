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
// # Structure
//
// This package holds a node's settings (config.go), creates and connects its components (setup.go),
// starts and stops them (node.go, stop.go), and administers the cluster (cluster.go, membership.go,
// join.go, splitguard.go). The requests of clients are served by packages under kv/internal:
// kvservice implements the KV service, and forward passes writes from a follower to the leader.
//
// # Resource limits
//
// A node has one limit for the memory of all requests and responses in flight (memory.go). It
// rejects writes before it runs out of memory or disk space (process.go, capacity*.go).
//
// # Profiling
//
// All goroutines of a node carry the pprof label "node", so a CPU profile can distinguish several
// nodes in one process.
package node
