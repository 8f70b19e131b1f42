// Package replica replicates the state machine of package kv with go.etcd.io/raft.
//
// Create a [Replica] with [New] and start it with [Replica.Start]. Pass it client writes with
// [Replica.Submit], reads with [Replica.Read] and messages from peers with [Replica.Step].
//
// # Design
//
// The logic lives in core, a pure state machine. It accepts events (Step, Tick, Enqueue, Read,
// Appended, Applied), and its Advance method returns the effects to execute. Replica feeds the
// core through a work queue and executes its effects on these goroutines:
//
//	Raft      loop.go   runs the core, executes its effects, and adds durable entries to the Log
//	callers   loop.go   do the same inline for an uncontended write, read or message; this is the
//	                    fast path, see Replica.runOrEnqueue
//	apply     apply.go  applies entries to the store, notifies waiters, and takes views of the store
//	WAL       wal.go    writes all queued appends together (group commit); only with a WAL
//
// Another goroutine is started on demand to save a view of the store to disk (snapshot_save.go).
//
// By default the core goes on while the WAL is busy. A [LoopPolicy] can make it wait, as other Raft
// implementations do, or let a leader apply entries before its own WAL has them (earlyapply.go).
//
// # Writes
//
// A write passes through these steps:
//
//	submit   [Replica.Submit] enforces the admission limits on the caller's goroutine.
//	enqueue  core.Enqueue queues the writes that arrived while the Raft goroutine was busy.
//	propose  core.propose packs them into entries. [Batching] decides how many share a proposal.
//	append   The entry is sent to the peers while Replica.startAppend makes it durable locally.
//	         core.Appended then tells Raft, which counts this node's acknowledgment.
//	commit   core.handleCommitted finds the waiters of a committed entry by the entry's index.
//	apply    Replica.applyEntries applies the entry to the store.
//	respond  Replica.respondToWrites passes the result to each [Waiter].
//
// A write above Config.ChunkSize is proposed as several entries (paced.go), only as fast as they
// commit (window.go), so that small writes can pass it.
//
// # Reads
//
// Linearizable reads are batched into ReadIndex rounds, which are pipelined (read.go). A leader
// that holds a lease serves reads without a round; lease.go explains why such reads are
// linearizable. On the fast path, a lease read only costs a few atomic loads (see
// Replica.canServeLeaseRead).
//
// # Failover
//
// Followers elect a new leader after an election timeout, or at once if [Replica.SuspectCrash] has
// reported the old one (failover.go).
//
// # Pitfalls
//
// Comments cite the pitfalls of the raft package by their titles. They are listed in
// docs/pitfalls.md.
//
// # Tests
//
// Three kinds of tests exercise the core. The transcripts in testdata compare every message
// (interaction_test.go), randomized schedules check invariants (random_test.go), and
// replica_test.go runs complete replicas.
package replica
