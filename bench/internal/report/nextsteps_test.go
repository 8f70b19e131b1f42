package report

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
)

func TestRerunCommand(t *testing.T) {
	for _, tt := range []struct {
		args []string
		want string
	}{
		{args: []string{"quick"}, want: "quick --seed 9"},
		{args: []string{"--seed", "8"}, want: "--seed 9"},
		{args: []string{"quick", "--target", "http"}, want: "quick --target http --seed 9"},
		{args: []string{"--out", "dir", "--out=dir", "quick"}, want: "quick --seed 9"},
		{args: []string{"my file.yaml", "--set=a='b'"}, want: `'my file.yaml' '--set=a='\''b'\''' --seed 9`},
	} {
		r := &Report{Run: &results.Run{Command: append([]string{"raftbench", "run"}, tt.args...)}}
		assert.Equal(t, "raftbench run "+tt.want, r.rerunCommand("--seed", "9"))
	}
}

func TestLongerTrialsComeWithEnoughRepetitionsForAVerdict(t *testing.T) {
	r := &Report{Run: &results.Run{Complete: true, Command: []string{"raftbench", "run", "--repetitions", "2"}}}
	r.Findings.Duration = 3 * time.Second
	r.Findings.Repetitions = 8
	assert.Equal(t, "raftbench run --repetitions 2 --duration 3s", rerunStep(r).Line)

	r.Summary.Warnings.Add(results.WarnFewRepetitions.New("needed", 4, "repetitions", 2))
	assert.Equal(t, "raftbench run --duration 3s --repetitions 8", rerunStep(r).Line)
}
