package analysis_test

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

func TestDoubt(t *testing.T) {
	const baseline, candidate = 0, 1
	for name, tt := range map[string]struct {
		slowed  int // the variant that was twice as fast for 3 s
		metric  string
		ratio   float64
		claim   analysis.Claim
		inDoubt bool
	}{
		"a gain":         {slowed: candidate, ratio: 1.5, claim: analysis.ClaimBetter, inDoubt: true},
		"a larger gain":  {slowed: candidate, ratio: 3, claim: analysis.ClaimBetter},
		"a loss":         {slowed: candidate, ratio: 0.8, claim: analysis.ClaimWorse},
		"a loss to it":   {slowed: baseline, ratio: 0.8, claim: analysis.ClaimWorse, inDoubt: true},
		"a gain over it": {slowed: baseline, ratio: 1.5, claim: analysis.ClaimBetter, inDoubt: true},
		"p99": {
			slowed: candidate, metric: results.MetricP99, ratio: 0.1, claim: analysis.ClaimBetter, inDoubt: true,
		},
	} {
		run := &results.Run{Variants: []results.Variant{{ID: "a"}, {ID: "b", BaselineID: "a"}}}
		run.Variants[tt.slowed].Slowdown = &results.Slowdown{Factor: 2, AfterS: 3}
		for _, v := range run.Variants {
			trial := results.Trial{Variant: v.ID, Kind: results.TrialMeasured, Operations: 1, LoadS: 5, WindowS: 1}
			run.Trials = append(run.Trials, trial)
		}
		c := &analysis.Comparison{Variant: "b", Baseline: "a", Metric: cmp.Or(tt.metric, results.MetricThroughput)}
		c.Ratio = stats.Estimate{Lo: tt.ratio, Hi: tt.ratio}
		assert.Equal(t, tt.inDoubt, analysis.Doubt(run, c, tt.claim, nil) != nil, name)
	}
}
