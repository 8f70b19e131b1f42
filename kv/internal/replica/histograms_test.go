package replica

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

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
