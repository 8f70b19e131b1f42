package report

import (
	"encoding/json"
	"fmt"
	"html"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/judge"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/golden"
	"raftlab/bench/internal/testsupport/runtest"
)

var (
	hiddenElement = regexp.MustCompile(`(?s)<(style|svg|details|head)\b.*?</(style|svg|details|head)>`)
	anyTag        = regexp.MustCompile(`<[^>]*>`)
	blockEnd      = regexp.MustCompile(`</(p|tr|h[1-3]|li|div)>`)
)

// visibleText returns the text that a page shows above its table of variants, one block per line.
func visibleText(page string) string {
	page, _, _ = strings.Cut(page, `<h2 id="variants"`)
	var text strings.Builder
	for _, block := range blockEnd.Split(hiddenElement.ReplaceAllString(page, " "), -1) {
		if line := unwrap(html.UnescapeString(anyTag.ReplaceAllString(block, " "))); line != "" {
			text.WriteString(line + "\n")
		}
	}
	return text.String()
}

// Each kind of experiment has the same conclusion in the terminal, on the page and in JSON, and no
// line is too wide for the terminal.
func TestGolden(t *testing.T) {
	reports := map[string]*Report{
		"throughput": throughputReport(),
		"comparison": chunkSizeReport(),
		"stores":     storesReport(),
		"downtime":   failoverReport(),
	}
	for name, r := range reports {
		t.Run(name, func(t *testing.T) {
			text := renderText(t, r)
			page := visibleText(renderHTML(t, r))
			encoded := renderJSON(t, r)
			for format, output := range map[string]string{"text": text, "HTML": page, "JSON": encoded} {
				assert.Contains(t, unwrap(output), r.Conclusions()[0].Text, format)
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
	r := chunkSizeReport()
	r.Run.Experiment.MaxRegression = 0.02
	r.Run.Trials = slices.DeleteFunc(r.Run.Trials, func(t results.Trial) bool { return t.Repetition > 2 })
	replan(r)
	assert.Regexp(t, "Narrow the intervals .* --repetitions 32\n", renderText(t, r))
}

// An interrupted run still gets a report, which says that it is incomplete.
func TestIncompleteRun(t *testing.T) {
	r := chunkSizeReport()
	r.Run.Complete = false
	r.Run.Trials = r.Run.Trials[:8] // less than one repetition, which says nothing about the noise
	Analyze(r)
	assert.Regexp(t, "Repeat the full run .* --repetitions 4\n", renderText(t, r))

	run := chunkSizeReport().Run
	run.Complete = false
	run.Trials = run.Trials[:30]
	run.TrialsCompleted = 30
	dir := filepath.Join(t.TempDir(), "run #1") // needs quoting in a shell
	runtest.Save(t, dir, run)
	r, err := Load(dir)
	require.NoError(t, err)

	pagePath := filepath.Join(dir, HTMLFile)
	hint := " '" + pagePath + "'\n"
	assert.NotContains(t, renderText(t, r), hint, "the page does not exist yet")
	require.NoError(t, r.Save())
	assert.Contains(t, renderText(t, r), hint)

	page, err := os.ReadFile(pagePath)
	require.NoError(t, err)
	assert.Contains(t, string(page), fmt.Sprintf("30 of %d planned trials", run.TrialsPlanned))
}

// A run that ended before its first trial, or that has no axes, still gets a report.
func TestEmptyRuns(t *testing.T) {
	v := results.Variant{ID: "v01", Name: "default", Role: results.RoleMeasured}
	run := &results.Run{Variants: []results.Variant{v}}
	variants := []analysis.VariantSummary{{Variant: v}}
	unknown := judge.Result{Metric: results.MetricThroughput, Best: "x"}
	for name, r := range map[string]*Report{
		"no variants": {Run: &results.Run{}},
		"one variant": {Run: run, Summary: analysis.Summary{Variants: variants}},
		"unknown variant": {
			Run: run, Summary: analysis.Summary{Variants: variants}, Answer: judge.Answer{Results: []judge.Result{unknown}},
		},
	} {
		for format, output := range renderBoth(t, r) {
			assert.NotRegexp(t, `NaN|Inf\b`, output, "%s, %s", name, format)
		}
	}
}

// The JSON has the same metrics and wording as the other formats, and every lost write.
func TestJSON(t *testing.T) {
	r := settingsReport()
	r.Run.Trials[0].Violations = []string{"key 1 is missing"}
	for _, trial := range r.Run.TrialsOf("v04", results.TrialMeasured) {
		trial.Downgrade(results.OutcomeFailed, "too large")
	}
	Analyze(r)
	encoded := renderJSON(t, r)
	assert.Equal(t, 5, strings.Count(encoded, `"ratio":`), "two rows, the defeat of each, and the pair")

	var got jsonDocument
	require.NoError(t, json.Unmarshal([]byte(encoded), &got))
	require.Len(t, got.Results, 1)
	assert.Equal(t, r.Answer.Results[0], got.Results[0].Result)
	assert.Equal(t, r.Conclusions()[0].Text, got.Results[0].Conclusion)
	assert.Equal(t, r.Summary.Variants[1].Metrics, got.Variants[1].Metrics)
	assert.Equal(t, []string{"v01, repetition 1: key 1 is missing"}, got.Violations)
	assert.Equal(t, []string{"codec=proto failed: too large"}, got.Failures)
}

// Analyzing the same run again yields the same numbers, to the last digit.
func TestJSONIsReproducible(t *testing.T) {
	r := topologyReport()
	first := renderJSON(t, r)
	for range 5 {
		Analyze(r)
		require.Equal(t, first, renderJSON(t, r))
	}
}

// Every format shows the downtime and the operations that failed.
func TestDowntime(t *testing.T) {
	outputs := renderBoth(t, leaderKillReport())
	for format, output := range outputs {
		for _, want := range []string{"downtime", "errors", "221 ms"} {
			assert.Contains(t, output, want, format)
		}
	}
	assert.Contains(t, outputs["text"], `events="kill leader at 500ms" 221 ms`)
	assert.Contains(t, outputs["HTML"], "repetition 3: node 2, the leader, was killed at 0.51 s")
	assert.Contains(t, outputs["HTML"], `class="rule"`)
	assert.Contains(t, outputs["HTML"], "1–4 per repetition")
}

// Election timeouts are shown as durations, and the dot plot shows the primary metric.
func TestFailover(t *testing.T) {
	outputs := renderBoth(t, failoverReport())
	for format, output := range outputs {
		assert.Contains(t, output, "election-ticks=15 (election timeout 300 ms)", format)
	}
	assert.Contains(t, outputs["HTML"], `class="dots">`+results.MetricByKey(results.MetricDowntime).Title+"</th>")
}

// A downtime that is only a lower bound is marked as one in every format.
func TestCensoredDowntime(t *testing.T) {
	r := leaderKillReport()
	for _, trial := range r.Run.TrialsOf("v02", results.TrialMeasured) {
		trial.CensoredMetrics = []string{results.MetricDowntime}
	}
	Analyze(r)
	for format, output := range renderBoth(t, r) {
		assert.Contains(t, output, "at least 221 ms", format)
		assert.NotContains(t, strings.ReplaceAll(output, "at least 221 ms", ""), "221 ms", format)
	}
	assert.Contains(t, renderJSON(t, r), `"censored": true`)
}

func TestInconclusiveResultHasNoBestInJSON(t *testing.T) {
	for want, variant := range map[string][]float64{"": runtest.MayGain, "v01": runtest.Quiet} {
		r := newReport(runtest.Comparison(runtest.Throughputs{"codec=a": runtest.Quiet, "codec=b": variant}))
		var decoded struct{ Results []judge.Result }
		require.NoError(t, json.Unmarshal([]byte(renderJSON(t, r)), &decoded))
		require.Len(t, decoded.Results, 1)
		assert.Equal(t, want, decoded.Results[0].Best)
	}
}
