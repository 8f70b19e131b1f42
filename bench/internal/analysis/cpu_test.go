package analysis

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
)

// TestLeaderCPU: the leader is another node in each trial.
func TestLeaderCPU(t *testing.T) {
	run := synthetic(nil, []results.Variant{variant("v01", "n=1", results.RoleMeasured, "", "")}, map[string][]float64{"v01": {1e6, 1e6, 1e6}})
	run.Environment = results.Environment{Cores: 8}
	run.BackgroundCPU = 0.25
	for i := range run.Trials {
		trial := &run.Trials[i]
		trial.WindowS, trial.Stages = 1, &results.Stages{Leader: uint64(i + 1)}
		trial.Processes = map[string]results.Process{"node1": {CPUS: 1}, "node2": {CPUS: 1}, "node3": {CPUS: 1}, results.ProcessGenerator: {CPUS: 1}}
		trial.Processes[fmt.Sprint("node", i+1)] = results.Process{CPUS: 2}
	}
	run.Trials[2].Stages = &results.Stages{InvalidReason: "the leader changed"}
	figures := Summarize(run).Variants[0].Metrics
	for figure, want := range map[string]float64{results.MetricLeaderCPU: 2000, MetricGeneratorCPU: 0.125, MetricTotalCPU: 0.875} {
		assert.InDelta(t, want, figures[figure].Center, 1e-9, figure)
	}
}
