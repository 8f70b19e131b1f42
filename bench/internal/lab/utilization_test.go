package lab

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment/variant"
	"raftlab/bench/internal/lab/testbed"
	"raftlab/bench/internal/results"
)

func TestCPUUtilization(t *testing.T) {
	type processes = map[string]results.Process
	withNode := func(node results.Process) processes {
		return processes{results.ProcessGenerator: {CPUS: 2}, "node1": {CPUS: 3}, "node2": node}
	}
	complete := withNode(results.Process{CPUS: 1})
	onlyGenerator := processes{results.ProcessGenerator: {CPUS: 2}}
	ofAll := results.Utilizations{{Resource: results.Resource{Kind: results.ResourceCPU}, Busy: 0.75}}
	ofGenerator := results.Utilizations{{Resource: results.Resource{Kind: results.ResourceGeneratorCPU}, Busy: 0.25}}
	for name, tt := range map[string]struct {
		topology, generator string
		processes           processes
		want                results.Utilizations
	}{
		"multi-process":    {processes: complete, want: ofAll},
		"in-process":       {processes: processes{results.ProcessShared: {CPUS: 6}}, want: ofAll},
		"restart":          {processes: withNode(results.Process{Unavailable: true})},
		"unknown servers":  {processes: onlyGenerator},
		"beyond the quota": {processes: withNode(results.Process{CPUS: 4})},
		"endpoints":        {topology: cluster.External, processes: onlyGenerator, want: ofGenerator},
		"pods":             {topology: cluster.Kubernetes, processes: complete, want: ofGenerator},
		"remote generator": {generator: "host:1", processes: complete, want: ofGenerator},
	} {
		measured := &trial{
			spec:      &variant.Spec{Cluster: cluster.Config{Topology: tt.topology}},
			result:    results.Trial{NodeResult: results.NodeResult{Processes: tt.processes}},
			notes:     notebook{run: &results.Run{Environment: results.Environment{Cores: 4}}},
			generator: &loadSource{addr: tt.generator},
		}
		measured.recordUtilization(2*time.Second, &testbed.BusyPeriods{})
		assert.Equal(t, tt.want, measured.result.Utilization, name)
	}
}
