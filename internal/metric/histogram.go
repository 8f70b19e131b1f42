package metric

import (
	"math/bits"
	"sync/atomic"
)

// The buckets are log-linear, as in HdrHistogram: each power of two is divided into 16 sub-buckets
// of equal width. A quantile is therefore never underestimated, and overestimated by at most 1/16.
// Each value from 0 to 16 has its own bucket.
const (
	subBucketBits = 4
	subBuckets    = 1 << subBucketBits
	// maxValueBits limits the range to 4 TiB, or 73 minutes in nanoseconds. Larger values fall into
	// the last bucket.
	maxValueBits = 42
	bucketCount  = 1 + (maxValueBits-subBucketBits+1)*subBuckets // the first bucket holds only 0
)

// bucketIndex returns the index of the bucket that holds v.
func bucketIndex(v uint64) int {
	if v == 0 {
		return 0
	}
	// Subtracting 1 makes upper bounds inclusive, as they are in Prometheus.
	v = min(v, 1<<maxValueBits) - 1
	if v < subBuckets {
		return 1 + int(v)
	}
	shift := bits.Len64(v) - 1 - subBucketBits
	return 1 + shift*subBuckets + int(v>>shift)
}

// upperBound returns the largest value in the bucket with the given index.
func upperBound(index int) uint64 {
	if index <= subBuckets {
		return uint64(index)
	}
	shift := (index-1)/subBuckets - 1
	return uint64(index-shift*subBuckets) << shift
}

// Histogram records the distribution of non-negative values. The zero value is empty and ready to
// use, and must not be copied. All methods are safe for concurrent use. Recording a value takes at
// most two atomic additions, and neither blocks nor allocates.
type Histogram struct {
	// Parts names the components of each value; see [NewBreakdown]. It must not be modified.
	Parts []string

	sum      atomic.Uint64
	counts   [bucketCount]atomic.Uint64
	partSums []atomic.Uint64 // indexed by bucket*len(Parts) + part
}

// NewBreakdown returns a histogram for values that are sums of the named parts, such as a latency
// that consists of several stages. Each bucket also accumulates every part, which shows what makes
// slow operations slow. A separate histogram for each part cannot show that, because the tails of
// those histograms come from different operations.
func NewBreakdown(parts ...string) *Histogram {
	return &Histogram{Parts: parts, partSums: make([]atomic.Uint64, bucketCount*len(parts))}
}

// Record records one value. A negative value counts as 0.
func (h *Histogram) Record(value int64) { h.RecordN(value, 1) }

// RecordN records a value n times. A negative value counts as 0.
func (h *Histogram) RecordN(value int64, n uint64) {
	v := uint64(max(0, value))
	if v > 0 {
		h.sum.Add(v * n)
	}
	h.counts[bucketIndex(v)].Add(n)
}

// RecordParts records the sum of parts n times. The parts must be given in the order of h.Parts. A
// negative part counts as 0.
func (h *Histogram) RecordParts(n uint64, parts ...int64) {
	total := int64(0)
	for _, part := range parts {
		total += max(0, part)
	}
	offset := bucketIndex(uint64(total)) * len(h.Parts)
	for i, part := range parts {
		if part > 0 {
			h.partSums[offset+i].Add(uint64(part) * n)
		}
	}
	h.RecordN(total, n)
}

// Snapshot returns a copy of the values recorded so far. It is not atomic: a value that is being
// recorded concurrently may be included in the sum but not in the counts, or vice versa.
func (h *Histogram) Snapshot() Snapshot {
	s := Snapshot{Sum: h.sum.Load()}
	for i := range h.counts {
		count := h.counts[i].Load()
		if count == 0 {
			continue
		}
		bucket := Bucket{UpperBound: upperBound(i), Count: count}
		for part := range h.Parts {
			bucket.Sums = append(bucket.Sums, h.partSums[i*len(h.Parts)+part].Load())
		}
		s.Buckets = append(s.Buckets, bucket)
	}
	return s
}
