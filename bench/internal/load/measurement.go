package load

import (
	"encoding/json"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
)

// Measurement is what a load has observed. "Accounting" in the package comment explains which
// operations it counts.
type Measurement struct {
	// Plan is that of the load, with defaults applied and with its lengths and its clients as Run has
	// extended them.
	Plan Plan
	// Start and End delimit the measurement window.
	Start, End time.Time
	// Interrupted reports that Hooks.Interrupt has ended the window early.
	Interrupted bool
	// Shortfall is what a counted window lacked, or else the warm-up. It is nil if neither lacked
	// anything.
	Shortfall *Shortfall
	// MaxOverrun is, for each Class, the highest latency among the operations of a closed loop that
	// were in flight at the end of the window and acknowledged later. These operations are not in
	// the histograms. After an interrupt, it is how long the operations in flight had waited.
	MaxOverrun [numClasses]time.Duration
	// ThroughputUnknown reports that the window was too short for the slowest operations or the rarest size.
	ThroughputUnknown bool

	// Operations is the number of counted operations that were acknowledged.
	Operations uint64
	// EdgeOperations is, for each Class, by how much the work done in the window exceeds its Operations;
	// see "Throughput" in the package comment. It may be negative, and is 0 unless Run has completed a
	// window with Operations.
	EdgeOperations [numClasses]float64
	// Gets is the number of gets among the Operations, including those of read-modify-writes.
	Gets uint64
	// NotFound is the number of these gets that did not find their key.
	NotFound uint64
	// ScannedKeys is the number of keys that the scans among the Operations read.
	ScannedKeys uint64
	// EmptyScans is the number of these scans that read nothing, not even the key that they started at.
	EmptyScans uint64
	// ValueBytes is the total size of the values that the Operations wrote or read. Each scanned key
	// counts with its expected size.
	ValueBytes uint64
	// EdgeBytes is to ValueBytes what EdgeOperations is to Operations.
	EdgeBytes float64
	// Errors is the number of counted operations that failed.
	Errors uint64
	// ErrorsByCode breaks Errors down by the name of the gRPC status code, such as "Unavailable".
	ErrorsByCode map[string]uint64
	// CountSliceErrors is the number of operations that failed in [Pool.CountSlice]. They are not
	// part of Errors, just as the acknowledged ones are not part of Operations.
	CountSliceErrors uint64
	// FirstError is the message of the first error with the most common code in ErrorsByCode, where a timeout comes
	// last, because it names no cause. Without Errors, it is that of an operation that was not counted, if any.
	FirstError string
	// Unfinished is the number of operations that had no response when the drain ended. In an open
	// loop, it includes operations that were due in the window but never sent, other than the Backlog.
	Unfinished uint64
	// Backlog is the number of operations of an open loop that were still waiting for a free client at
	// Plan.BacklogTimeout, although the target was serving. They have not failed.
	Backlog uint64
	// Overloaded reports that an open loop offered more than the target could serve; see "Overload" in the
	// package comment.
	Overloaded bool
	// Overloads has the classes that fell behind. It is empty if the target has served too few operations to tell.
	Overloads map[Class]Overload
	// Inconclusive reports that an open loop was not overloaded, but has not shown that the target sustains its
	// rate either.
	Inconclusive bool
	// FailedByClass breaks the sum of Errors and Unfinished down by Class.
	FailedByClass [numClasses]uint64
	// WarmupOperations is the number of acknowledged operations that preceded the window.
	WarmupOperations uint64

	// AckedRevisions holds, by key index, the highest mod revision in any response, including those
	// of the warm-up and the drain, or 0 if there was none. A store that later returns a lower
	// revision has lost a write. It covers Config.Keys and all inserts that were acknowledged.
	AckedRevisions []uint64

	// Intervals is the time series of the window and the drain.
	Intervals []Interval
	// HlogLines holds the body of the .hlog file: one element for each interval, and a final one for
	// the whole window.
	HlogLines [][]byte

	// Completions holds all operations that ended after Start, sorted by their end. That includes
	// those that failed, were abandoned or are not counted. It is empty if they exceed
	// Plan.MaxCompletions.
	Completions []Completion
	// Histories holds the operations on the sampled keys, including those of the warm-up and the
	// drain.
	Histories []History

	counts *counts
}

// Interval is one point of the time series.
type Interval struct {
	// Offset is the start of the interval relative to the start of the window. It is negative
	// during the warm-up, and then refers to the earliest time at which the window may start.
	Offset time.Duration
	// Length is the duration of the interval.
	Length time.Duration
	// Warmup marks an interval of the warm-up. Such intervals are passed to Run's callback but not
	// recorded, and have no percentiles.
	Warmup bool
	// Window is the length of the measurement window, if that begins at the end of this interval. A window
	// that ends on its counts has its maximum length here.
	Window time.Duration
	// Remaining is the expected time from the end of an interval of [Run] to that of the window.
	Remaining time.Duration
	// SlowestLatency is the mean latency of the slowest class, if the interval is a slice of
	// warm-up and the lengths of the load are not fixed.
	SlowestLatency time.Duration
	// Drain marks the interval that follows the window of an open loop.
	Drain bool

	// Operations and Errors count the operations that were acknowledged and those that failed.
	Operations, Errors uint64
	// P50, P99 and Max summarize the response times of all classes. They are 0 without operations.
	P50, P99, Max time.Duration
}

// BeginsWindow reports whether the measurement window begins at the end of this interval.
func (iv Interval) BeginsWindow() bool { return iv.Warmup && iv.Offset+iv.Length == 0 }

func (iv *Interval) setPercentiles(h *Histogram) {
	iv.P50 = time.Duration(h.ValueAtPercentile(50))
	iv.P99 = time.Duration(h.ValueAtPercentile(99))
	iv.Max = time.Duration(h.Max())
}

func (iv Interval) isEmptyDrain() bool { return iv.Drain && iv.Operations+iv.Errors == 0 }

// UnmarshalJSON decodes a measurement from a remote load generator, and rebuilds its histograms from
// HlogLines.
func (r *Measurement) UnmarshalJSON(data []byte) error {
	type plain Measurement
	if err := json.Unmarshal(data, (*plain)(r)); err != nil {
		return err
	}
	return r.decodeHlogLines()
}

// Response returns a new histogram with the response times of the given classes.
func (r *Measurement) Response(classes ...Class) *Histogram {
	return merge(&r.counts.response, classes)
}

// Service returns a new histogram with the service times of the given classes. In a closed loop,
// they are the response times.
func (r *Measurement) Service(classes ...Class) *Histogram {
	if !r.Plan.isOpenLoop() {
		return r.Response(classes...)
	}
	return merge(&r.counts.service, classes)
}

// ResponseAll returns a new histogram with the response times of all classes.
func (r *Measurement) ResponseAll() *Histogram { return r.Response(AllClasses...) }

// ServiceAll returns a new histogram with the service times of all classes.
func (r *Measurement) ServiceAll() *Histogram { return r.Service(AllClasses...) }

// Lag returns how late the load generator sent operations for which a client was free. The
// histogram has one value per operation in an open loop, and is empty in a closed loop.
func (r *Measurement) Lag() *Histogram {
	if r.counts.lag == nil {
		return NewHistogram()
	}
	return r.counts.lag
}

// Window returns the length of the measurement window.
func (r *Measurement) Window() time.Duration { return r.End.Sub(r.Start) }

// OpsPerSecond returns the throughput of acknowledged operations during the window. An overloaded
// open loop therefore reports the throughput of the target, not the offered load. It returns 0 with
// ThroughputUnknown.
func (r *Measurement) OpsPerSecond() float64 { return r.perSecond(r.operationsDone()) }

// operationsDone returns the work of the window in operations.
func (r *Measurement) operationsDone() float64 {
	done := float64(r.Operations)
	for _, n := range r.EdgeOperations {
		done += n
	}
	return done
}

// BytesPerSecond is like OpsPerSecond for the bytes of their values.
func (r *Measurement) BytesPerSecond() float64 {
	return r.perSecond(float64(r.ValueBytes) + r.EdgeBytes)
}

func (r *Measurement) perSecond(work float64) float64 {
	if r.ThroughputUnknown {
		return 0
	}
	return work / max(r.Window(), time.Nanosecond).Seconds()
}

// missesSizeMix reports whether the target has limited the throughput of a window whose values were,
// by chance, clearly smaller or larger than those of the load. That throughput belongs to another load.
func (r *Measurement) missesSizeMix() bool {
	const maxSizeFactor = 1.25
	c := &r.Plan.Config
	offered := float64(r.Operations + r.Errors + r.Unfinished + r.Backlog)
	// An overloaded target can match the count of a window, if the values of its queue happen to be small.
	keptUp := c.isOpenLoop() && RateTolerance*r.operationsDone() >= offered && r.someClassKeptUp()
	if keptUp || c.SizeCount() == 1 || c.ScanRatio > 0 { // the bytes of a scan do not follow the shares
		return false
	}
	expected := r.operationsDone() * (1 + c.RMWRatio) * c.MeanValueSize()
	bytes := float64(r.ValueBytes) + r.EdgeBytes
	return bytes > maxSizeFactor*expected || expected > maxSizeFactor*bytes
}

// someClassKeptUp reports whether an open loop has a class that was not overloaded. If that one overtakes the
// others, no window would have the mix of the load.
func (r *Measurement) someClassKeptUp() bool {
	rates := newNominalLoad(&r.Plan.Config).rates
	return slices.ContainsFunc(AllClasses, func(class Class) bool {
		_, fellBehind := r.Overloads[class]
		return rates[class] > 0 && !fellBehind
	})
}

// SufficientWindow estimates the length of a window that would not have ThroughputUnknown. The
// measurement must have Operations.
func (r *Measurement) SufficientWindow() time.Duration {
	t := tally{elapsed: r.Window()}
	forRarest := t.timeFor(float64(r.Operations)*r.Plan.rarestShare(), minRare)
	return max(forRarest, WindowLatencies*time.Duration(r.ServiceAll().Max()))
}

// merge returns a new histogram with the sum of the given classes.
func merge(histograms *[numClasses]*Histogram, classes []Class) *Histogram {
	sum := NewHistogram()
	for _, class := range classes {
		if h := histograms[class]; h != nil {
			sum.Add(h)
		}
	}
	return sum
}

// addInterval fills in the percentiles of iv from c, and appends the interval to Intervals and its
// histograms to HlogLines.
func (r *Measurement) addInterval(iv *Interval, c *counts) {
	if iv.Operations > 0 {
		all := c.response[SmallPut]
		if uint64(all.TotalCount()) < iv.Operations { // merging allocates, so skip it if possible
			all = merge(&c.response, AllClasses)
		}
		iv.setPercentiles(all)
	}
	r.Intervals = append(r.Intervals, *iv)

	var tags []string
	shares := r.Plan.classShares()
	for class, tag := range r.Plan.classTags() {
		if shares[class] > 0 {
			tags = append(tags, tag, tag+serviceTagSuffix)
		}
	}
	start := r.Start.Add(iv.Offset)
	r.addHlogLines(c, start, start.Add(iv.Length), tags...)
}

// finish fills in the totals after the last interval.
func (r *Measurement) finish(rec *recorder) {
	c := r.counts
	r.Operations = c.operations
	r.NotFound = c.notFound
	r.WarmupOperations = c.warmupOperations
	r.ScannedKeys = c.scannedKeys
	r.EmptyScans = c.emptyScans
	r.ValueBytes = c.valueBytes
	for _, class := range []Class{SmallGet, LargeGet, ReadModifyWrite} {
		if h := c.response[class]; h != nil {
			r.Gets += uint64(h.TotalCount())
		}
	}

	r.ErrorsByCode = map[string]uint64{}
	for code, n := range c.errors {
		if n > 0 {
			r.ErrorsByCode[codes.Code(code).String()] = n
			r.Errors += n
		}
	}
	r.FirstError = rec.exampleError(c)

	r.Histories = rec.sampler.histories()
	r.Completions = rec.completions()
	r.AckedRevisions = make([]uint64, len(rec.acked))
	for i := range rec.acked {
		r.AckedRevisions[i] = rec.acked[i].Load()
	}
	r.AckedRevisions = append(r.AckedRevisions, rec.ackedInserted...)
	r.addHlogLines(c, r.Start, r.End, lagTag)
}
