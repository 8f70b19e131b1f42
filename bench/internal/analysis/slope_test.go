package analysis

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/kv/node"
)

// The analysis must not link a node, so it refers to the node's histograms by name. A wrong name
// would silently leave slopes unexplained.
func TestSlopeHistogramsExist(t *testing.T) {
	assert.Contains(t, node.MetricNames(), histogramFrames)
	assert.Contains(t, node.MetricNames(), histogramProposals)
}
