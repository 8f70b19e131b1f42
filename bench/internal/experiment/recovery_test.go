package experiment

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// chunking=none stalls only if Raft may build appends above the limit, so each link needs both cases.
func TestCatchUpTriesAppendsWithinTheLimit(t *testing.T) {
	fits := map[string][]bool{} // by link
	for _, v := range mustExpand(t, mustLoad(t, "catch-up")).Measured() {
		if v.Config["chunking"] == "none" {
			link, cfg := v.Config["link-delay"], v.Settings.Node
			fits[link] = append(fits[link], cfg.AppendSize > 0 && cfg.AppendSize < cfg.MaxMessageSize)
		}
	}
	assert.NotEmpty(t, fits)
	for link, cases := range fits {
		assert.ElementsMatch(t, []bool{false, true}, cases, link)
	}
}

// The log must be too short to replace a snapshot, and long enough for the writes during its transfer.
// Otherwise, a low snapshot-rate would be blamed for the choice of log-retention.
func TestSnapshotRetainsTheWritesDuringATransfer(t *testing.T) {
	for _, v := range mustExpand(t, mustLoad(t, "snapshot")).Measured() {
		s := &v.Settings
		valueSize, retention := float64(s.ValueSize.Max()), float64(s.Node.LogRetention)
		data := float64(s.Load.Keys) * valueSize
		assert.Less(t, retention, data, v.Name)
		if s.Node.SnapshotRate > 0 {
			written := data / float64(s.Node.SnapshotRate) * s.Load.Rate * (1 - s.Load.ReadRatio) * valueSize
			assert.Less(t, written, 4*retention, v.Name)
		}
	}
}
