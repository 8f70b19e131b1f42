package report

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
)

// failing is a run that kills the leader in each window.
func failing() *Report {
	m := newMaker(3, results.ExperimentInfo{
		Name: "failing", Question: "How long is there no service?", Axes: []string{"events"}, Metric: results.MetricDowntime,
		Margin: 0.05, Repetitions: 4, DurationS: 2,
	})
	m.variant(results.RoleMeasured, 500, 4e5, "events=none")
	killed := m.variant(results.RoleMeasured, 490, 5e5, "events=kill leader at 500ms").ID
	m.trials()
	for i := range m.run.Trials {
		t := &m.run.Trials[i]
		if t.Kind != results.TrialMeasured {
			continue
		}
		t.DowntimeNs = 5e6
		if t.Variant != killed {
			continue
		}
		t.DowntimeNs = int64(t.Repetition) * 100e6
		t.Errors = uint64(t.Repetition)
		for i := range t.Series { // nothing was answered
			t.Series[i].P50Ns = 0
		}
		t.Events = []results.Event{
			{OffsetS: 0.51, Description: "node 2, the leader, was killed", Action: experiment.ActionKill, Node: 2},
		}
	}
	return &Report{Run: m.run, Summary: analysis.Summarize(m.run)}
}

// TestOutages: every format shows the time without service, and the operations that failed.
func TestOutages(t *testing.T) {
	d := failing()
	text, page := render(t, d.text), render(t, d.WriteHTML)
	for form, s := range map[string]string{"text": text, "html": page} {
		for _, want := range []string{"downtime", "errors", "250 ms"} {
			assert.Contains(t, s, want, "%s lacks %q:\n%s", form, want, s)
		}
	}
	assert.Contains(t, text, "kill leader at 500ms      250 ms", "the answer is another:\n%s", text)
	for _, want := range []string{"repetition 3: node 2, the leader, was killed at 0.51 s", `class="rule"`, "1–4 per repetition"} {
		assert.Contains(t, page, want, "the page lacks %q", want)
	}
}

// TestFailover: each event has its own table, charted by the figure that decides. Election timeouts
// are milliseconds, and no line is too long for a terminal.
func TestFailover(t *testing.T) {
	d := failedOver()
	text, page := render(t, d.text), render(t, d.WriteHTML)
	for line := range strings.SplitSeq(text, "\n") {
		if utf8.RuneCountInString(line) > textWidth && !strings.Contains(line, "raftbench") { // commands stay whole
			t.Errorf("too long: %s", line)
		}
	}
	for form, s := range map[string]string{"text": text, "html": page} {
		assert.Contains(t, s, "election timeout 300 ms", "%s has ticks instead of milliseconds", form)
	}
	if !strings.Contains(page, `<th scope="col" class="dots">time without service</th>`) {
		t.Error("the dots are of another figure")
	}
	if t.Failed() {
		t.Log(text)
	}
}

func TestChecked(t *testing.T) {
	d := failing()
	got := d.checked()
	assert.Nil(t, got, "nothing was checked, yet it says %q", got)
	for i := range d.Run.Trials {
		d.Run.Trials[i].AckedKeys, d.Run.Trials[i].VerifiedKeys = 1000, 1000
		d.Run.Trials[i].Histories = &results.HistoryCheck{Keys: 64, Operations: 500, Indeterminate: 3}
	}
	d.Run.Trials[0].VerifiedKeys, d.Run.Trials[0].Histories.Inconclusive = 600, 2
	last := &d.Run.Trials[len(d.Run.Trials)-1]
	last.VerifiedKeys, last.Unverified = 0, "no node answers"
	d.Summary = analysis.Summarize(d.Run)
	for form, s := range map[string]string{"text": strings.Join(strings.Fields(render(t, d.text)), " "), "html": render(t, d.WriteHTML)} {
		for _, want := range []string{
			"None of the 8.6k acknowledged keys that were read back was lost; 1.4k others were not read.",
			"with profiles: acknowledged keys could not be read back: no node answers",
			"638 histories of single keys are linearizable: 5k operations, 30 of them unanswered; 2 more took too long to check.",
		} {
			assert.Contains(t, s, want, "%s lacks %q", form, want)
		}
	}
	for i := range d.Run.Trials {
		t := &d.Run.Trials[i]
		t.VerifiedKeys, t.Unverified, t.Histories.Inconclusive = 0, "no node answers", t.Histories.Keys
	}
	if got := d.checked(); got != nil {
		t.Errorf("no key was read back and no history decided, yet it says %q", got)
	}
	d.Summary = analysis.Summarize(d.Run)
	if got := d.Summary.Warnings[0].Text; got != "events=none, repetition 1 and 9 more: acknowledged keys could not be read back: no node answers" {
		t.Errorf("the first warning is %q", got)
	}
	last.VerifiedKeys, last.Violations = 1, []string{"key x was lost"}
	if got := d.checked(); got != nil {
		t.Errorf("a lost write was found, yet it says %q", got)
	}
}

// A downtime that was cut off says so in every format.
func TestCensoredDowntime(t *testing.T) {
	d := failing()
	for _, trial := range d.Run.TrialsOf("v02", results.TrialMeasured) {
		trial.CensoredMetrics = []string{results.MetricDowntime}
	}
	d.Summary = analysis.Summarize(d.Run)
	for form, s := range map[string]string{"text": render(t, d.text), "html": render(t, d.WriteHTML)} {
		assert.Contains(t, s, "at least 250 ms", form)
		assert.NotContains(t, strings.ReplaceAll(strings.ToLower(s), "at least 250 ms", ""), "250 ms", form)
	}
	encoded, err := json.Marshal(d.Summary.Variants[1].Metrics[results.MetricDowntime])
	assert.NoError(t, err)
	assert.Contains(t, string(encoded), `"censored":true`)
}

// A latency means little without the rate at which it was measured.
func TestFixedRateIsNamed(t *testing.T) {
	d := failing()
	assert.NotContains(t, joinFacts(d.fixed()), "rate")
	for _, v := range d.Run.MeasuredVariants() {
		v.Config["rate"] = "600"
	}
	assert.Contains(t, render(t, d.text), "rate 600")
}
