package listener

import "runtime"

const (
	// queuedConnBytes is the approximate memory of a connection in the accept queue.
	queuedConnBytes = 8 << 10
	// handshakeBytes is the maximum memory of a connection during its handshake.
	handshakeBytes = 128 << 10
)

// pendingLimits bounds the number of a listener's connections that haven't completed their
// handshake.
type pendingLimits struct {
	maxQueued     int // connections that the server hasn't seen yet
	maxHandshakes int // connections whose handshake the server has started
}

// newPendingLimits derives the limits from the process's limits on memory, in bytes, and on open
// files. A listener's pending connections use less than 5% of the memory, unless there is so little
// that the minimums apply.
func newPendingLimits(memoryLimit int64, fileLimit uint64) pendingLimits {
	queued := min(max(memoryLimit/64/queuedConnBytes, 2048), 16384)
	handshakes := min(max(memoryLimit/32/handshakeBytes, 512), 4096)
	return pendingLimits{
		maxQueued:     int(max(1, min(uint64(queued), fileLimit/8))),
		maxHandshakes: int(max(1, min(uint64(handshakes), fileLimit/16))),
	}
}

// CPULimiter is a semaphore for handshakes that are computing, as opposed to waiting for the
// client. Each listener has at most one new handshake waiting for it, so handshakes in progress
// finish first, and a flood on one port doesn't starve the others.
type CPULimiter chan struct{}

// NewCPULimiter returns a limiter that gives handshakes at most half of the cores, because a
// handshake needs far more CPU time than an operation does.
func NewCPULimiter() CPULimiter { return make(CPULimiter, max(1, runtime.GOMAXPROCS(0)/2)) }
