package replica

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/internal/metric"
	"raftlab/kv"
)

// Small and large writes can arrive together and share an entry.
func TestWritesAreRecordedBySize(t *testing.T) {
	h := newHistograms()
	p := &pendingEntry{}
	for _, size := range []int{1000, 1024, 1025, 1000} {
		p.add(&Write{Command: kv.Command{Value: make([]byte, size)}})
	}
	h.recordWrites(p, 10, 20, 30)

	counts := map[string]uint64{}
	h.WritesBySize.Each("write_nanos", func(name string, h *metric.Histogram) { counts[name] = h.Snapshot().Count() })
	assert.Equal(t, map[string]uint64{"size_1024_write_nanos": 3, "size_2048_write_nanos": 1}, counts)
}

// Commands in one entry that arrived at different times have different queueing delays.
func TestRecordWrites(t *testing.T) {
	h := newHistograms()
	p := &pendingEntry{
		proposedAt: 100,
		commitTiming: commitTiming{
			lateReleases: []release{{to: 3, at: 150}, {to: 2, at: 200}},
			decidedBy:    2,
			diskWait:     600,
		},
		arrivals: []arrival{{at: 70, writes: 1}, {at: 40, writes: 2}},
		refs:     make([]waiterRef, 3),
	}
	h.recordWrites(p, 1100, 1107, 1110)
	total := h.Writes.Snapshot()
	assert.EqualValues(t, 3, total.Count())
	assert.Equal(t, []float64{(30 + 2*60) / 3., 100, 300, 600, 7, 3}, total.PartMeans(0, 1))
	assert.EqualValues(t, 3, h.Apply.Snapshot().Count())
	assert.EqualValues(t, 3, h.Respond.Snapshot().Count())
}
