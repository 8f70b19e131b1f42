package page_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/golden"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
)

// The reason for withholding a verdict is given once, and other warnings remain.
func TestWithheldVerdictIsNotRepeated(t *testing.T) {
	for _, maxRegression := range []float64{0, 0.05} {
		run := reporttest.RunAt(1000)
		run.Experiment.MaxRegression = maxRegression
		run.Variants[1].Name = "op=put/codec=b"
		for _, trial := range run.TrialsOf("v02", results.TrialMeasured) {
			trial.Warnings.Add(warning.FollowerBehind.New("node", 3, "lag", "1 s"))
		}
		run.Trials[1].Warnings.Add(warning.Election.New())
		for format, output := range reporttest.RenderBoth(t, reporttest.NewReport(run)) {
			assert.Equal(t, 1, strings.Count(output, "behind the leader"), format)
			assert.Contains(t, output, "a leader election occurred", format)
			assert.Contains(t, output, "Run longer trials", format)
		}
	}

	run := reporttest.RunAt(1000)
	run.Trials = run.Trials[:4]
	run.Warnings.Add(warning.FewRepetitions.New("needed", 4, "repetitions", 2))
	unwrapped := reporttest.Unwrap(reporttest.RenderText(t, reporttest.NewReport(run)))
	assert.Equal(t, 1, strings.Count(unwrapped, "at least 4"))
}

// Warnings name variants by their settings.
func TestTextIsSelfExplanatory(t *testing.T) {
	r := reporttest.ChunkSizeReport()
	r.Run.Trials[0].Warnings.Add(warning.Election.New())
	all.Analyze(r)
	text := reporttest.Unwrap(reporttest.RenderText(t, r))
	assert.Contains(t, text, "chunking=raft chunk-size=1MiB, repetition 1: a leader election occurred")
	assert.NotContains(t, text, "v01")
}

func TestTextHasNoControlCharacters(t *testing.T) {
	r := reporttest.ChunkSizeReport()
	r.Run.Experiment.Question = "clear \x1b[2J and \u009b31m \r\n lines"
	r.Run.Variants[0].Params["chunking"] = "a|b\x07`*<script>"
	all.Analyze(r)
	assert.False(t, strings.ContainsAny(reporttest.RenderText(t, r), "\x1b\x07\u009b\r"))
}

// A latency means little without the rate at which it was measured.
func TestFixedRateIsShown(t *testing.T) {
	r := reporttest.LeaderKillReport()
	assert.NotContains(t, reporttest.RenderText(t, r), "rate=")
	for _, v := range r.Run.MeasuredVariants() {
		v.Config["rate"] = "600"
	}
	assert.Contains(t, reporttest.RenderText(t, r), "rate=600")
}

func TestMarkdownGolden(t *testing.T) {
	golden.Check(t, filepath.Join("testdata", "comparison.md.golden"),
		reporttest.Render(t, page.Markdown(reporttest.ChunkSizeReport()).WriteMarkdown))
}

// The brief report counts the failures that it leaves to the page.
func TestBriefReportIsAbridged(t *testing.T) {
	r := reporttest.ChunkSizeReport()
	for i := range 6 {
		r.Findings.Failures = append(r.Findings.Failures[:i], fmt.Sprint("failure ", i+1))
	}
	outputs := reporttest.RenderBoth(t, r)
	assert.Contains(t, outputs["text"], "! failure 4 ! The HTML report has 2 more failures.")
	assert.Contains(t, outputs["HTML"], "<li>failure 6</li>")
}

func TestOnlyALargeTableIsAbridged(t *testing.T) {
	withVariants := func(n int) *report.Report {
		b := runtest.NewBuilder(1, results.ExperimentInfo{Axes: []string{"batch-count"}, Repetitions: 4, DurationS: 1})
		for i := 1; i <= n; i++ {
			b.AddMeasured(1e6/float64(i*i), 1e6, fmt.Sprint("batch-count=", i)).Baseline = i == 1
		}
		b.AddTrials()
		return reporttest.NewReport(b.Run)
	}
	const abridged = "Only baselines"
	assert.NotContains(t, page.Digest(withVariants(30)).Text(), abridged)
	assert.Equal(t, 1, strings.Count(page.Digest(withVariants(31)).Text(), abridged))
}
