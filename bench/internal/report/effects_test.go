package report

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
)

// ranked is a run of eight blocks in which settings were changed one at a time.
func ranked() *Report {
	run := &results.Run{Schema: results.Schema, Complete: true, Experiment: results.ExperimentInfo{
		Name: "settings", Question: "Which settings matter?", Axes: []string{"batching", "grpc-window", "codec"}, OneAtATime: true, Interleaved: true,
		Metric: "ops/s", Margin: 0.05, Repetitions: 8,
	}}
	for i, v := range []struct {
		params map[string]string
		ops    float64
	}{
		{nil, 1000}, {map[string]string{"batching": "none"}, 700}, {map[string]string{"grpc-window": "64KiB"}, 900}, {map[string]string{"codec": "proto"}, 1000},
	} {
		variant := results.Variant{ID: fmt.Sprintf("v%02d", i+1), Role: results.RoleMeasured, Params: v.params, Baseline: i == 0, Config: map[string]string{"value-size": "256", "clients": "64", "batching": "greedy"}}
		if i > 0 {
			variant.BaselineID = "v01"
		}
		run.Variants = append(run.Variants, variant)
		for repetition := range 8 {
			ops := v.ops * (1 + 0.01*math.Sin(float64(7*i+repetition)))
			run.Trials = append(run.Trials, results.Trial{
				Variant: variant.ID, Repetition: repetition + 1, Kind: results.TrialMeasured, Outcome: results.OutcomeOK, Operations: uint64(ops), OpsPerS: ops, WindowS: 1,
			})
		}
	}
	return &Report{Run: run, Summary: analysis.Summarize(run)}
}

// TestRanking: proven differences come with what to set in a service of one's own, the others with
// what they could still be.
func TestRanking(t *testing.T) {
	d := ranked()
	const answer = "Keep the defaults. Avoid batching none and grpc-window 64KiB."
	text := strings.Join(strings.Fields(render(t, d.text)), " ")
	for _, want := range []string{
		"Which settings matter?", "batching none greedy 30 % less 29 to 30 % put waiting commands into one Raft proposal", answer,
		"grpc-window 64KiB 10 % less", "grpc.StaticStreamWindowSize", "No difference was found: codec proto (1 % less to 1 % more).", "defaults: 1k ops/s",
	} {
		assert.Contains(t, text, want)
	}
	page := render(t, d.WriteHTML)
	assert.Contains(t, page, answer)
	assert.Contains(t, page, "<small>before: greedy; in a service of your own: put waiting commands into one Raft proposal</small>")
	assert.Equal(t, 2, strings.Count(page, "in a service of your own"), "of the settings that matter")
	d.Run.Variants[0].Config["grpc-server"] = "grpc-go"
	assert.Contains(t, render(t, d.text), "with grpc-go's server: 1k ops/s", "which isn't the default")
}

// TestNoDifference: without a proven difference there is no empty table.
func TestNoDifference(t *testing.T) {
	d := ranked()
	for i := range d.Run.Trials {
		d.Run.Trials[i].OpsPerS = 1000 * (1 + 0.01*math.Sin(float64(7*i)))
	}
	d.Summary = analysis.Summarize(d.Run)
	text := render(t, d.text)
	assert.Contains(t, text, "No difference was found: batching none (")
	assert.NotContains(t, text, "setting changed")
	assert.NotContains(t, render(t, d.WriteHTML), "in a service of your own")
}

// TestMarkdownIsSafe: a run may come from a stranger's branch.
func TestMarkdownIsSafe(t *testing.T) {
	d := ranked()
	d.Run.Experiment.Question = "a|b <img src=x> [link](http://x)\n# title"
	got := render(t, func(w io.Writer) error { return WriteMarkdown(w, []*Report{d}) })
	assert.Contains(t, got, "\n    a|b <img src=x> [link](http://x) # title\n")
	for line := range strings.Lines(strings.TrimPrefix(got, "\n")) {
		assert.True(t, strings.HasPrefix(line, "    "), line)
	}
}

// TestJSON: programs read the same figures and words as people, and of each lost write.
func TestJSON(t *testing.T) {
	d := ranked()
	d.Run.Trials[0].Violations = []string{"key 1 is missing"}
	for i := range d.Run.Trials {
		if d.Run.Trials[i].Variant == "v04" {
			d.Run.Trials[i].Outcome = results.OutcomeFailed
		}
	}
	d.Summary = analysis.Summarize(d.Run)
	text := render(t, func(w io.Writer) error { return WriteJSON(w, []*Report{d}) })
	assert.Equal(t, 4, strings.Count(text, `"ratio":`), "of two working variants and their effects")
	var got answers
	require.NoError(t, json.Unmarshal([]byte(text), &got))
	require.Len(t, got.Results, 1)
	a, want := got.Results[0], d.Summary.Results[0]
	assert.Equal(t, []string{want.Sentence, "v01", "v01", "ops/s"}, []string{a.Sentence, a.Baseline, a.Best, a.Metric})
	assert.Equal(t, want.Comparisons, a.Comparisons)
	assert.Equal(t, d.Summary.Variants[1].Metrics, got.Variants[1].Metrics)
	assert.Equal(t, []string{"v01, repetition 1: key 1 is missing"}, got.Violations)
}

// TestJSONIsRepeatable: figures of one run are the same to the last digit, however often they are computed.
func TestJSONIsRepeatable(t *testing.T) {
	d := quickLike()
	first := render(t, func(w io.Writer) error { return WriteJSON(w, []*Report{d}) })
	for range 5 {
		d.Summary = analysis.Summarize(d.Run)
		require.Equal(t, first, render(t, func(w io.Writer) error { return WriteJSON(w, []*Report{d}) }))
	}
}

// A problem of a gate's builds is told once, and never in a cell of the table.
func TestGateProblems(t *testing.T) {
	const why = "old exited before it was ready: raftkv: unknown flag: --log-retention; see raftkv serve --help (exit status 2)"
	compared := func(load string, gate analysis.GateStatus, problem string) analysis.Comparison {
		return analysis.Comparison{Load: load, Name: "new", Metric: "ops/s", Gate: gate, Problem: problem}
	}
	for _, test := range []struct {
		gate                 analysis.GateStatus
		first, second        string // problems
		sentence, note, cell string
	}{
		{analysis.GateNotCompared, "the baseline fails: " + why, "the baseline fails: " + why, "NOT COMPARED: put: the baseline fails: " + why + ".", "", "the baseline fails"},
		{analysis.GateRegression, "it fails: " + why, "it fails: " + why, "REGRESSION: put: it fails: " + why + ".", "", "it fails"},
		{analysis.GateRegression, "it fails: " + why, "2 % failed", "REGRESSION: put: 2 % failed.", "get: it fails: " + why + ".", "it fails"},
		{analysis.GateInconclusive, "", "", "UNDECIDED: a loss of more than 5 % is neither shown nor ruled out. Let the run finish.", "", "not sure"},
		{analysis.GatePassed, "the baseline fails: " + why, "", "PASSED: a loss of more than 5 % is ruled out.", "get: the baseline fails: " + why + ".", "the baseline fails"},
	} {
		r := &analysis.GateResult{MaxRegression: 0.05, Status: test.gate, Incomplete: true, Rows: []analysis.Comparison{
			compared("get", test.gate, test.first), compared("put", test.gate, test.second),
		}}
		assert.Equal(t, test.sentence, FormatGate(r))
		table := (&Report{Summary: analysis.Summary{Gate: r, Loads: r.Rows}}).loadsTable()
		assert.Equal(t, []string{test.note, test.cell}, []string{table.Note, table.Lines[1][5]}, test.sentence)
	}
}
