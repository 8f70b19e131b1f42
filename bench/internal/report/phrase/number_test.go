package phrase

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
)

func TestSuggestedDuration(t *testing.T) {
	for seconds, want := range map[float64]string{0.02: "100ms", 1.6: "1.6s", 2.083837588: "2.1s", 100: "1m40s"} {
		assert.Equal(t, want, humanize.SuggestedDuration(seconds).String())
	}
}

func TestDelta(t *testing.T) {
	for want, ratio := range map[string]stats.Estimate{
		"-86% [-88%, -85%]": {Center: 0.14, Lo: 0.12, Hi: 0.15},
		"+0.6% [-2%, +3%]":  {Center: 1.006, Lo: 0.98, Hi: 1.03},
		"0%":                {Center: 1, Lo: 0.9999, Hi: 1.0001},
		"2.3x [1.9x, 2.6x]": {Center: 2.3, Lo: 1.9, Hi: 2.6},
	} {
		ratio.Confidence = stats.Confidence
		assert.Equal(t, want, Join(" ", Delta(ratio), DeltaBounds(ratio)))
	}
}

func TestValueOfByteRateIsInMegabytes(t *testing.T) {
	assert.Equal(t, "45.2", Value(results.MetricByKey(results.MetricBytesPerSecond), 45.2e6))
}

func TestIntervalWhoseEndsPrintAlikeIsOmitted(t *testing.T) {
	e := stats.Estimate{Center: 0.34, Lo: 0.339, Hi: 0.341, Confidence: stats.Confidence}
	assert.Empty(t, CI(e))
	assert.Empty(t, Range(e, humanize.Percent))
	e.Hi = 0.35
	assert.Equal(t, "95% CI [-66%, -65%]", CI(e))
	assert.Equal(t, "34%–35%", Range(e, humanize.Percent))
}
