package node

import (
	"cmp"

	"raftlab/internal/process"
	"raftlab/kv/internal/memlimit"
)

// ConfigureRuntime applies the memory-limit, gogc and gomaxprocs settings to the process. Without a
// fixed percentage, it starts tuning the garbage collector to the size of the live heap. From then
// on, all nodes in the process reject writes when the live heap approaches the limit. The environment
// variables GOGC, GOMEMLIMIT and GOMAXPROCS are honored unless one of these settings overrides them.
//
// Calling restore undoes the changes, except that an overridden GOMAXPROCS returns to the runtime's
// default unless the environment sets it. ConfigureRuntime is not safe for concurrent use.
func (c *Config) ConfigureRuntime() (restore func()) {
	restoreMemory := memlimit.Apply(int64(c.MemoryLimit), c.GOGC)
	restoreProcs := func() {}
	if c.GOMAXPROCS > 0 {
		restoreProcs = process.SetGOMAXPROCS(c.GOMAXPROCS)
	}
	return func() {
		restoreMemory()
		restoreProcs()
	}
}

// memoryLimit returns the limit in bytes from which the node derives the sizes of its buffers.
func (c Config) memoryLimit() int64 { return cmp.Or(int64(c.MemoryLimit), memlimit.Current()) }
