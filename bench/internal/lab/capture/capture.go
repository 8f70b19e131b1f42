// Package capture has the nodes and the clients of a trial record the same stretch of time, and joins their
// parts into a [recording.Recording]. They must all share one clock.
package capture

import (
	"context"
	"sync"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/recording"
	labv1 "raftlab/proto/raftlab/lab/v1"
)

const (
	// requestsPerEvent relates the budget of the clients to that of a node. One message carries many
	// requests, and a request takes less space.
	requestsPerEvent = 2
	// callTimeout limits each call to a node.
	callTimeout = 2 * time.Second
)

// Capture records at most one stretch. A nil Capture records nothing. It is safe for concurrent use.
//
// It reports no errors, because no measurement depends on it. A node that fails to record is listed
// as lost.
type Capture struct {
	nodes    *cluster.Cluster
	budget   int
	requests load.RequestLog

	mu          sync.Mutex // is never held during a call to a node
	windowStart time.Time
	start, end  time.Time // zero until Begin and End
	parts       []part
}

// part is what one run of a node contributes.
type part struct {
	*labv1.Recording // nil until it has been collected, and if it is lost

	node   *cluster.Node
	isLate bool // the node was started after Begin
}

// New returns a capture in which each node records up to budget events.
func New(nodes *cluster.Cluster, budget int) *Capture { return &Capture{nodes: nodes, budget: budget} }

// Requests returns the log that the load has to fill.
func (c *Capture) Requests() *load.RequestLog {
	if c == nil {
		return nil
	}
	return &c.requests
}

// Begin makes the stretch begin at an offset from the start of the window. Further calls do nothing.
func (c *Capture) Begin(ctx context.Context, windowStart time.Time, offset time.Duration) {
	if c == nil {
		return
	}
	c.mu.Lock()
	if !c.start.IsZero() {
		c.mu.Unlock()
		return
	}
	c.windowStart, c.start = windowStart, windowStart.Add(offset)
	c.requests.Start(c.start, requestsPerEvent*c.budget)
	c.mu.Unlock()

	var calls sync.WaitGroup
	for _, n := range c.nodes.Nodes() {
		calls.Go(func() { c.startPart(ctx, part{node: n}) })
	}
	calls.Wait()
}

// Add includes a node that has been started or restarted since Begin.
func (c *Capture) Add(ctx context.Context, n *cluster.Node) {
	if c != nil {
		c.startPart(ctx, part{node: n, isLate: true})
	}
}

func (c *Capture) startPart(ctx context.Context, p part) {
	c.mu.Lock()
	c.parts = append(c.parts, p)
	start := c.start
	c.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_ = c.nodes.StartRecording(ctx, p.node, start, c.budget) // Collect finds the part missing
}

// End notes that the load has stopped, which ends a stretch that has begun. Further calls do nothing.
func (c *Capture) End() {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.start.IsZero() && c.end.IsZero() {
		c.end = time.Now()
	}
}

// Collect fetches the parts after End, and joins them with the events of the trial. It returns nil if no
// node has recorded anything. That takes CPU time, so nothing should be measured meanwhile.
func (c *Capture) Collect(ctx context.Context, events []results.Event) *recording.Recording {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	s := sources{windowStart: c.windowStart, start: c.start, end: c.end, parts: c.parts, events: events}
	c.parts = nil
	c.mu.Unlock()
	s.requests, s.requestsFullAt = c.requests.Requests()

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var calls sync.WaitGroup
	for i, p := range s.parts {
		if p.node.Local() != nil || p.node.DebugAddr == "" || !p.node.Exited() { // another process may have the port by now
			calls.Go(func() { s.parts[i].Recording, _ = c.nodes.StopRecording(ctx, p.node) })
		}
	}
	calls.Wait()
	return s.join()
}
