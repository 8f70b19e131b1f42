package load

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"google.golang.org/grpc/codes"
)

// Tags of the lines of an .hlog. Each interval has a line of response times
// tagged with the kind of operation and, if they differ, one of service times
// with this suffix.
const (
	tagService = "-service"
	tagLag     = "lag" // the whole window in one line
)

// Recording is the result of Run.
type Recording struct {
	Config Config
	// Start and End bound the measured window.
	Start, End time.Time
	// DrainTime is from End to the completion of the last operation that counts; 0
	// in a closed loop.
	DrainTime time.Duration
	// ResumedAt is the time from Start to the first acknowledgment after the window. It is 0 if none came within
	// Config.RecoveryTimeout.
	ResumedAt time.Duration
	// MaxOverrun is, for each Kind, the longest latency among the operations of a closed loop that were in flight at the
	// end of the window and acknowledged later. The histograms lack these operations.
	MaxOverrun [numKinds]time.Duration

	// Operations is the number of acknowledged operations that count (see the
	// package comment).
	Operations uint64
	// NotFound are the gets among them that found no key.
	NotFound uint64
	// ValueBytes is the size of the values that they wrote or found.
	ValueBytes uint64
	// Errors is the sum of ErrorsByCode, by names of gRPC codes such as Unavailable.
	Errors       uint64
	ErrorsByCode map[string]uint64
	FirstError   string // the text of the first error
	// Unfinished operations had no answer at the end of the drain. An open loop also counts
	// operations that were due in the window and never sent.
	Unfinished uint64
	// FailedByKind splits the sum of Errors and Unfinished by Kind.
	FailedByKind [numKinds]uint64
	// WarmupOperations counts the operations acknowledged before the window.
	WarmupOperations uint64

	// AckedRevisions has, by key index, the highest mod revision in any answer, warm-up
	// and drain included; 0 for none. The store must never show less.
	AckedRevisions []uint64

	Intervals []Interval
	// HlogLines are the lines of the .hlog file: one per interval and a last one for the whole window.
	HlogLines [][]byte

	// Completions are the times of the answers behind Operations, from Start. It is empty if Config.MaxCompletions is too
	// small.
	Completions []time.Duration
	// Histories has the sampled keys, with warm-up and drain.
	Histories []History

	counts *counts
}

// UnmarshalJSON decodes a recording from another process. Lines has its histograms.
func (r *Recording) UnmarshalJSON(data []byte) error {
	type plain Recording
	if err := json.Unmarshal(data, (*plain)(r)); err != nil {
		return err
	}
	r.counts = newCounts(r.Config.isOpenLoop())
	log := hdrhistogram.NewHistogramLogReader(bytes.NewReader(bytes.Join(r.HlogLines, nil)))
	for {
		h, err := log.NextIntervalHistogram()
		if err != nil || h == nil {
			return err
		}
		if to := r.counts.byTag[h.Tag()]; to == nil || !to.addHDR(h) {
			return fmt.Errorf("decode histogram %q: it is not of this recording", h.Tag())
		}
	}
}

// BeginsWindow reports whether the measured window begins after this interval.
func (iv Interval) BeginsWindow() bool { return iv.Warmup && iv.Offset+iv.Length == 0 }

// Interval is one point of the time series.
type Interval struct {
	// Offset is from the window's start to the interval's; negative in the warm-up.
	Offset time.Duration
	Length time.Duration
	// Warmup intervals are only passed to onInterval, without percentiles.
	Warmup bool
	// Drain intervals lie after the window, in open loops only.
	Drain bool

	Operations, Errors uint64
	// Response times of all kinds; 0 without operations.
	P50, P99, Max time.Duration
}

// Response returns the response times of one kind of operation.
func (r *Recording) Response(k Kind) *Histogram { return r.counts.response[k] }

// Service returns the service times of one kind of operation. In a closed loop
// they are the response times.
func (r *Recording) Service(k Kind) *Histogram {
	if h := r.counts.service[k]; h != nil {
		return h
	}
	return r.counts.response[k]
}

// ResponseAll merges the response times of all kinds into a new histogram.
func (r *Recording) ResponseAll() *Histogram { return merged(r.Response) }

// ServiceAll merges the service times of all kinds into a new histogram.
func (r *Recording) ServiceAll() *Histogram { return merged(r.Service) }

// Lag returns the delay of messages with a free client: the generator's own fault. It has one
// value per message, and none in a closed loop.
func (r *Recording) Lag() *Histogram {
	if r.counts.lag == nil {
		return NewHistogram()
	}
	return r.counts.lag
}

// Window returns the length of the measured window.
func (r *Recording) Window() time.Duration { return r.End.Sub(r.Start) }

// OpsPerSecond returns the rate of acknowledged operations over window and drain. An overloaded open
// loop thus shows the target's rate, not its own.
func (r *Recording) OpsPerSecond() float64 {
	return float64(r.Operations) / max(r.Window()+r.DrainTime, time.Nanosecond).Seconds()
}

func merged(of func(Kind) *Histogram) *Histogram {
	all := NewHistogram()
	for k := range numKinds {
		all.Add(of(k))
	}
	return all
}

// addInterval appends an interval with the percentiles and .hlog lines of c.
func (r *Recording) addInterval(iv *Interval, c *counts) {
	if iv.Operations > 0 {
		all := c.response[Put]
		if c.response[Get].TotalCount() > 0 { // which is rarely beside puts, and takes new memory
			all = merged(func(k Kind) *Histogram { return c.response[k] })
		}
		iv.P50 = time.Duration(all.ValueAtPercentile(50))
		iv.P99 = time.Duration(all.ValueAtPercentile(99))
		iv.Max = time.Duration(all.Max())
	}
	var tags []string
	for k := range numKinds {
		tags = append(tags, k.String(), k.String()+tagService)
	}
	r.Intervals = append(r.Intervals, *iv)
	start := r.Start.Add(iv.Offset)
	r.addLines(c, start, start.Add(iv.Length), tags...)
}

// finish puts the totals of a run's counts in its recording.
func (r *Recording) finish(rec *recorder) {
	c := r.counts
	r.Operations = c.operations
	r.NotFound = c.notFound
	r.WarmupOperations = c.warmupOperations
	r.ValueBytes = c.valueBytes
	r.ErrorsByCode = map[string]uint64{}
	for code, n := range c.errors {
		if n > 0 {
			r.ErrorsByCode[codes.Code(code).String()] = n
			r.Errors += n
		}
	}
	if text := rec.firstError.Load(); text != nil {
		r.FirstError = *text
	}
	r.Histories = rec.sampler.histories()
	r.Completions = rec.completions()
	r.AckedRevisions = make([]uint64, len(rec.acked))
	for i := range rec.acked {
		r.AckedRevisions[i] = rec.acked[i].Load()
	}
	r.addLines(c, r.Start, r.End, tagLag)
}

// addLines appends the histograms of the tags to Lines, without empty ones.
func (r *Recording) addLines(c *counts, start, end time.Time, tags ...string) {
	var lines []byte
	for _, tag := range tags {
		if h := c.byTag[tag]; h != nil && h.TotalCount() > 0 {
			lines = fmt.Appendf(lines, "Tag=%s,%f,%f,%f,%s\n", tag, float64(start.UnixMilli())/1e3, end.Sub(start).Seconds(),
				float64(h.Max())/1e6, h.encode())
		}
	}
	r.HlogLines = append(r.HlogLines, lines)
}

// WriteHlog writes the recording in HdrHistogram's log format 1.3. The counts of
// the lines tagged with kinds add up to Operations. Values are in nanoseconds,
// the lines' maxima in milliseconds.
func (r *Recording) WriteHlog(w io.Writer) error {
	// The library's OutputStartTime cuts the start to whole seconds.
	ms := r.Start.UnixMilli()
	header := fmt.Appendf(nil, "#[raftlab load: clients=%d rate=%g, latencies in ns]\n"+
		"#[Histogram log format version %s]\n"+
		"#[StartTime: %d.%03d (seconds since epoch), %s]\n"+
		"\"StartTimestamp\",\"Interval_Length\",\"Interval_Max\",\"Interval_Compressed_Histogram\"\n",
		r.Config.Clients, r.Config.Rate, hdrhistogram.HISTOGRAM_LOG_FORMAT_VERSION,
		ms/1000, ms%1000, r.Start.UTC().Format("2006-01-02T15:04:05.000Z07:00"))
	if _, err := w.Write(append(header, bytes.Join(r.HlogLines, nil)...)); err != nil {
		return fmt.Errorf("write hlog: %w", err)
	}
	return nil
}
