// Package replica replicates the state machine of package kv with go.etcd.io/raft.
//
// [Core] is the replica as a pure state machine. It accepts events ([Core.Step],
// [Core.Tick], [Core.Enqueue], [Core.Read], [Core.Appended], [Core.Applied]), and
// [Core.Advance] returns [Effects] to carry out. [Replica] runs a core with these
// goroutines. Work for the core goes through the inbox (inbox.go).
//
//	raft       loop.go     runs the core, carries out its effects, appends durable
//	                       entries to the Log
//	callers    loop.go     do the same for a lone write, read or message: see Replica.bring
//	apply      loop.go     applies entries to the store, calls the waiters, makes views
//	journal    durable.go  with a Journal: writes queued appends
//	(a while)  durable.go  saves a snapshot to disk from a view
//
// The functions that a write passes have the names of its steps:
//
//	submit   [Replica.Submit] enforces the admission limits, on the caller's goroutine
//	enqueue  [Core.Enqueue] queues what arrived while the raft goroutine was busy
//	propose  Core.propose packs it into entries; [Batching] chooses how many share a proposal
//	append   messages to peers leave, and Replica.append makes the entry durable here. Then
//	         [Core.Appended] tells raft, which counts this node's acknowledgement
//	commit   Core.commit finds the [Waiter] of a committed entry by the entry's index
//	apply    Replica.applyTask applies the entry to the store
//	respond  Replica.respondToWrites passes the results to the waiters
//
// Linearizable reads share ReadIndex rounds, one at a time (read.go). A leader with a
// lease reads without a round; lease.go proves that such reads are linearizable. Other
// goroutines check the lease with a few atomic loads (canServeLeaseRead in replica.go).
//
// Comments refer to the traps of the raft library by number. docs/architecture.md lists
// them.
//
// Three kinds of tests drive a core. Transcripts in testdata compare every message
// (interaction_test.go). Random schedules check invariants (random_test.go).
// replica_test.go runs complete replicas.
package replica
