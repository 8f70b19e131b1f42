package analysis_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
)

func TestMostDifferent(t *testing.T) {
	// Each link delay has a baseline of its own. The two differ more than any pair that is compared.
	variants := []results.Variant{
		runtest.Baseline("v01", "link-delay=0s/codec=a"),
		runtest.Variant("v02", "link-delay=0s/codec=b", "v01"),
		runtest.Variant("v03", "link-delay=0s/codec=c", "v01"),
		runtest.Baseline("v04", "link-delay=1ms/codec=a"),
		runtest.Variant("v05", "link-delay=1ms/codec=b", "v04"),
	}
	for name, test := range map[string]struct {
		speeds [5]float64 // 0 for a variant that fails
		want   []string
	}{
		"slower":                      {speeds: [5]float64{100, 90, 20, 1, 0.5}, want: []string{"v01", "v03"}},
		"faster":                      {speeds: [5]float64{100, 300, 50, 1, 1}, want: []string{"v01", "v02"}},
		"much larger, but idle":       {speeds: [5]float64{100, 90, 50, 1, 0.1}, want: []string{"v04", "v05"}},
		"a little larger, but idle":   {speeds: [5]float64{100, 90, 12, 1, 0.1}, want: []string{"v01", "v03"}},
		"a variant that fails":        {speeds: [5]float64{100, 80, 0, 1, 1}, want: []string{"v01", "v02"}},
		"a baseline that fails":       {speeds: [5]float64{0, 100, 50, 1, 1}, want: []string{"v02", "v03"}},
		"nothing to compare it with":  {speeds: [5]float64{0, 0, 0, 1, 0}, want: []string{"v04"}},
		"nothing that can be sampled": {},
	} {
		byID := runtest.Throughputs{}
		for i, v := range variants {
			byID[v.ID] = runtest.Scaled(test.speeds[i], runtest.Quiet)
		}
		run := runtest.New(variants, byID)
		for i := range run.Trials {
			trial := &run.Trials[i]
			trial.WindowS = 1
			trial.Processes = map[string]results.Process{"node1": {CPUS: 0.8}, results.ProcessGenerator: {CPUS: 1}}
			if trial.Variant >= "v04" {
				trial.Processes["node1"] = results.Process{CPUS: 0.1}
			}
			if trial.OpsPerS == 0 {
				trial.Downgrade(results.OutcomeFailed, "broken")
			}
		}
		assert.Equal(t, test.want, analysis.MostDifferent(run, new(analysis.Summarize(run))), name)
	}
}
