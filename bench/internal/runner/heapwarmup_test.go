package runner

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// The heap grows up to an explicit memory-limit, unless the garbage collector stops it earlier.
func TestHeapWarmupFollowsMemoryLimit(t *testing.T) {
	operations := func(settings string) uint64 {
		r := newTestRunner(t, "name: x\nceiling: none\n"+
			"fixed: {topology: processes, op: put, value-size: 1MiB, keys: 8, clients: 4"+settings+"}\n")
		return heapWarmupOperations(&r.Matrix.Variants[0].Settings)
	}
	byDefault := operations("")
	assert.EqualValues(t, 128, operations(", memory-limit: 128MiB"))
	assert.EqualValues(t, 320, operations(", memory-limit: 320MiB"))
	assert.Equal(t, byDefault+256, operations(", memory-limit: 8GiB"))
}
