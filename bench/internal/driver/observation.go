package driver

import labv1 "raftlab/proto/raftlab/lab/v1"

// Observation is a sample of one node's state and metrics, as returned by an [ObserveFunc]. All
// fields are optional. Counters, histograms and CPU time are cumulative since the node
// started; raftbench reports the difference between two samples.
type Observation struct {
	// IsLeader is true if the node believes that it is the leader.
	IsLeader bool
	// Term increases with each election. If several nodes claim leadership, the highest term wins.
	Term uint64
	// Applied is the node's position in the replicated log. raftbench compares it with the leader's
	// during the load, to find out whether a follower has caught up, falls behind or has stalled.
	Applied uint64
	// Keys is the number of keys in the node's store, or 0 if that is unknown. raftbench divides the
	// leader's by the time that a joining node takes to catch up.
	Keys uint64
	// AbandonedSnapshots counts the snapshot transfers that the node has given up, by the ID of their
	// recipient. Only the samples of follower lag have it.
	AbandonedSnapshots map[uint64]uint64

	// Counters are monotonically increasing metrics, by name.
	Counters map[string]uint64
	// Histograms are latency distributions, including the stages of requests.
	Histograms []*labv1.Histogram
	// Usage is the node's CPU time and memory.
	Usage *labv1.UsageResponse

	// Problem describes what is wrong with the node or its links to peers, and is empty if the node
	// is healthy. The report quotes it when a trial fails.
	Problem string
	// Full is true if the node rejects writes because it is out of memory or disk space. Problem
	// then has the details.
	Full bool
}
