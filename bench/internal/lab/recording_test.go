package lab

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/experiment/variant"
)

func TestAllVariantsOfAComparisonRecordOrNone(t *testing.T) {
	for name, change := range map[string]func(*variant.Spec){
		"another build": func(s *variant.Spec) { s.Cluster.ServerBin = "older" },
		"kubernetes":    func(s *variant.Spec) { s.Cluster.Topology = cluster.Kubernetes },
		"external":      func(s *variant.Spec) { s.Cluster.Topology = cluster.External },
	} {
		p := newTestPlanner(t, "vary: {batching: [greedy, none]}")
		variants := p.matrix.Measured()
		assert.Equal(t, steadyBudget, p.RecordingBudget(variants))
		x := p.matrix.Excerpt(variants[1])
		change(x.Spec)
		changed, err := x.Matrix(experiment.NewRegistry())
		require.NoError(t, err)
		variants[1] = &changed.Variants[0]
		assert.Zero(t, p.RecordingBudget(variants), name)
	}
}

func TestVariantsShareTheBudgetOfTheRun(t *testing.T) {
	p := newTestPlanner(t, "vary: {clients: [1, 2, 3, 4, 5, 6], keys: [10, 20, 30, 40, 50, 60]}")
	assert.InDelta(t, runBudget, p.RecordingBudget(p.matrix.Measured())*len(p.matrix.Variants), 100)
}
