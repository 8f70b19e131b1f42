package results

// Stages are the nodes' histograms of a trial's window. The last word of each name is
// the unit. Percentiles are upper bounds of buckets, at most a 15th too high; means are
// exact, or within a 32nd if values were left out.
type Stages struct {
	// InvalidReason says why the rest is empty: the leader changed, or there was none.
	InvalidReason string `json:"invalid_reason,omitempty"`
	// Leader is the id of the node that led all the time.
	Leader uint64 `json:"leader,omitempty"`
	// OnLeader and OnFollowers are by histogram, without empty ones; peers and followers
	// are taken together.
	OnLeader    map[string]Distribution `json:"on_leader,omitempty"`
	OnFollowers map[string]Distribution `json:"on_followers,omitempty"`
	// Discarded counts durations longer than the slowest operation, in a trial whose nodes were suspended between slices.
	// They may include the suspension.
	Discarded uint64 `json:"discarded,omitempty"`
	// Writes are by the leader's clock.
	Writes *Breakdown `json:"writes,omitempty"`
}

// Distribution summarises one histogram.
type Distribution struct {
	Count uint64  `json:"count"`
	Mean  float64 `json:"mean"`
	P50   uint64  `json:"p50"`
	P99   uint64  `json:"p99"`
}

// Breakdown splits writes into Stages. Each slice has the mean of every stage in
// nanoseconds, so that its sum is the mean of the whole.
type Breakdown struct {
	Count  uint64   `json:"count"`
	Stages []string `json:"stages"`
	// Mean is over all wholes, P50 over the 45th to the 55th percentile of them, P99 over
	// the 98.5th to the 99.5th.
	Mean []float64 `json:"mean_ns"`
	P50  []float64 `json:"p50_ns"`
	P99  []float64 `json:"p99_ns"`
}
