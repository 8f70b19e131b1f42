package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
)

// failShare makes a share of the operations of the first variant fail, and returns what the report
// leads with.
func failShare(r *Report, share float64) string {
	for i := range r.Run.Trials {
		if t := &r.Run.Trials[i]; t.Variant == r.Run.MeasuredVariants()[0].ID {
			t.Errors = uint64(float64(t.Operations) * share / (1 - share))
		}
	}
	Analyze(r)
	return r.Conclusions()[0].Text
}

func TestReportLeadsWithFailures(t *testing.T) {
	for _, r := range []*Report{throughputReport(), topologyReport(), storesReport(), settingsReport()} {
		lead := "70% of the operations failed with " + r.Run.MeasuredVariants()[0].Name + "."
		assert.True(t, strings.HasPrefix(failShare(r, 0.7), lead), r.Conclusions()[0].Text)
		for format, output := range renderBoth(t, r) {
			assert.Contains(t, unwrap(output), lead, format)
			assert.NotContains(t, output, "Peak throughput", format)
		}
	}

	assert.Regexp(t, "^Peak throughput", failShare(throughputReport(), 0.001))
	assert.Contains(t, failShare(throughputReport(), 0.7), "Throughput of the successful operations")

	r := leaderKillReport()
	for _, trial := range r.Run.TrialsOf("v02", results.TrialMeasured) {
		trial.Errors = trial.Operations
	}
	Analyze(r)
	assert.NotContains(t, r.Conclusions()[0].Text, "failed", "failures during a fault are what downtime measures")
}
