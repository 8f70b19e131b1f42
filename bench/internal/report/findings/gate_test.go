package findings

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
)

// The error behind a row's problem is shown once, and never in a table cell.
func TestGateProblems(t *testing.T) {
	const cause = "old exited before it was ready: raftkv: unknown flag: --log-retention (exit status 2)"
	failed := &answer.Problem{Kind: answer.ProblemFailed, Error: cause}
	baselineFailed := &answer.Problem{Kind: answer.ProblemBaselineFailed, Error: cause}
	errorRate := &answer.Problem{Kind: answer.ProblemErrorRate, Operation: results.AllOperations, ErrorRate: 0.02}

	for _, tt := range []struct {
		status     answer.GateStatus
		get, put   *answer.Problem
		conclusion string
		notes      []string
		getVerdict string
	}{
		{
			status: answer.GateNotCompared, get: baselineFailed, put: baselineFailed,
			conclusion: "NOT COMPARED: op=put: baseline failed: " + cause + ".",
			getVerdict: "baseline failed",
		},
		{
			status: answer.GateRegression, get: failed, put: failed,
			conclusion: "REGRESSION: op=put: build=new failed: " + cause + ".",
			getVerdict: "failed",
		},
		{
			status: answer.GateRegression, get: failed, put: errorRate,
			conclusion: "REGRESSION: op=put: build=new: 2% of operations failed.",
			notes:      []string{"op=get: build=new failed: " + cause + "."},
			getVerdict: "failed",
		},
		{
			status:     answer.GateInconclusive,
			conclusion: "INCONCLUSIVE: a loss of more than 5% is neither confirmed nor ruled out. Let the run finish.",
			getVerdict: "inconclusive",
		},
		{
			status: answer.GatePassed, get: baselineFailed,
			conclusion: "PASSED: a loss of more than 5% is ruled out.",
			notes:      []string{"op=get: baseline failed: " + cause + "."},
			getVerdict: "baseline failed",
		},
	} {
		row := func(load string, problem *answer.Problem) answer.GateRow {
			c := answer.Comparison{Variant: load, Load: load, Name: "build=new", Metric: results.MetricThroughput}
			c.Problem = problem
			return answer.GateRow{Comparison: c, Status: tt.status}
		}
		g := &answer.Gate{Status: tt.status, MaxRegression: 0.05, Incomplete: true}
		g.Rows = []answer.GateRow{row("op=get", tt.get), row("op=put", tt.put)}
		assert.Equal(t, tt.conclusion, GateVerdict(g))

		table := report.Table{Metric: results.MetricThroughput, Rows: []report.Row{{Variant: "op=get"}, {Variant: "op=put"}}}
		judgeRows(&table, g)
		assert.Equal(t, tt.notes, table.Notes, tt.conclusion)
		assert.Equal(t, tt.getVerdict, table.Rows[0].Verdict, tt.conclusion)
	}
}
