package report

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/request"
	"raftlab/bench/internal/results"
)

func TestLongerTrialsComeWithEnoughRepetitionsForAVerdict(t *testing.T) {
	given := request.Request{Program: "raftbench"}.WithMeasure("repetitions", "2")
	r := &Report{Run: &results.Run{Complete: true, Request: given}}
	r.Findings.Duration = 3 * time.Second
	r.Findings.Repetitions = 8
	assert.Equal(t, "raftbench run --duration 3s --repetitions 2", rerunStep(r).Line)

	r.Summary.Warnings.Add(results.WarnFewRepetitions.New("needed", 4, "repetitions", 2))
	assert.Equal(t, "raftbench run --duration 3s --repetitions 8", rerunStep(r).Line)
}
