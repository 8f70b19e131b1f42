// Package studytest helps to test what studies and reports say.
package studytest

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/export"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/golden"
	"raftlab/bench/internal/testsupport/runtest"
)

// Report returns the report of a run that exists only in memory; see [runtest.Planned].
func Report(run *results.Run) *report.Report { return all.NewReport("", runtest.Planned(run)) }

// Wording returns the sentences of a run's results.json, one per line: the conclusions, the further
// conclusions and explanations of single results, the failures and the warnings.
func Wording(t *testing.T, run *results.Run) string {
	t.Helper()
	r := Report(run)
	var encoded bytes.Buffer
	require.NoError(t, export.WriteJSON(&encoded, []*report.Report{r}))
	var decoded struct {
		Conclusion string
		Failures   []string
		Results    []struct{ Conclusion, Explanation string }
		Warnings   []struct{ Text string }
	}
	require.NoError(t, json.Unmarshal(encoded.Bytes(), &decoded))

	text := decoded.Conclusion + "\n"
	add := func(label, sentence string) {
		if !strings.Contains(text, sentence) {
			text += label + ": " + sentence + "\n"
		}
	}
	for _, result := range decoded.Results {
		add("result", result.Conclusion)
		add("explanation", result.Explanation)
	}
	for _, failure := range decoded.Failures {
		add("failure", failure)
	}
	for _, warning := range decoded.Warnings {
		add("warning", warning.Text)
	}
	return text
}

// CheckWording compares the [Wording] of some named runs with testdata/wording.txt, and the large
// numbers of their pages with testdata/stats.txt.
func CheckWording(t *testing.T, runs map[string]*results.Run) {
	t.Helper()
	var got, stats strings.Builder
	for _, name := range slices.Sorted(maps.Keys(runs)) {
		got.WriteString("-- " + name + " --\n" + Wording(t, runs[name]))
		stats.WriteString("-- " + name + " --\n" + leadingStats(runs[name]))
	}
	golden.Check(t, "testdata/wording.txt", got.String())
	golden.Check(t, "testdata/stats.txt", stats.String())
}

// leadingStats returns the large numbers of a run's page, one per line.
func leadingStats(run *results.Run) string {
	r := Report(run)
	stats, _ := doc.First[doc.Stats](page.Sections(r)...)
	var text strings.Builder
	for _, s := range stats.Shown() {
		text.WriteString(phrase.Join(" | ", s.Name, phrase.Join(" ", s.Value, s.Unit), s.Subject, s.Detail) + "\n")
	}
	return text.String()
}
