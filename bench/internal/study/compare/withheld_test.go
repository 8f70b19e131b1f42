package compare_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/gate"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
)

// outputsOf renders a run in every format, each on one line.
func outputsOf(t *testing.T, run *results.Run) map[string]string {
	t.Helper()
	r := reporttest.NewReport(run)
	digest := page.Digest(r)
	var row string
	for _, cells := range reporttest.ReadCSV(t, run) {
		for heading, cell := range cells {
			if cell != "" {
				row += heading + "=" + cell + " "
			}
		}
	}
	return map[string]string{
		"terminal": reporttest.Unwrap(reporttest.RenderText(t, r)),
		"Markdown": reporttest.Unwrap(reporttest.Render(t, digest.WriteMarkdown)),
		"page":     reporttest.Unwrap(reporttest.VisibleText(reporttest.RenderHTML(t, r))),
		"JSON":     reporttest.Unwrap(reporttest.RenderJSON(t, r)),
		"CSV":      row,
	}
}

// statedP99 matches the value of a p99 in any format, or the heading of its column.
const statedP99 = `p99 \d|p99 latency (is|differs|\d)|variant[ |]+p99|"p99-latency-ns": \{|p99 \(ms\)=`

func TestPercentileWithFewSamplesIsInNoOutput(t *testing.T) {
	for opsPerS, want := range map[float64]string{300: "p99", 100: "p90", 10: "p50", 3: "max"} { // in 4 s
		run := runtest.WithMetric(results.MetricP99, reporttest.RunAt(opsPerS))
		assert.Equal(t, want+"-latency-ns", reporttest.NewReport(run).Answer.Results[0].Metric)
		outputs := outputsOf(t, run)
		for format, output := range outputs {
			if want == "p99" {
				assert.Regexp(t, statedP99, output, format)
			} else {
				assert.NotRegexp(t, statedP99, output, "%s at %v ops/s", format, opsPerS)
			}
		}
		if want == "p90" {
			assert.Regexp(t, `p99 is withheld, because it needs 1,000 requests and has only \d{3}; .* --duration [34]s`,
				outputs["terminal"])
		}
	}
}

// Another percentile cannot stand in for the one that a gate protects.
func TestGateDoesNotPassByAWithheldPercentile(t *testing.T) {
	for opsPerS, want := range map[float64]answer.GateStatus{300: answer.GatePassed, 100: answer.GateInconclusive} {
		run := runtest.WithMetric(results.MetricP99, reporttest.RunAt(opsPerS))
		run.Experiment.MaxRegression = 0.5
		assert.Equal(t, want, gate.Evaluate(runtest.Planned(run)).Status, opsPerS)
	}
}

func TestClosedLoopHasNoPercentilesAfterADowntime(t *testing.T) {
	downtime := func(ns int64) func(*results.Trial) { return func(t *results.Trial) { t.DowntimeNs = ns } }
	pause := func(t *results.Trial) { // of 2 s, without an event
		t.WindowS = 4
		t.Series = []results.Point{{Operations: 2500}, {OffsetS: 1}, {OffsetS: 2}, {OffsetS: 3, Operations: 2500}}
	}
	for _, tt := range []struct {
		name, rate, clients string
		edit                func(*results.Trial)
		isWithheld          bool
	}{
		{name: "a downtime", rate: "0", clients: "4", edit: downtime(500e6), isWithheld: true},
		{name: "an unplanned pause", rate: "0", clients: "4", edit: pause, isWithheld: true},
		{name: "an open loop", rate: "5000", clients: "4", edit: downtime(500e6)},
		{name: "too short for the p99", rate: "0", clients: "4", edit: downtime(5e6)},
		{name: "no longer than a request", rate: "0", clients: "500", edit: downtime(100e6)},
	} {
		run := runtest.EditTrials(reporttest.RunAt(5000), "", tt.edit)
		for _, v := range run.Variants {
			v.Config["rate"] = tt.rate
			v.Config["clients"] = tt.clients
		}
		for format, output := range outputsOf(t, run) {
			const percentile = `p50 \d|p50 latency \d|[| ] p50 |"p50-latency-ns": \{|p50 \(ms\)=|Latency by percentile`
			if tt.isWithheld {
				assert.NotRegexp(t, percentile+"|"+statedP99, output, "%s: %s", tt.name, format)
			} else {
				assert.Regexp(t, percentile+"| p50 ", output, "%s: %s", tt.name, format)
			}
		}
	}
}
