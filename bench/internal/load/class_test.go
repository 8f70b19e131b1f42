package load

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestPutRatioIsWhatTheOthersLeave(t *testing.T) {
	assert.InDelta(t, 0.25, new(Config{ReadRatio: 0.5, ScanRatio: 0.25}).PutRatio(), 0)
	assert.Zero(t, new(Config{ReadRatio: 0.7, ScanRatio: 0.3}).PutRatio(), "a rounding error is not a share")
	assert.Negative(t, new(Config{ReadRatio: 0.7, ScanRatio: 0.7}).PutRatio(), "such ratios must be rejected")
}

func TestWhichLoadsReadAndWrite(t *testing.T) {
	for name, tt := range map[string]struct {
		cfg           Config
		reads, writes bool
	}{
		"puts":               {writes: true},
		"gets":               {cfg: Config{ReadRatio: 1}, reads: true},
		"scans":              {cfg: Config{ScanRatio: 1}, reads: true},
		"inserts":            {cfg: Config{InsertRatio: 1}, writes: true},
		"read-modify-writes": {cfg: Config{RMWRatio: 1}, reads: true, writes: true},
	} {
		assert.Equal(t, tt.reads, tt.cfg.Reads(), name)
		assert.Equal(t, tt.writes, tt.cfg.Writes(), name)
	}
}
