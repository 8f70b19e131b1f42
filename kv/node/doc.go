// Package node runs one node of a raftlab cluster: its ports, their services, the replica
// and the transport.
//
//	n, err := node.New(node.Options{Config: config})
//	err = n.Start()
//	err = n.Stop(ctx)
//
// Config (config.go) holds the settings, which settings.txt explains. New and
// Start (node.go) assemble the parts. Stop (stop.go) stops them without losing an
// acknowledgement. With storage wal, durable.go first restores the store and the log.
//
//	client port (server.go)   KV       kv.go, session.go: one operation per RPC
//	                                   stream.go: many operations per message
//	                                   scan.go: pages of a consistent snapshot
//	                                   codec.go: decodes Put and Stream by hand
//	                                   hot.go: one operation without a goroutine; see package h2
//	                          Cluster  cluster.go: membership; status.go
//	                          health, reflection
//	HTTP port (http.go)       the same services as JSON
//	peer port                 RaftTransport from package transport; peers.go connects
//	                          it to the replica
//	debug port (debug.go)     pprof; metrics.go: Prometheus
//	                          Lab      faults.go: links; stages.go: latency by stage
//
// On a follower, forward.go sends writes to the leader; relay.go does so for streams.
//
// receive.go lets in large requests as there is memory for them. memory.go and space.go refuse writes
// before memory or the disk is full. member.go and join.go correct the membership.
//
// Each operation is validated (validate.go) and becomes a job (job.go), wherever it came in.
// The node answers it when the replica has applied or refused it. errors.go converts errors
// to gRPC statuses, which also say whether the write may have been applied.
//
// All goroutines of a node have the pprof label "node", to separate nodes of one process in
// a CPU profile.
package node
