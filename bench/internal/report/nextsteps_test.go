package report

import (
	"testing"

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
		assert.Equal(t, "raftbench run "+tt.want, r.RerunCommand("--seed", "9"))
	}
}
