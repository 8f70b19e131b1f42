package page_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/golden"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
)

// Each kind of experiment has the same conclusion in the terminal, on the page and in JSON, and no
// line is too wide for the terminal.
func TestGolden(t *testing.T) {
	reports := map[string]*report.Report{
		"throughput": reporttest.ThroughputReport(),
		"comparison": reporttest.ChunkSizeReport(),
		"stores":     reporttest.StoresReport(),
		"downtime":   reporttest.FailoverReport(),
	}
	for name, r := range reports {
		t.Run(name, func(t *testing.T) {
			text := reporttest.RenderText(t, r)
			page := reporttest.VisibleText(reporttest.RenderHTML(t, r))
			encoded := reporttest.RenderJSON(t, r)
			for format, output := range map[string]string{"text": text, "HTML": page, "JSON": encoded} {
				assert.Contains(t, reporttest.Unwrap(output), r.Conclusions()[0].Text, format)
			}
			for line := range strings.SplitSeq(text, "\n") {
				assert.LessOrEqual(t, utf8.RuneCountInString(line), doc.TextWidth, line)
			}

			encoded, _, _ = strings.Cut(encoded, ` "variants": [`) // the text already shows their metrics
			got := text + "\n--- page\n" + page + "\n--- JSON\n" + encoded
			golden.Check(t, filepath.Join("testdata", name+".txt"), got)
		})
	}
}

// An inconclusive gate suggests enough repetitions for a result that needs no caveat.
func TestGateSuggestsRepetitions(t *testing.T) {
	r := reporttest.ChunkSizeReport()
	r.Run.Experiment.MaxRegression = 0.02
	r.Run.Trials = slices.DeleteFunc(r.Run.Trials, func(t results.Trial) bool { return t.Repetition > 2 })
	reporttest.Replan(r)
	assert.Regexp(t, "Narrow the intervals .* --repetitions 32\n", reporttest.RenderText(t, r))
}

// An interrupted run still gets a report, which says that it is incomplete.
func TestIncompleteRun(t *testing.T) {
	r := reporttest.ChunkSizeReport()
	r.Run.Complete = false
	r.Run.Trials = r.Run.Trials[:8] // less than one repetition, which says nothing about the noise
	all.Analyze(r)
	assert.Regexp(t, "Repeat the full run .* --repetitions 4\n", reporttest.RenderText(t, r))

	run := reporttest.ChunkSizeReport().Run
	run.Complete = false
	run.Trials = run.Trials[:30]
	run.TrialsCompleted = 30
	dir := filepath.Join(t.TempDir(), "run #1") // needs quoting in a shell
	runtest.Save(t, dir, run)
	r, err := all.Load(dir)
	require.NoError(t, err)

	pagePath := filepath.Join(dir, page.HTMLFile)
	hint := " '" + pagePath + "'\n"
	assert.NotContains(t, reporttest.RenderText(t, r), hint, "the page does not exist yet")
	require.NoError(t, page.Save(r))
	assert.Contains(t, reporttest.RenderText(t, r), hint)

	page, err := os.ReadFile(pagePath)
	require.NoError(t, err)
	assert.Contains(t, string(page), fmt.Sprintf("30 of %d planned trials", run.TrialsPlanned))
}

// A run that ended before its first trial, or that has no axes, still gets a report.
func TestEmptyRuns(t *testing.T) {
	v := results.Variant{ID: "v01", Name: "default", Role: results.RoleMeasured}
	run := &results.Run{Variants: []results.Variant{v}}
	variants := []answer.VariantSummary{{Variant: v}}
	unknown := answer.Result{Metric: results.MetricThroughput, Best: "x"}
	for name, r := range map[string]*report.Report{
		"no variants": {Run: &results.Run{}},
		"one variant": {Run: run, Summary: answer.Summary{Variants: variants}},
		"unknown variant": {
			Run: run, Summary: answer.Summary{Variants: variants}, Answer: answer.Answer{Results: []answer.Result{unknown}},
		},
	} {
		for format, output := range reporttest.RenderBoth(t, r) {
			assert.NotRegexp(t, `NaN|Inf\b`, output, "%s, %s", name, format)
		}
	}
}

// Every format shows the downtime and the operations that failed.
func TestDowntime(t *testing.T) {
	outputs := reporttest.RenderBoth(t, reporttest.LeaderKillReport())
	for format, output := range outputs {
		for _, want := range []string{"downtime", "errors", "221 ms"} {
			assert.Contains(t, output, want, format)
		}
	}
	assert.Contains(t, outputs["text"], "kill leader at 500ms 221 ms")
	assert.Contains(t, outputs["HTML"], "repetition 3: node 2, the leader, was killed at 0.51 s")
	assert.Contains(t, outputs["HTML"], `class="rule"`)
	assert.Contains(t, outputs["HTML"], "1–4 per repetition")
}

// Election timeouts are shown as durations, and the dot plot shows the primary metric.
func TestFailover(t *testing.T) {
	outputs := reporttest.RenderBoth(t, reporttest.FailoverReport())
	for format, output := range outputs {
		assert.Contains(t, output, "15 (election timeout 300 ms)", format)
	}
	assert.Contains(t, outputs["HTML"], `title="`+results.MetricByKey(results.MetricDowntime).Title+`"`)
}

// A downtime that is only a lower bound is marked as one in every format.
func TestCensoredDowntime(t *testing.T) {
	r := reporttest.LeaderKillReport()
	for _, trial := range r.Run.TrialsOf("v02", results.TrialMeasured) {
		trial.CensoredMetrics = []string{results.MetricDowntime}
	}
	all.Analyze(r)
	for format, output := range reporttest.RenderBoth(t, r) {
		assert.Contains(t, output, "at least 221 ms", format)
		assert.NotContains(t, strings.ReplaceAll(output, "at least 221 ms", ""), "221 ms", format)
	}
	assert.Contains(t, reporttest.RenderJSON(t, r), `"censored": true`)
}
