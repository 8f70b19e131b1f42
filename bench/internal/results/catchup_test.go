package results

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestMemoryIsThatOfTheNodeThatCatchesUp(t *testing.T) {
	trial := &Trial{
		NodeResult: NodeResult{
			Processes: map[string]Process{"node1": {RSSBytes: 900}, "node2": {RSSBytes: 500}},
		},
		EventResult: EventResult{CatchUpUsage: &CatchUpUsage{Node: 2, RSSBytes: 300}},
	}
	got, ok := MetricByKey(MetricPeakMemory).Value(trial)
	assert.True(t, ok)
	assert.EqualValues(t, 300, got)
}

func TestServesCatchUp(t *testing.T) {
	for resource, want := range map[Resource]bool{
		{Kind: ResourceLink, Node: 1, Peer: 3}: true,
		{Kind: ResourceLink, Node: 1, Peer: 2}: false,
		{Kind: ResourceNIC, Node: 1}:           true,
		{Kind: ResourceNodeCPU, Node: 2}:       false,
		{Kind: ResourceDiskBandwidth, Node: 1}: false,
		{Kind: ResourceDiskBandwidth, Node: 3}: true,
	} {
		assert.Equal(t, want, resource.ServesCatchUp(1, 3), "%+v", resource)
	}
}
