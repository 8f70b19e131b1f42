package analysis_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis"
)

func TestLoadValue(t *testing.T) {
	for value, want := range map[string]float64{"16": 16, "1KiB": 1024, "100-300": 200, "100:3+500:1": 200, "auto": 0} {
		assert.InDelta(t, want, analysis.LoadValue(value), 1e-9, value)
	}
}
