package load

import (
	"bytes"
	"compress/zlib"
	"encoding/base64"
	"encoding/binary"
	"math"
	"math/bits"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// MaxLatency is the upper limit of histograms. Longer latencies count as this long.
const MaxLatency = time.Minute

// Histogram counts latencies in nanoseconds to three digits, in the buckets of HdrHistogram. It takes 221 KB: too much
// for one a client, so clients share them by GOMAXPROCS. HdrHistogram's own code takes ten times as long to add and to
// write them, which is work beside the servers.
type Histogram struct {
	counts   []int64
	from, to int // buckets in use
	total    int64
}

// bucketsPerOctave is the number of buckets from a power of two to the next. Lower values have one each.
const bucketsPerOctave = 1024

func bucketIndex(ns int64) int {
	shift := max(0, bits.Len64(uint64(ns))-11)
	return shift*bucketsPerOctave + int(ns>>shift)
}

// bucketUpperBound returns the highest value of a bucket.
func bucketUpperBound(bucket int) int64 {
	shift := max(0, bucket/bucketsPerOctave-1)
	return int64(bucket-shift*bucketsPerOctave+1)<<shift - 1
}

// NewHistogram returns an empty histogram.
func NewHistogram() *Histogram {
	size := bucketIndex(int64(MaxLatency)) + 1
	return &Histogram{counts: make([]int64, size), from: size}
}

// Record counts a value n times. Values beyond a minute count as a minute.
func (h *Histogram) Record(d time.Duration, n uint64) {
	h.add(bucketIndex(int64(max(0, min(d, MaxLatency)))), int64(n))
}

func (h *Histogram) add(bucket int, n int64) {
	if n > 0 {
		h.counts[bucket] += n
		h.total += n
		h.from, h.to = min(h.from, bucket), max(h.to, bucket+1)
	}
}

// Add adds the counts of another histogram.
func (h *Histogram) Add(other *Histogram) {
	for i := other.from; i < other.to; i++ {
		h.add(i, other.counts[i])
	}
}

func (h *Histogram) reset() {
	clear(h.counts[min(h.from, h.to):h.to])
	h.from, h.to, h.total = len(h.counts), 0, 0
}

// TotalCount returns the number of values.
func (h *Histogram) TotalCount() int64 { return h.total }

// Max returns the largest value.
func (h *Histogram) Max() int64 { return bucketUpperBound(max(1, h.to) - 1) }

// Mean returns the mean; 0 without values.
func (h *Histogram) Mean() float64 {
	sum := 0.0
	for i := h.from; i < h.to; i++ {
		sum += float64(h.counts[i]) * float64(bucketUpperBound(i)+bucketUpperBound(i-1)+1) / 2
	}
	return sum / float64(max(h.total, 1))
}

// CountAbove counts the values above a limit.
func (h *Histogram) CountAbove(limit time.Duration) (n uint64) {
	for i := max(h.from, bucketIndex(int64(limit))+1); i < h.to; i++ {
		n += uint64(h.counts[i])
	}
	return n
}

// ValueAtPercentile returns a percentile; 0 without values. Its rank is rounded up: of 60 values, p99 is the largest.
func (h *Histogram) ValueAtPercentile(percentile float64) int64 {
	// One bit less, so that 99.9 % of 1,000 is not a little more than 999.
	rank := int64(math.Ceil(math.Nextafter(percentile, 0) * float64(h.total) / 100))
	for i := h.from; i < h.to; i++ {
		if rank -= h.counts[i]; rank <= 0 {
			return bucketUpperBound(i)
		}
	}
	return 0
}

// zlibWriters are reused, since each takes 650 KB.
var zlibWriters = sync.Pool{New: func() any {
	w, _ := zlib.NewWriterLevel(nil, zlib.HuffmanOnly) // a valid level
	return w
}}

// encode returns the histogram in HdrHistogram's compressed format, version 2.
func (h *Histogram) encode() string {
	var counts []byte
	for i, empty := h.from, h.from; i < h.to; i++ {
		if h.counts[i] == 0 {
			empty++
			continue
		}
		if empty > 0 {
			counts = binary.AppendVarint(counts, -int64(empty))
		}
		counts, empty = binary.AppendVarint(counts, h.counts[i]), 0
	}
	var out, deflated bytes.Buffer
	w := zlibWriters.Get().(*zlib.Writer)
	defer zlibWriters.Put(w)
	w.Reset(&deflated)
	// A buffer takes all that is written.
	_ = binary.Write(w, binary.BigEndian, []int32{0x1c849313, int32(len(counts)), 0, 3})
	_ = binary.Write(w, binary.BigEndian, []int64{1, int64(MaxLatency), int64(math.Float64bits(1))})
	_, _ = w.Write(counts)
	_ = w.Close()
	_ = binary.Write(&out, binary.BigEndian, []int32{0x1c849314, int32(deflated.Len())})
	return base64.StdEncoding.EncodeToString(append(out.Bytes(), deflated.Bytes()...))
}

// addHDR adds the counts of a histogram of an .hlog. It reports whether that has the same buckets.
func (h *Histogram) addHDR(from *hdrhistogram.Histogram) bool {
	s := from.Export()
	if s.SignificantFigures != 3 || s.LowestTrackableValue != 1 {
		return false
	}
	for i, n := range s.Counts {
		if n > 0 && i >= len(h.counts) {
			return false
		}
		h.add(i, n)
	}
	return true
}
