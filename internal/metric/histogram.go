package metric

import (
	"math/bits"
	"sync/atomic"
)

// Each power of two is divided into 16 buckets of equal width. A quantile is therefore
// never too small and at most 1/16 too large. Values up to 16 have their own buckets.
const (
	subBits    = 4
	subBuckets = 1 << subBits
	maxBits    = 42 // 4 TiB or 73 minutes in nanoseconds; larger values count as this one
	// Bucket 0 holds the value 0.
	bucketCount = 1 + (maxBits-subBits+1)*subBuckets
)

// bucketIndex returns the bucket of v. As in Prometheus, a bucket includes its upper bound:
// hence v-1.
func bucketIndex(v uint64) int {
	if v == 0 {
		return 0
	}
	u := min(v, 1<<maxBits) - 1
	if u < subBuckets {
		return 1 + int(u)
	}
	shift := bits.Len64(u) - 1 - subBits
	return 1 + shift*subBuckets + int(u>>shift)
}

// upperBound returns the largest value of a bucket.
func upperBound(bucket int) uint64 {
	if bucket <= subBuckets {
		return uint64(bucket)
	}
	shift := (bucket-1)/subBuckets - 1
	return uint64(bucket-shift*subBuckets) << shift
}

// Histogram counts values by size. The zero value is empty and ready to use; it must not be
// copied. All methods are safe for concurrent use. Recording neither blocks nor allocates: it
// takes two atomic additions.
type Histogram struct {
	Parts []string // see NewBreakdown

	sum    atomic.Uint64
	counts [bucketCount]atomic.Uint64
	sums   []atomic.Uint64 // by bucket and part
}

// NewBreakdown returns a histogram of sums that also adds up their parts in each bucket. So it
// shows which parts make slow operations slow. Separate percentiles of the parts can't, because
// they belong to different operations.
func NewBreakdown(parts ...string) *Histogram {
	return &Histogram{Parts: parts, sums: make([]atomic.Uint64, bucketCount*len(parts))}
}

// Record counts a value. Negative values count as 0.
func (h *Histogram) Record(value int64) { h.RecordN(value, 1) }

// RecordN counts n equal values.
func (h *Histogram) RecordN(value int64, n uint64) {
	v := uint64(max(0, value))
	h.sum.Add(v * n)
	h.counts[bucketIndex(v)].Add(n)
}

// RecordParts counts n equal sums, given their parts in the order of Parts. Negative parts
// count as 0.
func (h *Histogram) RecordParts(n uint64, parts ...int64) {
	total := int64(0)
	for _, p := range parts {
		total += max(0, p)
	}
	first := bucketIndex(uint64(total)) * len(h.Parts)
	for i, p := range parts {
		h.sums[first+i].Add(uint64(max(0, p)) * n)
	}
	h.RecordN(total, n)
}

// Snapshot returns the values so far.
func (h *Histogram) Snapshot() Snapshot {
	s := Snapshot{Sum: h.sum.Load()}
	for i := range h.counts {
		n := h.counts[i].Load()
		if n == 0 {
			continue
		}
		b := Bucket{UpperBound: upperBound(i), Count: n}
		for j := range h.Parts {
			b.Sums = append(b.Sums, h.sums[i*len(h.Parts)+j].Load())
		}
		s.Buckets = append(s.Buckets, b)
	}
	return s
}
