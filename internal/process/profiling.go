package process

import "sync/atomic"

// profiling holds the result of Profiling. Like the profilers of the runtime, it is global.
var profiling atomic.Value

// SetProfiling declares the kind of profile that the process records from start to exit: cpu, mem,
// block, mutex or trace, or "" for none. The debug port then leaves that profiler alone. It is safe
// for concurrent use.
func SetProfiling(kind string) { profiling.Store(kind) }

// Profiling returns the kind that was last passed to [SetProfiling]. It is safe for concurrent use.
func Profiling() string {
	kind, _ := profiling.Load().(string)
	return kind
}
