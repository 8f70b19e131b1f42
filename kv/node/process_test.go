package node

import (
	"math"
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestConfigureRuntime(t *testing.T) {
	type state struct {
		gc    int
		limit int64
		procs int
	}
	read := func() (s state) {
		s.gc = debug.SetGCPercent(100)
		debug.SetGCPercent(s.gc)
		s.limit, s.procs = debug.SetMemoryLimit(-1), runtime.GOMAXPROCS(0)
		return s
	}
	before, c := read(), DefaultConfig()
	c.MemoryLimit, c.GOMAXPROCS = 3<<30, before.procs+1
	restore := c.ConfigureRuntime()
	set := read()
	assert.Equal(t, state{set.gc, 3 << 30, before.procs + 1}, set)
	restore()
	assert.Equal(t, before, read(), "put back")

	// The default limit is below the machine's memory. GOMEMLIMIT overrides it.
	defer debug.SetMemoryLimit(before.limit)
	c.MemoryLimit, c.GOMAXPROCS = 0, 0
	for _, environment := range []int64{math.MaxInt64, 5 << 30} {
		debug.SetMemoryLimit(environment)
		restore = c.ConfigureRuntime()
		set := read()
		assert.Equal(t, before.procs, set.procs)
		if environment == math.MaxInt64 {
			assert.Less(t, set.limit, environment)
		} else {
			assert.Equal(t, environment, set.limit)
		}
		restore()
	}
}
