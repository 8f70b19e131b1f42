package results

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCommandsKeepTheClientsOfAWorkloadFile(t *testing.T) {
	for name, tt := range map[string]struct {
		workload   string
		clients    []string
		experiment ExperimentInfo
		want       string
	}{
		"a file had the default": {workload: "mine", clients: []string{"64", "64"}, want: " --clients 64"},
		"or that of a built-in experiment": {
			workload: "mine", clients: []string{"16"}, want: " --clients 16",
			experiment: ExperimentInfo{BuiltIn: map[string]string{"clients": "16"}},
		},
		"the user gave them": {
			workload: "mine", clients: []string{"16"},
			experiment: ExperimentInfo{Explicit: map[string]string{"clients": "16"}},
		},
		"it had one":          {workload: "mine", clients: []string{"1"}},
		"an open loop":        {workload: "mine", clients: []string{AutoClients}},
		"they vary":           {workload: "mine", clients: []string{"8", "64"}},
		"a built-in workload": {workload: "ycsb-a", clients: []string{"64"}},
		"no workload":         {workload: "none", clients: []string{"64"}},
	} {
		run := Run{Experiment: tt.experiment, ExplainCommand: "explain"}
		run.Request.Program = "raftbench"
		for _, clients := range tt.clients {
			run.Variants = append(run.Variants, Variant{Config: map[string]string{"workload": tt.workload, "clients": clients}})
		}
		run.KeepDefaults([]string{"ycsb-a"})
		assert.Equal(t, "raftbench run"+tt.want, run.Request.String(), name)
		assert.Equal(t, "explain"+tt.want, run.ExplainCommand, name)
	}
}
