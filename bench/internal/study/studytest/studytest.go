package studytest

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/all"
)

// Document is the content of results.json.
type Document struct {
	Conclusion string
	Failures   []string
	Results    []WordedResult
	Warnings   []struct{ Text string }
}

type WordedResult struct {
	analysis.Result
	Conclusion  string
	Explanation string
}

// Describe analyzes a run and returns its results as users read them.
func Describe(t *testing.T, run *results.Run) Document {
	t.Helper()
	r := &report.Report{Run: run}
	all.Analyze(r)
	var encoded bytes.Buffer
	require.NoError(t, report.WriteJSON(&encoded, []*report.Report{r}))
	var doc Document
	require.NoError(t, json.Unmarshal(encoded.Bytes(), &doc))
	return doc
}

// FirstResult returns the first result of a run, with its conclusion.
func FirstResult(t *testing.T, run *results.Run) WordedResult {
	t.Helper()
	doc := Describe(t, run)
	require.NotEmpty(t, doc.Results)
	return doc.Results[0]
}
