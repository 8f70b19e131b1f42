package driver

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/internal/testutil"
)

func TestPutMeter(t *testing.T) {
	const ms = time.Millisecond
	type put struct {
		start, end time.Duration
		size       int
		err        error
	}
	for name, tt := range map[string]struct {
		puts       []put
		fsyncs     []time.Duration // one after the other, from the start
		code       time.Duration   // the sum over all puts
		longStalls uint64
	}{
		"two round trips and two fsyncs": {puts: []put{{end: 12 * ms}}, fsyncs: []time.Duration{4 * ms, 4 * ms}},
		"a slow fsync":                   {puts: []put{{end: 102 * ms}}, fsyncs: []time.Duration{100 * ms}},
		"a short delay":                  {puts: []put{{end: 13 * ms}}, fsyncs: []time.Duration{4 * ms}, code: 5 * ms},
		"a queue that moves":             {puts: []put{{end: 4 * ms}, {end: 8 * ms}, {end: 12 * ms}, {end: 16 * ms}}},
		"no put in flight":               {puts: []put{{end: 2 * ms}, {start: 100 * ms, end: 102 * ms}}},
		"a large put":                    {puts: []put{{end: 60 * ms, size: 1 << 20}}},
		"a failed put":                   {puts: []put{{end: 10 * ms, err: errors.New("no")}}},
		"a stall counts for each put that waits during it": {
			puts:       []put{{end: 104 * ms}, {start: 54 * ms, end: 107 * ms}, {start: 105 * ms, end: 108 * ms}},
			code:       100*ms + 50*ms,
			longStalls: 1,
		},
		"a stall while the disks stay busy": {
			puts:       []put{{end: 101 * ms}},
			fsyncs:     slices.Repeat([]time.Duration{2 * ms}, 50),
			code:       89 * ms,
			longStalls: 1,
		},
		"a backlog that is stored first": {
			puts:   append(slices.Repeat([]put{{end: 82 * ms}}, 32), put{end: ms}),
			fsyncs: slices.Repeat([]time.Duration{10 * ms}, 8),
		},
	} {
		testutil.InVirtualTime(t, func(*testing.T) {
			m := newPutMeter(&PutPath{Unqueued: Cost{Fixed: 2 * ms}, RoundTrip: 2 * ms})
			var all sync.WaitGroup
			var total time.Duration
			for _, p := range tt.puts {
				if p.err == nil {
					total += p.end - p.start
				}
				all.Go(func() {
					time.Sleep(p.start)
					m.timePut(0, p.size, func() response {
						time.Sleep(p.end - p.start)
						return response{err: p.err}
					})
				})
			}
			for _, length := range tt.fsyncs {
				m.timeSync(func(int) { time.Sleep(length) }, func() time.Duration { return 0 })(0)
			}
			all.Wait()

			stages := m.stages.Snapshot()
			var code uint64
			for _, b := range stages.Buckets {
				code += b.Sums[slices.Index(m.stages.Parts, "code")]
			}
			assert.Equal(t, total, time.Duration(stages.Sum), name)
			assert.Equal(t, tt.code, time.Duration(code), name)
			assert.Equal(t, tt.longStalls, m.stalls.Snapshot().Count(), name)
		})
	}
}

// Each put has 33 chunks, which are so small that they would pass for a stall. The second waits for those of the first.
func TestPutMeterNamesTheRoundTripsOfChunks(t *testing.T) {
	const ms = time.Millisecond
	testutil.InVirtualTime(t, func(t *testing.T) {
		m := newPutMeter(&PutPath{
			Unqueued: Cost{Fixed: 3 * ms}, RoundTrip: 2 * ms, ChunkSize: 1 << 10, ChunkRoundTrip: 2 * ms,
		})
		var all sync.WaitGroup
		for _, latency := range []time.Duration{67 * ms, 134 * ms} {
			all.Go(func() {
				m.timePut(16, 32<<10, func() response {
					time.Sleep(latency)
					return response{}
				})
			})
		}
		all.Wait()

		got := map[string]time.Duration{}
		for i, mean := range m.stages.Snapshot().PartMeans(0, 1) {
			got[m.stages.Parts[i]] = time.Duration(2 * mean)
		}
		assert.Equal(t, map[string]time.Duration{
			"hardware": 6 * ms, "chunks": 128 * ms, "behind_chunks": 64 * ms, "queueing": 3 * ms, "code": 0,
		}, got)
	})
}
