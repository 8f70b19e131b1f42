package replica

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// Commands that arrived at different times have their own wait.
func TestRecordWrites(t *testing.T) {
	h := newHistograms()
	p := &pendingEntry{proposedAt: 100, arrivals: []arrival{{70, 1}, {40, 2}}, refs: make([]waiterRef, 3)}
	h.recordWrites(p, 1100, 1107, 1110)
	whole := h.Writes.Snapshot()
	assert.EqualValues(t, 3, whole.Count())
	assert.Equal(t, []float64{(30 + 2*60) / 3., 1000, 7, 3}, whole.PartMeans(0, 1))
	assert.EqualValues(t, 3, h.Apply.Snapshot().Count())
	assert.EqualValues(t, 3, h.Respond.Snapshot().Count())
}
