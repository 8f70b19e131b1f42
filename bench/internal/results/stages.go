package results

import "raftlab/bench/internal/load"

// SlowestShare is the part of the requests that a [Breakdown] describes as the slowest.
const SlowestShare = 0.01

// Names of the histograms that the lab refers to.
const (
	// HistogramWrites and HistogramReads break the latency of requests down into stages.
	HistogramWrites = "write_nanos"
	HistogramReads  = "read_nanos"
	// HistogramCodeStalls holds the long times in which hosted nodes completed no put, less what their links and
	// fsyncs can explain.
	HistogramCodeStalls = "code_stall_nanos"
)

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
	// Gets breaks down the latency of gets, as measured by the nodes that served them. Stale reads have
	// no stages.
	Gets *Breakdown `json:"gets,omitempty"`
}

// Distribution summarizes one histogram.
type Distribution struct {
	Count uint64  `json:"count"` // number of samples
	Mean  float64 `json:"mean"`  // arithmetic mean
	P50   uint64  `json:"p50"`   // median
	P99   uint64  `json:"p99"`   // 99th percentile
	// Histogram holds the samples, each as the upper bound of its bucket on the node.
	Histogram *Histogram `json:"histogram,omitempty"`
}

// Breakdown splits the latency of writes or gets into stages. Mean and Slowest each hold the mean
// duration of every stage in nanoseconds, so that each adds up to the mean time that its requests
// spent on the node.
type Breakdown struct {
	// Count is the number of requests that the nodes timed.
	Count uint64 `json:"count"`
	// Stages holds the names of the stages.
	Stages []string `json:"stages"`
	// Mean covers all requests.
	Mean []float64 `json:"mean_ns"`
	// Slowest covers the 1% of the requests that spent the most time on the node.
	Slowest []float64 `json:"slowest_ns,omitempty"`
	// Response and Service are what the clients measured from the scheduled and from the actual start
	// of these requests. They are zero if all requests were parts of read-modify-writes.
	Response ClientTime `json:"response,omitzero"`
	Service  ClientTime `json:"service,omitzero"`
	// BySize has the parts for the Small and the Large requests of a load that has both.
	BySize map[string]*Breakdown `json:"by_size,omitempty"`
}

// SetPart sets an entry of BySize, unless either breakdown is nil.
func (b *Breakdown) SetPart(size string, part *Breakdown) {
	if b == nil || part == nil {
		return
	}
	if b.BySize == nil {
		b.BySize = map[string]*Breakdown{}
	}
	b.BySize[size] = part
}

// ClientTime summarizes the latency of acknowledged requests.
type ClientTime struct {
	Count     uint64  `json:"count"`      // number of requests
	MeanNs    float64 `json:"mean_ns"`    // mean of all of them
	SlowestNs float64 `json:"slowest_ns"` // mean of the slowest 1%
}

// Requests returns the number of requests that both the nodes and, if they timed any, the clients
// have timed.
func (b *Breakdown) Requests() uint64 {
	if b.Response.Count == 0 {
		return b.Count
	}
	return min(b.Count, b.Response.Count)
}

// SetClientTimes adds the clients' side to the breakdowns. s may be nil. A read-modify-write is timed
// only as a whole, so the other requests have to represent its get and its put.
func (s *Stages) SetClientTimes(measured *load.Measurement) {
	if s == nil {
		return
	}
	summarize := func(h *load.Histogram) ClientTime {
		return ClientTime{Count: uint64(h.TotalCount()), MeanNs: h.Mean(), SlowestNs: h.MeanOfLargest(SlowestShare)}
	}
	set := func(b *Breakdown, classes ...load.Class) {
		if b != nil {
			b.Response = summarize(measured.Response(classes...))
			b.Service = summarize(measured.Service(classes...))
		}
	}
	if b := s.Writes; b != nil {
		set(b, load.SmallPut, load.LargePut, load.Insert)
		set(b.BySize[Small], load.SmallPut)
		set(b.BySize[Large], load.LargePut)
	}
	if b := s.Gets; b != nil {
		set(b, load.SmallGet, load.LargeGet)
		set(b.BySize[Small], load.SmallGet)
		set(b.BySize[Large], load.LargeGet)
	}
}
