package page_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/request"
	"raftlab/bench/internal/results/warning"
)

func TestLongerTrialsComeWithEnoughRepetitionsForAVerdict(t *testing.T) {
	given := request.Request{Program: "raftbench"}.WithMeasure("repetitions", "2")
	r := &report.Report{Run: &results.Run{Complete: true, Request: given}}
	r.Findings.Duration = 3 * time.Second
	r.Findings.Repetitions = 8
	assert.Equal(t, "raftbench run --duration 3s --repetitions 2", page.RerunStep(r).Line)

	r.Summary.Warnings.Add(warning.FewRepetitions.New("needed", 4, "repetitions", 2))
	assert.Equal(t, "raftbench run --duration 3s --repetitions 8", page.RerunStep(r).Line)
}
