package gate_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/analysis/audit"
	"raftlab/bench/internal/testsupport/runtest"
)

// Failing the slow operations improves the percentiles of the rest. That must neither win a
// comparison nor pass a gate.
func TestTimeoutsDoNotWin(t *testing.T) {
	for name, tt := range map[string]struct {
		errorRates []float64
		best       string
		status     answer.GateStatus
	}{
		"no errors": {errorRates: []float64{0, 0, 0, 0}, best: "v02", status: answer.GatePassed},
		"too few errors to affect p99": {
			errorRates: []float64{0.005, 0.005, 0.005, 0.005}, best: "v02", status: answer.GateRegression,
		},
		"more errors": {errorRates: []float64{0.02, 0.03, 0.02, 0.03}, best: "v01", status: answer.GateRegression},
		"errors in half of the repetitions": {
			errorRates: []float64{0.03, 0, 0.03, 0}, best: "v01", status: answer.GateInconclusive,
		},
	} {
		run := runtest.Timeouts(tt.errorRates)
		result := runtest.FirstResult(run)
		assert.Equal(t, tt.best, result.Best, name)
		assert.Equal(t, tt.best == "v01", result.Comparisons()[0].Fails(), name)
		assert.Equal(t, tt.status, evaluate(run, 0.05).Status, name)
	}
}

// Two variants whose p99 falls on failed operations are not equivalent, although the values are
// equal.
func TestBothPercentilesFail(t *testing.T) {
	run := runtest.Timeouts([]float64{0.05, 0.05, 0.05, 0.05})
	for _, trial := range runtest.TrialsOf(run, "v01") {
		runtest.SetErrors(trial, 1000, 100)
	}
	assert.Nil(t, runtest.FirstResult(run).Rows[1].Comparison)
	assert.Len(t, audit.NotableFailures(run), 2)

	row := evaluate(run, 0.05).Rows[0]
	assert.Equal(t, answer.GateInconclusive, row.Status)
	assert.Equal(t, &answer.Problem{Kind: answer.ProblemPercentileFailed}, row.Problem)
}
