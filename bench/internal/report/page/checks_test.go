package page_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
)

func TestPassedChecks(t *testing.T) {
	r := reporttest.LeaderKillReport()
	assert.Empty(t, page.DescribePassedChecks(r), "nothing was checked")

	for i := range r.Run.Trials {
		trial := &r.Run.Trials[i]
		trial.AckedKeys = 1000
		trial.VerifiedKeys = 1000
		trial.Histories = &results.HistoryCheck{Keys: 64, Operations: 500, Indeterminate: 3}
	}
	r.Run.Trials[0].VerifiedKeys = 600
	last := &r.Run.Trials[len(r.Run.Trials)-1]
	last.VerifiedKeys = 0
	last.Unverified = "no node responds"
	all.Analyze(r)
	for format, output := range reporttest.RenderBoth(t, r) {
		for _, want := range []string{
			"Read-back: 8.6k keys sampled (of 10k written), 0 lost.",
			r.Run.TrialName(last) + ": acknowledged keys could not be read back: no node responds",
			"640 per-key histories are linearizable (5k operations, 30 indeterminate).",
		} {
			assert.Contains(t, output, want, format)
		}
	}

	for i := range r.Run.Trials {
		trial := &r.Run.Trials[i]
		trial.VerifiedKeys = 0
		trial.Unverified = "no node responds"
	}
	last.Histories.Inconclusive = 1
	all.Analyze(r)
	assert.Empty(t, page.DescribePassedChecks(r), "no key was read back, and one history is unchecked")
	assert.Contains(t, r.Summary.Warnings.Strings(),
		"events=none, repetition 1 (and 9 other trials): acknowledged keys could not be read back: no node responds")

	last.VerifiedKeys = 1
	last.Violations = []string{"key x was lost"}
	assert.Empty(t, page.DescribePassedChecks(r), "a write was lost")
}

// No passed consistency check may appear next to a violation and contradict it.
func TestViolationSuppressesPassedChecks(t *testing.T) {
	for _, verified := range []int{100, 40} {
		r := reporttest.SettingsReport()
		trial := &r.Run.Trials[0]
		trial.AckedKeys = 100
		trial.VerifiedKeys = verified
		trial.Histories = &results.HistoryCheck{Keys: 4, Operations: 50}
		for format, output := range reporttest.RenderBoth(t, r) {
			assert.Regexp(t, `(?s)Read-back.*linearizable`, output, format)
		}

		trial.Violations = []string{"key 1 is missing"}
		for format, output := range reporttest.RenderBoth(t, r) {
			assert.Contains(t, output, "key 1 is missing", format)
			assert.NotRegexp(t, `Read-back|linearizable`, output, format)
		}
	}
}

// A wide interval is inconclusive, not equivalent. An A/A control with one has checked nothing,
// even if another control has a narrow interval.
func TestWideIntervalsAreInconclusive(t *testing.T) {
	withNoise := func(r *report.Report, variant string) *report.Report {
		for i, trial := range r.Run.TrialsOf(variant, results.TrialMeasured) {
			trial.OpsPerS *= []float64{0.6, 1.1, 0.7, 1.2}[i%4]
		}
		all.Analyze(r)
		return r
	}
	const passed = "A/A control: equivalent within "
	assert.Contains(t, reporttest.RenderText(t, reporttest.ChunkSizeReport()), passed)
	text := reporttest.Unwrap(reporttest.RenderText(t, withNoise(reporttest.ChunkSizeReport(), "v10")))
	assert.NotContains(t, text, passed)
	assert.Contains(t, text, "! A/A control is inconclusive")

	assert.Contains(t, reporttest.Unwrap(reporttest.RenderText(t, withNoise(reporttest.SettingsReport(), "v04"))),
		"=> Keep the baseline: nothing was shown to beat it. With batching=none, throughput is 30% lower.")
	assert.Regexp(t, `hashicorp +[\d.k–]+ +█\S* +inconclusive`,
		reporttest.RenderText(t, withNoise(reporttest.StoresReport(), "v04")))
	assert.Contains(t, reporttest.RenderHTML(t, withNoise(reporttest.ChunkSizeReport(), "v02")),
		">inconclusive</td>")
}

// A cluster that has stalled can't be read back, so the check must not claim all keys.
func TestReadBackNamesStalledClusters(t *testing.T) {
	r := &report.Report{Run: &results.Run{Trials: []results.Trial{{
		LoadResult:  results.LoadResult{AckedKeys: 5},
		CheckResult: results.CheckResult{VerifiedKeys: 5},
	}}}}
	assert.Equal(t, "Read-back: all 5 keys checked, 0 lost.", page.ReadBackCheck(r.Run.Trials))

	r.Run.Trials = append(r.Run.Trials, results.Trial{Limit: &results.Limit{Kind: results.LimitStalls}})
	assert.Equal(t, "Read-back: all 5 keys checked, 0 lost. Stalled clusters were not read back.",
		page.ReadBackCheck(r.Run.Trials))
}

func TestShareOfReadsThatFoundTheirKey(t *testing.T) {
	for _, tt := range []struct {
		reads results.Reads
		want  string
	}{
		{reads: results.Reads{Gets: 1000, Found: 1000}, want: "Gets: 100% of 8k found their key."},
		{reads: results.Reads{Gets: 100_000, Found: 99_999}, want: "Gets: 99.9% of 800k found their key."},
		{reads: results.Reads{Scans: 10, ScannedKeys: 505}, want: "Scans: 50.5 keys on average."},
		{reads: results.Reads{Gets: 1000, Found: 600}, want: "only 60% of the reads found their key"},
		{reads: results.Reads{Scans: 10, EmptyScans: 10}, want: "only 0% of the reads found their key"},
	} {
		r := reporttest.LeaderKillReport()
		for i := range r.Run.Trials {
			r.Run.Trials[i].Reads = tt.reads
		}
		all.Analyze(r)
		for format, output := range reporttest.RenderBoth(t, r) {
			assert.Contains(t, strings.Join(strings.Fields(output), " "), tt.want, format)
		}
	}
}

// renderAll is like RenderBoth, and adds Markdown.
func renderAll(t *testing.T, r *report.Report) map[string]string {
	t.Helper()
	outputs := reporttest.RenderBoth(t, r)
	outputs["Markdown"] = reporttest.Unwrap(reporttest.Render(t, page.Digest(r).WriteMarkdown))
	return outputs
}

func TestIndeterminateHistoriesDoNotPass(t *testing.T) {
	run := reporttest.RunAt(1000)
	run.Trials[0].Histories = &results.HistoryCheck{Keys: 64, Operations: 2000, Indeterminate: 1900}
	for format, output := range renderAll(t, reporttest.NewReport(run)) {
		assert.Contains(t, output, "inconclusive, because 95% of its 2,000 operations are indeterminate", format)
		assert.NotContains(t, output, "histories are linearizable", format)
	}
}

// Every format names a leader change. It is a warning unless an event has preceded it.
func TestLeaderChanges(t *testing.T) {
	for eventS, isWarning := range map[float64]bool{0.2: false, 0.8: true} {
		r := reporttest.LeaderKillReport()
		for _, trial := range r.Run.TrialsOf(r.Run.Variants[1].ID, results.TrialMeasured) {
			trial.Events = []results.Event{{OffsetS: eventS, Action: "stall-disk", Node: 1}}
			trial.LeaderChanges = []results.LeaderChange{{From: 1, To: 3, Phase: results.PhaseWindow, OffsetS: 0.5}}
		}
		all.Analyze(r)
		assert.Equal(t, isWarning, r.Summary.Warnings.Has(warning.LeaderChanged))
		outputs := renderAll(t, r)
		for format, output := range outputs {
			assert.Equal(t, isWarning, strings.Contains(output,
				"repetition 1: the leader changed from node 1 to node 3 about 0.5 s into the measurement"), format)
			assert.Contains(t, output, "node 3 had replaced node 1 as the leader", format)
		}
		assert.Contains(t, outputs["HTML"], "0.50 s: node 3 had replaced node 1 as the leader")
	}
}

// However large an effect is, every format warns about a noisy control.
func TestNoisyControlIsAWarning(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{"a=1": runtest.Quiet, "a=2": runtest.Scaled(2, runtest.Quiet)})
	r := reporttest.NewReport(runtest.WithControl(run, "v01", runtest.MayGain))
	for format, output := range renderAll(t, r) {
		assert.Contains(t, output, "A/A control is inconclusive (95% CI [-15%, ", format)
	}
	assert.Len(t, r.Summary.Warnings, 1)
}
