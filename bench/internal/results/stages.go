package results

// Stages summarizes the histograms that the nodes recorded during a measurement window.
//
// The name of each histogram ends with its unit. Percentiles are the upper bounds of buckets, and
// overestimate by at most 1/15. Means are exact, or accurate to within 1/32 if samples were
// discarded.
type Stages struct {
	// InvalidReason says why the other fields are empty: the leader changed, or there was none.
	InvalidReason string `json:"invalid_reason,omitempty"`
	// Leader is the ID of the node that was the leader throughout the window.
	Leader uint64 `json:"leader,omitempty"`
	// OnLeader holds the leader's non-empty histograms by name. Per-peer histograms are merged.
	OnLeader map[string]Distribution `json:"on_leader,omitempty"`
	// OnFollowers is like OnLeader, but merged over all followers.
	OnFollowers map[string]Distribution `json:"on_followers,omitempty"`
	// Discarded counts the samples that were dropped for being longer than the slowest operation.
	// If the nodes were suspended between time slices, such samples may include the suspension.
	Discarded uint64 `json:"discarded,omitempty"`
	// Writes breaks down the latency of writes, as measured by the leader.
	Writes *Breakdown `json:"writes,omitempty"`
}

// Distribution summarizes one histogram.
type Distribution struct {
	Count uint64  `json:"count"` // number of samples
	Mean  float64 `json:"mean"`  // arithmetic mean
	P50   uint64  `json:"p50"`   // median
	P99   uint64  `json:"p99"`   // 99th percentile
}

// Breakdown splits the latency of writes into stages. Mean, P50 and P99 each hold the mean duration
// of every stage in nanoseconds, over a subset of the writes, so that each adds up to the mean
// latency of its subset.
type Breakdown struct {
	// Count is the number of writes.
	Count uint64 `json:"count"`
	// Stages holds the names of the stages.
	Stages []string `json:"stages"`
	// Mean covers all writes.
	Mean []float64 `json:"mean_ns"`
	// P50 covers the writes between the 45th and 55th percentiles of latency.
	P50 []float64 `json:"p50_ns"`
	// P99 covers the writes between the 98.5th and 99.5th percentiles of latency.
	P99 []float64 `json:"p99_ns"`
}
