package profile

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"raftlab/bench/internal/results"
)

// contentionRates holds the sampling rates of the mutex and block profiles. Neither misses a long wait,
// however rare it is.
var contentionRates = map[string]int{
	results.ProfileMutex: 1,      // every event, because the runtime samples them regardless of their length
	results.ProfileBlock: 10_000, // every wait of at least 10 µs, and a sample of the shorter ones
}

// recordContention turns on the mutex or block profiler of a process for the window, and returns what
// it has recorded in that time. It subtracts two snapshots itself, because the "seconds" parameter of
// net/http/pprof accepts only whole seconds, and yields nothing if the window is interrupted.
func (p *Profiler) recordContention(ctx context.Context, name string, interrupt <-chan struct{}) ([]byte, error) {
	kind := p.options.Kind
	windowEnd := time.After(p.options.Window)
	first, err := p.get(ctx, name, fmt.Sprintf("%s?rate=%d", kind, contentionRates[kind]))
	if err == nil {
		select {
		case <-windowEnd:
		case <-interrupt:
		case <-ctx.Done():
		}
	}

	// The process may outlive a trial that has failed, so its profiler is turned off in any case.
	const stopTimeout = 5 * time.Second
	stopCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	last, stopErr := p.get(stopCtx, name, kind+"?rate=0")
	if err := cmp.Or(err, stopErr); err != nil {
		return nil, err
	}
	return subtract(last, first, "delay")
}
