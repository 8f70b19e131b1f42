package profile

import (
	"cmp"
	"context"
)

// Prepare notes what each process has allocated so far. That takes a garbage collection, which must
// stay out of the window. The load does not pause after its warm-up, so the allocation profiles
// include the warm-up.
func (p *Profiler) Prepare(ctx context.Context) {
	p.firstHeaps = map[string]capture{}
	for name := range p.baseURLs {
		p.firstHeaps[name] = p.fetchHeap(ctx, name)
	}
}

// fetchHeap forces a garbage collection in a process and fetches its heap profile, which also has all
// allocations since the process started. The runtime publishes samples only at a collection, and a
// node may need none for a whole trial. The page "allocs" has the same samples, but ignores gc=1.
func (p *Profiler) fetchHeap(ctx context.Context, name string) capture {
	return p.fetch(ctx, name, "heap?gc=1")
}

// allocationsBetween returns the profile of what a process has allocated between two heap profiles.
func allocationsBetween(first, last capture) capture {
	if err := cmp.Or(first.err, last.err); err != nil {
		return capture{err: err}
	}
	data, err := subtract(last.data, first.data, "alloc_space")
	return capture{data: data, err: err}
}
