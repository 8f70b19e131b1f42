package load

import (
	"math/rand/v2"
	"sync"
	"time"
)

// staggerLatencies is the number of latencies over which the clients of a closed loop are spread.
const staggerLatencies = 2

// stagger keeps the clients of a closed loop from marching in step. If they all start at once, they share
// one batch, get their responses together and do so again, so that none ever waits for the batch of
// another. Real clients are not that lucky. The latency is unknown at the start, so each client makes one
// random pause after its first response instead. A stagger is safe for concurrent use.
type stagger struct {
	mu     sync.Mutex
	pauses []window
}

// staggerPause returns the pause of a client whose first operation has lasted from start to end.
func (e *execution) staggerPause(client int, start, end time.Duration) time.Duration {
	isInStep := !e.plan.isOpenLoop() && !e.isSlice && !e.plan.thinks() && e.plan.Clients > 1
	latency := end - start
	// The client must have been back for a latency when the window begins.
	room := min(e.plan.maxWarmup()+e.plan.ExtraWarmup, e.windowStart()) - end - latency
	if !isInStep || room <= 0 {
		return 0
	}
	source := newWyrand(e.plan.Seed, ^uint64(client)) // the stream of a thinker, which this load lacks
	fraction := rand.New(&source).Float64()           //nolint:gosec // the pauses must be reproducible
	pause := time.Duration(fraction * float64(min(staggerLatencies*latency, room/2)))

	e.stagger.mu.Lock()
	defer e.stagger.mu.Unlock()
	e.stagger.pauses = append(e.stagger.pauses, window{start: end, end: end + pause})
	return pause
}

// progress returns for how long all clients together have paused until now, and when the last of the
// pauses that have begun ends.
func (s *stagger) progress(now time.Duration) (paused, end time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, pause := range s.pauses {
		paused += min(pause.end, now) - pause.start
		end = max(end, pause.end)
	}
	return paused, end
}
