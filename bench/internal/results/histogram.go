package results

import (
	"fmt"
	"maps"
	"math"
	"math/bits"
	"slices"
	"strconv"
	"strings"
	"time"

	"raftlab/bench/internal/load"
)

// histogramPrecision is the number of leading bits that the latencies in one bucket share. Each
// power of two thus has 32 buckets, and a bucket is at most 3.1% wide.
const histogramPrecision = 6

// MaxBucketWidth is the largest width of a [Bucket], as a fraction of the latencies in it.
const MaxBucketWidth = 1.0 / (1 << (histogramPrecision - 1))

// Histogram is a latency histogram that is small enough for run.json. It has coarser buckets than
// the HdrHistogram logs, and its methods interpolate linearly within a bucket.
type Histogram struct {
	// Failed counts the operations that returned an error or never finished.
	Failed uint64 `json:"failed"`
	// MaxNs is the latency of the slowest acknowledged operation.
	MaxNs int64 `json:"max_ns"`
	// Buckets counts the acknowledged operations.
	Buckets Buckets `json:"buckets"`
}

// Bucket counts the latencies up to UpperNs that are too long for any lower bucket.
type Bucket struct {
	UpperNs int64
	Count   uint64
}

// Buckets lists the buckets that are not empty, in ascending order. Its text form is a list of
// "UpperNs:Count", separated by spaces.
type Buckets []Bucket

// bucketBounds returns the lowest and the highest latency in the bucket that holds ns.
func bucketBounds(ns int64) (lower, upper int64) {
	mask := int64(1)<<max(0, bits.Len64(uint64(ns))-histogramPrecision) - 1
	return ns &^ mask, ns | mask
}

// newBuckets sorts counts, whose keys are upper bounds.
func newBuckets(counts map[int64]uint64) Buckets {
	var buckets Buckets
	for _, upper := range slices.Sorted(maps.Keys(counts)) {
		buckets = append(buckets, Bucket{UpperNs: upper, Count: counts[upper]})
	}
	return buckets
}

// MarshalText implements [encoding.TextMarshaler].
func (b Buckets) MarshalText() ([]byte, error) {
	var text []byte
	for i, bucket := range b {
		if i > 0 {
			text = append(text, ' ')
		}
		text = fmt.Appendf(text, "%d:%d", bucket.UpperNs, bucket.Count)
	}
	return text, nil
}

// UnmarshalText implements [encoding.TextUnmarshaler].
func (b *Buckets) UnmarshalText(text []byte) error {
	counts := map[int64]uint64{}
	for field := range strings.FieldsSeq(string(text)) {
		nsText, countText, _ := strings.Cut(field, ":")
		ns, nsErr := strconv.ParseUint(nsText, 10, 40)
		count, countErr := strconv.ParseUint(countText, 10, 48)
		if nsErr != nil || countErr != nil || count == 0 {
			return fmt.Errorf("latency bucket %q is not of the form nanoseconds:count", field)
		}
		_, upper := bucketBounds(int64(ns))
		counts[upper] += count
	}
	*b = newBuckets(counts)
	return nil
}

// NewHistogram condenses a histogram of acknowledged operations and a number of failed ones.
func NewHistogram(full *load.Histogram, failed uint64) *Histogram {
	counts := map[int64]uint64{}
	for ns, count := range full.Buckets() {
		_, upper := bucketBounds(ns)
		counts[upper] += count
	}
	return &Histogram{Failed: failed, MaxNs: full.Max(), Buckets: newBuckets(counts)}
}

// MergeHistograms returns the histogram of the operations of all parts together.
func MergeHistograms(parts ...*Histogram) *Histogram {
	merged := &Histogram{}
	counts := map[int64]uint64{}
	for _, part := range parts {
		merged.Failed += part.Failed
		merged.MaxNs = max(merged.MaxNs, part.MaxNs)
		for _, bucket := range part.Buckets {
			counts[bucket.UpperNs] += bucket.Count
		}
	}
	merged.Buckets = newBuckets(counts)
	return merged
}

// Without returns the histogram that remains if one of the parts that were merged into h is left out.
// It keeps MaxNs, which is then only an upper bound.
func (h *Histogram) Without(part *Histogram) *Histogram {
	rest := &Histogram{Failed: h.Failed - part.Failed, MaxNs: h.MaxNs, Buckets: make(Buckets, 0, len(h.Buckets))}
	removed := part.Buckets
	for _, bucket := range h.Buckets {
		if len(removed) > 0 && removed[0].UpperNs == bucket.UpperNs {
			bucket.Count -= removed[0].Count
			removed = removed[1:]
		}
		if bucket.Count > 0 {
			rest.Buckets = append(rest.Buckets, bucket)
		}
	}
	return rest
}

// Count returns the number of acknowledged operations.
func (h *Histogram) Count() uint64 {
	var n uint64
	for _, bucket := range h.Buckets {
		n += bucket.Count
	}
	return n
}

// Quantile returns the latency at a quantile from 0 to 1 by the nearest-rank method, or 0 if there
// were no operations. Failed operations count as FailedLatencyNs, as they do in [Latency].
func (h *Histogram) Quantile(q float64) time.Duration {
	// Subtract one ulp, so that a rounding error cannot push 99.9% of 1,000 above 999.
	rank := max(1, math.Ceil(math.Nextafter(q, 0)*float64(h.Count()+h.Failed)))
	for _, bucket := range h.Buckets {
		count := float64(bucket.Count)
		if rank <= count {
			lower, upper := h.span(bucket)
			return time.Duration(min(int64(math.Ceil(lower+(upper-lower)*rank/count)-1), clampedLatencyNs))
		}
		rank -= count
	}
	if h.Failed > 0 {
		return time.Duration(FailedLatencyNs)
	}
	return 0
}

// Share returns the fraction of the acknowledged operations that took at least from and less than
// to. Pass math.MaxInt64 for no upper limit.
func (h *Histogram) Share(from, to time.Duration) float64 {
	within := 0.0
	for _, bucket := range h.Buckets {
		lower, upper := h.span(bucket)
		if overlap := min(upper, float64(to)) - max(lower, float64(from)); overlap > 0 {
			within += float64(bucket.Count) * overlap / (upper - lower)
		}
	}
	return within / max(1, float64(h.Count()))
}

// Tail returns the number of acknowledged operations that took at least from, and their mean latency in
// nanoseconds. Both are 0 if there are none.
func (h *Histogram) Tail(from time.Duration) (count, meanNs float64) {
	var sumNs float64
	for _, bucket := range h.Buckets {
		lower, upper := h.span(bucket)
		if start := max(lower, float64(from)); start < upper {
			n := float64(bucket.Count) * (upper - start) / (upper - lower)
			count += n
			sumNs += n * (start + upper) / 2
		}
	}
	if count == 0 {
		return 0, 0
	}
	return count, sumNs / count
}

// span returns the half-open range in nanoseconds over which the operations of a bucket are spread.
func (h *Histogram) span(bucket Bucket) (lower, upper float64) {
	first, last := bucketBounds(bucket.UpperNs)
	return float64(first), float64(max(first, min(last, h.MaxNs)) + 1)
}
