package load

import (
	"errors"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/status"
	"pgregory.net/rapid"
)

// TestShardsMergeWithoutLoss checks that the totals do not depend on the number of shards or
// intervals.
func TestShardsMergeWithoutLoss(t *testing.T) {
	const keys = 3
	rapid.Check(t, func(t *rapid.T) {
		r := newRecorder(&Plan{Config: Config{Keys: keys, Rate: 1}}, rapid.IntRange(1, 2).Draw(t, "shards"))
		naive := newCounts(&Config{Rate: 1})
		total := newCounts(&Config{Rate: 1})
		interval := newCounts(&Config{Rate: 1})
		for range rapid.IntRange(0, 20).Draw(t, "operations") {
			op := Op{Kind: rapid.SampledFrom([]Kind{Put, Get}).Draw(t, "kind")}
			errs := []error{nil, errors.New("unknown"), status.Error(99, "new")}
			result := Result{Err: rapid.SampledFrom(errs).Draw(t, "error")}
			took := timing{
				response: time.Duration(rapid.Int64Range(-5, 2*int64(MaxLatency)).Draw(t, "response")),
				service:  time.Duration(rapid.Int64Range(0, int64(MaxLatency)).Draw(t, "service")),
				lag:      time.Duration(rapid.Int64Range(0, 1e6).Draw(t, "lag")),
			}
			(&shard{active: naive}).record(&op, &result, float64(len(op.Value)), &took)
			r.shard(rapid.IntRange(0, 9).Draw(t, "client")).record(&op, &result, float64(len(op.Value)), &took)
			if rapid.IntRange(0, 5).Draw(t, "swap") == 0 {
				r.swap(interval)
				total.add(interval)
				interval.reset()
			}
		}
		r.swap(total)
		for tag, h := range total.byTag {
			require.Equal(t, naive.byTag[tag], h, "histograms %s differ", tag)
		}
		if total.operations != naive.operations || total.errors != naive.errors || total.notFound != naive.notFound {
			t.Fatalf("counts differ: %+v and %+v", total, naive)
		}
		require.EqualValues(t, total.operations, total.response[Put].TotalCount()+total.response[Get].TotalCount())
	})
}

// TestPercentileRank records the values 1 to n, so that each percentile equals its rank. The
// expected ranks come from org.hdrhistogram:HdrHistogram 2.2.2 for Java and hdr-histogram-js 3.0.1.
func TestPercentileRank(t *testing.T) {
	percentiles := []float64{50, 90, 99, 99.9, 100}
	for _, want := range [][]int64{
		{1, 1, 1, 1, 1},
		{1, 2, 2, 2, 2},
		{2, 3, 3, 3, 3},
		{30, 54, 60, 60, 60},
		{50, 90, 99, 100, 100},
		{483, 870, 957, 966, 966},
		{500, 900, 990, 999, 1000},
		{501, 901, 991, 1000, 1001},
	} {
		h := NewHistogram()
		for i := range want[len(want)-1] {
			h.Record(time.Duration(i+1), 1)
		}
		for i, p := range percentiles {
			if got := h.ValueAtPercentile(p); got != want[i] {
				t.Errorf("p%v of %d values is number %d, want %d", p, h.TotalCount(), got, want[i])
			}
		}
	}
	got := NewHistogram().ValueAtPercentile(99)
	assert.Zero(t, got, "p99 of no values is %d", got)
}

func TestMeanOfLargest(t *testing.T) {
	h := NewHistogram()
	assert.Zero(t, h.MeanOfLargest(0.01))
	h.Record(100, 248)
	h.Record(600, 1)
	h.Record(1100, 1)
	assert.InDelta(t, (1100+600+0.5*100)/2.5, h.MeanOfLargest(0.01), 1e-9)
	assert.InDelta(t, 106, h.Mean(), 1e-9)
}

func TestHistogramClampsValues(t *testing.T) {
	h := NewHistogram()
	for _, d := range []time.Duration{-1, 0, 1, time.Minute, time.Minute + 1, time.Hour} {
		h.Record(d, 1)
	}
	assert.EqualValues(t, 6, h.TotalCount())
	assert.True(t, isNear(h.Max(), MaxLatency), "%d", h.Max())
	assert.EqualValues(t, 2, h.counts[0])
}

func TestRecorderConcurrently(t *testing.T) {
	r := newRecorder(&Plan{Config: Config{Keys: 1}}, 2)
	total := newCounts(&Config{})
	const clients, operations = 8, 2000
	var wg sync.WaitGroup
	for i := range clients {
		wg.Go(func() {
			op := Op{Kind: Put}
			took := timing{response: time.Duration(i)}
			for n := range operations {
				r.shard(i).record(&op, &Result{}, float64(len(op.Value)), &took)
				r.acknowledge(0, uint64(n*clients+i))
			}
		})
	}
	done := make(chan struct{})
	go func() { wg.Wait(); close(done) }()
	for running := true; running; {
		select {
		case <-done:
			running = false
		default:
		}
		r.swap(total)
	}
	if n := total.operations; n != clients*operations || total.response[Put].TotalCount() != clients*operations {
		t.Errorf("%d operations, %d values", n, total.response[Put].TotalCount())
	}
	got := r.acked[0].Load()
	assert.EqualValues(t, clients*operations-1, got, "highest revision %d", got)
}

func TestBucketsSkipsEmptyOnes(t *testing.T) {
	h := NewHistogram()
	h.Record(5, 2)
	h.Record(9, 1)
	assert.Equal(t, map[int64]uint64{5: 2, 9: 1}, maps.Collect(h.Buckets()))
}
