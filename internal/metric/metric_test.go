package metric

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// Every value belongs to one bucket, and bucket bounds are as precise as documented.
func TestBuckets(t *testing.T) {
	for i := 1; i < bucketCount; i++ {
		low := upperBound(i-1) + 1
		high := upperBound(i)
		require.Equal(t, i, bucketIndex(low))
		require.Equal(t, i, bucketIndex(high))
		if high > subBuckets && float64(high-low+1) > float64(high)/subBuckets {
			t.Errorf("bucket %d is %d to %d: wider than 1/16 of its upper bound", i, low, high)
		}
	}
	top := upperBound(bucketCount - 1)
	require.EqualValues(t, 1<<maxValueBits, top, "the last bucket ends at %d", top)
	require.Equal(t, bucketCount-1, bucketIndex(math.MaxUint64), "the last bucket ends at %d", top)
}

// A histogram's statistics match those computed from the sorted values.
func TestHistogramAgainstValues(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		values := rapid.SliceOfN(rapid.Int64Range(-1, 1<<40), 1, 200).Draw(t, "values")
		cut := rapid.IntRange(0, len(values)).Draw(t, "cut")
		h := new(Histogram)
		var before Snapshot
		var sum uint64
		for i, v := range values {
			if i == cut {
				before = h.Snapshot()
			}
			h.Record(v)
			values[i] = max(0, v)
			sum += uint64(values[i])
		}
		if cut == len(values) {
			before = h.Snapshot()
		}
		s := h.Snapshot()
		require.Equal(t, uint64(len(values)), s.Count())
		require.Equal(t, sum, s.Sum)
		after := new(Histogram)
		for _, v := range values[cut:] {
			after.Record(v)
		}
		diff := cmp.Diff(after.Snapshot(), s.Sub(before))
		require.Equal(t, "", diff, "values after the cut (-want +got):\n%s", diff)
		require.Empty(t, cmp.Diff(s, before.Merge(after.Snapshot())))
		slices.Sort(values)
		for _, q := range []float64{0, 0.5, 0.99, 1} {
			exact := uint64(values[max(0, int(math.Ceil(q*float64(len(values))))-1)])
			if got := s.Quantile(q); got < exact || float64(got-exact) > float64(exact)/(subBuckets-1)+1 {
				t.Fatalf("quantile %g is %d, but the exact value is %d", q, got, exact)
			}
		}
		bound := uint64(1) << rapid.IntRange(0, 40).Draw(t, "bound")
		want, _ := slices.BinarySearch(values, int64(bound)+1)
		got := s.CountUpTo(bound)
		require.Equal(t, uint64(want), got, "%d up to %d, want %d", got, bound, want)
	})
}

func TestHistogramConcurrentUse(t *testing.T) {
	h := new(Histogram)
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for i := range 1000 {
				h.RecordN(int64(i), 2)
			}
		})
	}
	for range 10 {
		n := h.Snapshot().Count()
		assert.True(t, n <= 8000, "%d counted", n)
	}
	wg.Wait()
	if s := h.Snapshot(); s.Count() != 8000 || s.Sum != 4*2*999*1000/2 {
		t.Errorf("%d values, sum %d", s.Count(), s.Sum)
	}
}

func TestEmptySnapshot(t *testing.T) {
	var s Snapshot
	if s.Count() != 0 || s.Mean() != 0 || s.Quantile(0.5) != 0 {
		t.Errorf("empty snapshot has count %d, mean %g, median %d", s.Count(), s.Mean(), s.Quantile(0.5))
	}
}

func TestEach(t *testing.T) {
	h := new(Histogram)
	from := struct {
		Plain   string
		Frames  uint64        `counter:"frames" usage:"frames sent"`
		Took    time.Duration `counter:"fsync_nanos" usage:"time spent"`
		Up      bool          `gauge:"connected" usage:"whether it is"`
		Latency *Histogram    `histogram:"latency_nanos" usage:"how long"`
		Live    atomic.Uint64 `counter:"dials" usage:"connections opened"`
		Sizes   Histogram     `histogram:"frame_bytes" usage:"how large"`
	}{Frames: 3, Took: 5 * time.Microsecond, Up: true, Latency: h}
	from.Live.Store(7)
	want := []Metric{
		{Kind: KindCounter, Name: "frames", Usage: "frames sent", Value: 3},
		{Kind: KindCounter, Name: "fsync_nanos", Usage: "time spent", Value: 5000},
		{Kind: KindGauge, Name: "connected", Usage: "whether it is", Value: 1},
		{Kind: KindHistogram, Name: "latency_nanos", Usage: "how long", Histogram: h},
		{Kind: KindCounter, Name: "dials", Usage: "connections opened", Value: 7},
		{Kind: KindHistogram, Name: "frame_bytes", Usage: "how large", Histogram: &from.Sizes},
	}
	var got []Metric
	Each(&from, func(m Metric) { got = append(got, m) })
	assert.Equal(t, want, got)
	assert.Equal(t, "nanos", want[1].Unit())
	assert.True(t, want[1].IsDuration())
	assert.Equal(t, "frames", want[0].Unit())
}

func TestRecordDoesNotAllocate(t *testing.T) {
	h := new(Histogram)
	n := testing.AllocsPerRun(1000, func() { h.RecordN(12345, 3) })
	assert.EqualValues(t, 0, n, "%.1f allocations", n)
}

// BenchmarkRecord compares Histogram with a Prometheus native histogram of similar resolution.
func BenchmarkRecord(b *testing.B) {
	native := prometheus.NewHistogram(prometheus.HistogramOpts{Name: "x", NativeHistogramBucketFactor: 1.07})
	for _, h := range []struct {
		name   string
		record func(int64)
	}{
		{name: "raftlab", record: new(Histogram).Record},
		{name: "prometheus", record: func(v int64) { native.Observe(float64(v)) }},
	} {
		b.Run("histogram="+h.name, func(b *testing.B) {
			b.ReportAllocs()
			for i := int64(0); b.Loop(); i += 1021 {
				h.record(i & (1<<20 - 1))
			}
		})
	}
}
