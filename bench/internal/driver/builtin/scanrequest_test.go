package builtin

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/load"
)

// Otherwise each scan would make the node keep a view for a next page that nobody asks for.
func TestScanRequestStopsAtItsLimit(t *testing.T) {
	req := newScanRequest(&load.Op{Kind: load.Scan, Range: &load.Range{Limit: 10}})
	assert.True(t, req.GetStopAtLimit())
	assert.EqualValues(t, 10, req.GetLimit())
}
