package phrase

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis/answer"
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
		"-97% within 1%":    {Center: 0.03, Lo: 0.027, Hi: 0.033},
		"11.2x within 1%":   {Center: 11.2, Lo: 11.2, Hi: 11.2},
		"2.1x within 2%":    {Center: 2.1, Lo: 2.06, Hi: 2.14},
		"2.3x [1.9x, 2.6x]": {Center: 2.3, Lo: 1.9, Hi: 2.6},
	} {
		ratio.Confidence = stats.Confidence
		assert.Equal(t, want, Join(" ", Delta(ratio), DeltaBounds(ratio)))
	}
}

func TestValueOfByteRateIsInMegabytes(t *testing.T) {
	assert.Equal(t, "45.2", Value(results.MetricByKey(results.MetricBytesPerSecond), 45.2e6))
}

func TestIntervalWhoseEndsPrintAlike(t *testing.T) {
	e := stats.Estimate{Center: 0.34, Lo: 0.339, Hi: 0.341, Confidence: stats.Confidence}
	assert.Equal(t, "95% CI within 1%", CI(e))
	assert.Empty(t, CI(e.WithoutInterval()))
	assert.Empty(t, Range(e, humanize.Percent))
	e.Hi = 0.35
	assert.Equal(t, "95% CI [-66%, -65%]", CI(e))
	assert.Equal(t, "34%–35%", Range(e, humanize.Percent))
}

func TestExactChangeSaysHowExactItIs(t *testing.T) {
	exactly := func(ratio float64) *answer.Comparison {
		e := stats.Estimate{Center: ratio, Lo: ratio, Hi: ratio, Confidence: stats.Confidence, N: 4}
		return &answer.Comparison{
			Name: "a=b", Metric: results.MetricThroughput, Ratio: e, Verdict: e.Verdict(stats.HigherIsBetter),
		}
	}
	change, interval := ChangeCells(exactly(5.6))
	assert.Equal(t, []string{"5.6x", "within 1%"}, []string{change, interval})
	assert.Equal(t, "a=b raises throughput 5.6x (95% CI within 1%)", Comparison(exactly(5.6)))
	assert.Equal(t, "a=b is equivalent within 1%", Comparison(exactly(1)))
}
