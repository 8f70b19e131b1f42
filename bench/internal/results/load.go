package results

import "raftlab/bench/internal/load"

// LoadResult is what the clients have observed.
type LoadResult struct {
	// WindowS is the length of the measurement window in seconds.
	WindowS float64 `json:"window_s"`
	// Stopped reports that an interrupt ended the trial early.
	Stopped bool `json:"stopped,omitempty"`

	// Operations is the number of acknowledged operations.
	Operations uint64 `json:"operations"`
	// Errors is the number of operations that returned an error.
	Errors uint64 `json:"errors"`
	// ErrorsByCode breaks Errors down by the name of the gRPC status code.
	ErrorsByCode map[string]uint64 `json:"errors_by_code,omitempty"`
	// ShortSliceErrors is the number of operations that returned an error in short slices, which are
	// not part of the window.
	ShortSliceErrors uint64 `json:"short_slice_errors,omitempty"`
	// Unfinished is the number of operations that were still in flight at the end of the drain.
	// They are acceptable only in a trial that injects faults.
	Unfinished uint64 `json:"unfinished,omitempty"`
	// Backlog is the number of operations that an open loop had no time left to send, although the cluster
	// was serving. They count neither as failed nor in the latencies, which are therefore lower bounds.
	Backlog uint64 `json:"backlog,omitempty"`
	// Overloaded reports that an open loop offered more than the cluster could serve; see "Overload" in
	// package load. Its latencies are lower bounds, because they would have kept growing.
	Overloaded bool `json:"overloaded,omitempty"`
	// Overloads says which operations fell behind. It has each operation type, and AllOperations, of which all
	// operations did. It is empty if the cluster has served too few to tell.
	Overloads map[string]load.Overload `json:"overloads,omitempty"`
	// Inconclusive reports that an open loop was not overloaded, but has not shown that its rate is
	// sustained either.
	Inconclusive bool `json:"inconclusive,omitempty"`
	// OutOfClients reports that an open loop fell behind its schedule while all the clients that the user
	// had allowed were busy, and no resource was. That says nothing about the cluster, even with Overloaded.
	OutOfClients bool `json:"out_of_clients,omitempty"`
	// AckedKeys is the number of keys with an acknowledged operation, including the warm-up and the
	// drain.
	AckedKeys int `json:"acked_keys"`

	// OpsPerS is the throughput in acknowledged operations per second: the work done in the window,
	// divided by WindowS, unless the trial has ShortSlices; see "Throughput" in package load. It is 0
	// if it is unknown, because the window was too short.
	OpsPerS float64 `json:"ops_per_s,omitempty"`
	// BytesPerS is the throughput in bytes of acknowledged values per second, prorated like
	// OpsPerS.
	BytesPerS float64 `json:"bytes_per_s,omitempty"`
	// EdgeOperations is what prorating adds to the operations of each type and of AllOperations,
	// with each class prorated on its own. It determines the shares of the types in OpsPerS.
	EdgeOperations map[string]float64 `json:"edge_operations,omitempty"`
	// Reads counts what the gets and scans returned.
	Reads Reads `json:"reads,omitzero"`

	// Response holds the response times, which are measured from the scheduled start of each
	// operation to avoid coordinated omission. The keys are AllOperations and the operation types
	// that occurred: put, get, scan, insert and rmw and, with large-value-size, also small, large,
	// small-put and so on.
	Response map[string]Latency `json:"response"`
	// Service holds the service times, which are measured from the actual start of each operation.
	Service map[string]Latency `json:"service"`
	// Histograms holds the histograms of the response times, for AllOperations and, if the load has
	// several, for each operation type. Only measured trials have them.
	Histograms map[string]*Histogram `json:"histograms,omitempty"`
	// Series is the time series of the window, with one point per interval.
	Series []Point `json:"series,omitempty"`
}

// FellBehind reports whether an open loop was overloaded or has left operations unsent.
func (r *LoadResult) FellBehind() bool { return r.Overloaded || r.Backlog > 0 }

// NewLoadResult summarizes what a load has measured.
func NewLoadResult(measured *load.Measurement) LoadResult {
	r := LoadResult{
		WindowS:          measured.Window().Seconds(),
		Stopped:          measured.Interrupted,
		Operations:       measured.Operations,
		Errors:           measured.Errors,
		ErrorsByCode:     measured.ErrorsByCode,
		ShortSliceErrors: measured.CountSliceErrors,
		Unfinished:       measured.Unfinished,
		Backlog:          measured.Backlog,
		Overloaded:       measured.Overloaded,
		Overloads:        overloads(measured),
		Inconclusive:     measured.Inconclusive,
		OpsPerS:          measured.OpsPerSecond(),
		BytesPerS:        measured.BytesPerSecond(),
		EdgeOperations:   edgeOperations(measured),
		Reads:            newReads(measured),
	}
	r.setLatencies(measured)
	for _, revision := range measured.AckedRevisions {
		if revision > 0 {
			r.AckedKeys++
		}
	}
	for _, interval := range measured.Intervals {
		r.Series = append(r.Series, Point{
			OffsetS:    interval.Offset.Seconds(),
			Operations: interval.Operations,
			Errors:     interval.Errors,
			P50Ns:      int64(interval.P50),
			P99Ns:      int64(interval.P99),
			MaxNs:      int64(interval.Max),
		})
	}
	return r
}

// overloads returns the value for [LoadResult.Overloads].
func overloads(measured *load.Measurement) map[string]load.Overload {
	byType := map[string]load.Overload{}
	for _, op := range append([]operationType{operationByName(AllOperations)}, operationTypes...) {
		var total load.Overload
		someKeepUp := false
		for _, class := range op.classes {
			o, fellBehind := measured.Overloads[class]
			total.OfferedPerS += o.OfferedPerS
			total.ServedPerS += o.ServedPerS
			someKeepUp = someKeepUp || !fellBehind && measured.Plan.Has(class)
		}
		if total.OfferedPerS > 0 && !someKeepUp {
			byType[op.name] = total
		}
	}
	return byType
}

// HasThroughput reports whether OpsPerS and BytesPerS are known.
func (r *LoadResult) HasThroughput() bool { return r.OpsPerS > 0 }

// Failed returns the number of operations in the window that returned an error or never finished.
func (r *LoadResult) Failed() uint64 { return r.Errors + r.Unfinished }

// AllFailed is like Failed, but includes the short slices, whose acknowledged operations are not in Operations.
func (r *LoadResult) AllFailed() uint64 { return r.Failed() + r.ShortSliceErrors }

// MinSeriesPoints is the number of intervals that a window needs to be charted over time.
const MinSeriesPoints = 5

// SeriesInWindow returns the part of a trial's time series that lies within the measurement window. It
// leaves out the drain and a truncated last interval. The result aliases r.Series.
func (r *LoadResult) SeriesInWindow() []Point {
	points := r.Series
	for len(points) > 1 {
		interval := points[1].OffsetS
		if points[len(points)-1].OffsetS+0.9*interval <= r.WindowS {
			break
		}
		points = points[:len(points)-1]
	}
	return points
}

// Point is one interval of a trial's time series.
type Point struct {
	OffsetS    float64 `json:"offset_s"`   // seconds since the start of the window
	Operations uint64  `json:"operations"` // acknowledged operations
	Errors     uint64  `json:"errors"`     // operations that returned an error
	P50Ns      int64   `json:"p50_ns"`     // median latency
	P99Ns      int64   `json:"p99_ns"`     // 99th percentile latency
	MaxNs      int64   `json:"max_ns"`     // maximum latency
}
