package report_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/reporttest"
)

// failShare makes a share of the operations of the first variant fail, and returns what the report
// leads with.
func failShare(r *report.Report, share float64) string {
	for i := range r.Run.Trials {
		if t := &r.Run.Trials[i]; t.Variant == r.Run.MeasuredVariants()[0].ID {
			t.Errors = uint64(float64(t.Operations) * share / (1 - share))
		}
	}
	all.Analyze(r)
	return r.Conclusions()[0].Text
}

func TestReportLeadsWithFailures(t *testing.T) {
	for _, r := range []*report.Report{
		reporttest.ThroughputReport(), reporttest.TopologyReport(), reporttest.StoresReport(), reporttest.SettingsReport(),
	} {
		lead := "70% of the operations failed with " + r.Run.MeasuredVariants()[0].Name + "."
		assert.True(t, strings.HasPrefix(failShare(r, 0.7), lead), r.Conclusions()[0].Text)
		for format, output := range reporttest.RenderBoth(t, r) {
			assert.Contains(t, reporttest.Unwrap(output), lead, format)
			assert.NotContains(t, output, "Peak throughput", format)
		}
	}

	assert.Regexp(t, "^Peak throughput", failShare(reporttest.ThroughputReport(), 0.001))
	assert.Contains(t, failShare(reporttest.ThroughputReport(), 0.7), "Throughput of the successful operations")

	r := reporttest.LeaderKillReport()
	for _, trial := range r.Run.TrialsOf("v02", results.TrialMeasured) {
		trial.Errors = trial.Operations
	}
	all.Analyze(r)
	assert.NotContains(t, r.Conclusions()[0].Text, "failed", "failures during a fault are what downtime measures")
}
