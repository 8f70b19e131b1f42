package experiment

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
	"raftlab/kv/node"
	"raftlab/kv/setting"
)

func TestEverySettingDeclaresItsEvidence(t *testing.T) {
	isGauge := node.MetricNames()
	for _, s := range raftkvSettings() {
		isDeclared := assert.NotEmpty(t, s.Evidence, `%s needs an evidence tag with counters or "always"`, s.Name)
		if !isDeclared || slices.Equal(s.Evidence, []string{setting.Always}) {
			continue
		}
		for _, counter := range s.Evidence {
			gauge, exists := isGauge[counter]
			assert.True(t, exists && !gauge, "the evidence of %s names %q, which is not a counter", s.Name, counter)
		}
		first := results.EvidenceOf(s.Evidence[0])
		assert.NotEmpty(t, first.Observed, "describe %s in results/evidence.go", s.Evidence[0])
		assert.NotEmpty(t, first.Load+first.SizeSetting, "name a load for %s in results/evidence.go", s.Evidence[0])
	}
}
