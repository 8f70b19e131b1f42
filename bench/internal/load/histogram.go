package load

import (
	"bytes"
	"compress/zlib"
	"encoding/base64"
	"encoding/binary"
	"iter"
	"math"
	"math/bits"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// MaxLatency is the largest value that a Histogram can hold. Larger values are clamped to it.
const MaxLatency = time.Minute

const (
	// significantDigits is the decimal precision of a histogram.
	significantDigits = 3
	// bucketsPerOctave is the number of buckets between two consecutive powers of two. Values below
	// 2*bucketsPerOctave have one bucket each.
	bucketsPerOctave = 1024

	// The cookies that identify version 2 of HdrHistogram's plain and compressed encodings.
	encodingCookie           = 0x1c849313
	compressedEncodingCookie = 0x1c849314
)

// Histogram counts latencies in nanoseconds with three significant digits. It is not safe for
// concurrent use.
//
// It has the bucket layout of HdrHistogram, but not its code: hdrhistogram-go takes ten times as
// long to merge and encode histograms, and that work competes with the servers for CPU time. A
// histogram occupies 221 KB, which is too much for one per client, so the clients share GOMAXPROCS
// sets of them.
type Histogram struct {
	counts    []int64
	low, high int // all nonzero buckets are in counts[low:high]
	total     int64
}

// bucketIndex returns the index of the bucket that holds a value.
func bucketIndex(ns int64) int {
	shift := max(0, bits.Len64(uint64(ns))-11)
	return shift*bucketsPerOctave + int(ns>>shift)
}

// bucketUpperBound returns the largest value that falls into a bucket.
func bucketUpperBound(bucket int) int64 {
	shift := max(0, bucket/bucketsPerOctave-1)
	return int64(bucket-shift*bucketsPerOctave+1)<<shift - 1
}

// NewHistogram returns an empty histogram.
func NewHistogram() *Histogram {
	size := bucketIndex(int64(MaxLatency)) + 1
	return &Histogram{counts: make([]int64, size), low: size}
}

// Record adds n occurrences of d, clamped to the range from 0 to MaxLatency.
func (h *Histogram) Record(d time.Duration, n uint64) {
	h.add(bucketIndex(int64(max(0, min(d, MaxLatency)))), int64(n))
}

func (h *Histogram) add(bucket int, n int64) {
	if n > 0 {
		h.counts[bucket] += n
		h.total += n
		h.low = min(h.low, bucket)
		h.high = max(h.high, bucket+1)
	}
}

// Add merges the counts of other into h.
func (h *Histogram) Add(other *Histogram) {
	for i := other.low; i < other.high; i++ {
		h.add(i, other.counts[i])
	}
}

func (h *Histogram) reset() {
	clear(h.counts[min(h.low, h.high):h.high])
	h.low = len(h.counts)
	h.high = 0
	h.total = 0
}

// TotalCount returns the number of recorded values.
func (h *Histogram) TotalCount() int64 { return h.total }

// Max returns the largest value in nanoseconds, or 0 if the histogram is empty.
func (h *Histogram) Max() int64 { return bucketUpperBound(max(1, h.high) - 1) }

// Mean returns the mean in nanoseconds, or 0 if the histogram is empty. Each value counts as the
// midpoint of its bucket.
func (h *Histogram) Mean() float64 { return h.MeanOfLargest(1) }

// MeanOfLargest is like Mean for the given share of the values, such as 0.01 for the largest 1%. If
// that is not a whole number of values, the smallest of them counts in part.
func (h *Histogram) MeanOfLargest(share float64) float64 {
	if h.total == 0 {
		return 0
	}
	count := share * float64(h.total)
	sum := 0.0
	for i, left := h.high-1, count; i >= h.low; i-- {
		n := min(left, float64(h.counts[i]))
		sum += n * float64(bucketUpperBound(i)+bucketUpperBound(i-1)+1) / 2
		left -= n
	}
	return sum / count
}

// Buckets yields the upper bound in nanoseconds and the count of each bucket that is not empty, in
// ascending order.
func (h *Histogram) Buckets() iter.Seq2[int64, uint64] {
	return func(yield func(int64, uint64) bool) {
		for i := h.low; i < h.high; i++ {
			if h.counts[i] > 0 && !yield(bucketUpperBound(i), uint64(h.counts[i])) {
				return
			}
		}
	}
}

// ValueAtPercentile returns a percentile (0 to 100) in nanoseconds, or 0 if the histogram is
// empty. It uses the nearest-rank method, so the p99 of 60 values is the largest of them.
func (h *Histogram) ValueAtPercentile(percentile float64) int64 {
	// Subtract one ulp, so that a rounding error cannot push 99.9% of 1,000 above 999.
	rank := int64(math.Ceil(math.Nextafter(percentile, 0) * float64(h.total) / 100))
	for i := h.low; i < h.high; i++ {
		rank -= h.counts[i]
		if rank <= 0 {
			return bucketUpperBound(i)
		}
	}
	return 0
}

// zlibWriters pools the compressors, because each one occupies 650 KB.
var zlibWriters = sync.Pool{New: func() any {
	w, _ := zlib.NewWriterLevel(nil, zlib.HuffmanOnly) // fails only for an invalid level
	return w
}}

// encode returns the histogram in version 2 of HdrHistogram's compressed encoding, as base64.
func (h *Histogram) encode() string {
	// A run of empty buckets is encoded as its negated length.
	var counts []byte
	emptyRun := h.low
	for i := h.low; i < h.high; i++ {
		if h.counts[i] == 0 {
			emptyRun++
			continue
		}
		if emptyRun > 0 {
			counts = binary.AppendVarint(counts, -int64(emptyRun))
		}
		counts = binary.AppendVarint(counts, h.counts[i])
		emptyRun = 0
	}
	if len(counts) == 0 { // the reference implementation writes at least the first bucket
		counts = binary.AppendVarint(counts, 0)
	}

	var out, compressed bytes.Buffer
	w := zlibWriters.Get().(*zlib.Writer)
	defer zlibWriters.Put(w)
	w.Reset(&compressed)
	// Writes to a bytes.Buffer cannot fail.
	_ = binary.Write(w, binary.BigEndian, []int32{encodingCookie, int32(len(counts)), 0, significantDigits})
	_ = binary.Write(w, binary.BigEndian, []int64{1, int64(MaxLatency), int64(math.Float64bits(1))})
	_, _ = w.Write(counts)
	_ = w.Close()
	_ = binary.Write(&out, binary.BigEndian, []int32{compressedEncodingCookie, int32(compressed.Len())})
	return base64.StdEncoding.EncodeToString(append(out.Bytes(), compressed.Bytes()...))
}

// addHDR merges a histogram that was read from an .hlog file into h. It returns false if the two
// have different bucket layouts.
func (h *Histogram) addHDR(other *hdrhistogram.Histogram) bool {
	snapshot := other.Export()
	if snapshot.SignificantFigures != significantDigits || snapshot.LowestTrackableValue != 1 {
		return false
	}
	for i, n := range snapshot.Counts {
		if n > 0 && i >= len(h.counts) {
			return false
		}
		h.add(i, n)
	}
	return true
}
