package load

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/timer"
)

// driver is one slice of a load. Times are durations since base, which is when it began.
type driver struct {
	*Session
	base     time.Time
	from, to time.Duration // the window
	origin   time.Duration // the recording's start: from, unless the window is a later slice
	slice    bool          // of several: operations that begin in the window count
	least    bool          // each client sends at least one operation that counts

	stopped    atomic.Bool   // no new operations: interrupted, or the drain is over
	unfinished atomic.Int64  // closed loop: operations that failed after the window
	last       atomic.Uint64 // when the last operation that counts was completed
	busy       atomic.Int64  // of all clients in a slice, from the first operation that counts to the end of the last

	overrun [numKinds]atomic.Uint64 // see Recording.MaxOverrun
	probing atomic.Bool             // a client has taken on the probe
	resume  sync.Once
	resumed chan struct{} // closed at the first acknowledgment after the window
}

// probeInterval is the pause between failed attempts to find out whether a target serves again.
const probeInterval = 10 * time.Millisecond

// Run drives a target with a load and measures it: warm-up, window, drain. It calls onInterval (nil for
// none) after each interval, on its own goroutine; the next interval waits for it to return. The window
// begins when the last interval of the warm-up ends, which without a warm-up is empty.
//
// If the load cannot start, for example because a client can't connect, or when ctx ends, Run returns
// an error without a recording. Errors of operations are counted, not returned, except that the first permanent one
// (see IsPermanent) ends the load at once and is returned.
func Run(ctx context.Context, cfg Config, target Target, onInterval func(Interval)) (*Recording, error) {
	s, err := NewSession(ctx, cfg, target)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	if onInterval == nil {
		onInterval = func(Interval) {}
	}
	g := &driver{Session: s, from: cfg.Warmup, to: cfg.Warmup + cfg.Duration}
	var at time.Duration // end of the last interval
	err = g.drive(ctx, func() (err error) {
		at, err = g.recordIntervals(s.ctx, onInterval)
		return err
	})
	if err != nil {
		return nil, err
	}
	s.recording.End = s.recording.Start.Add(cfg.Duration)
	rest := Interval{Offset: at - g.from, Length: g.to - at}
	if at == g.to {
		rest.Length, rest.Drain = g.now()-at, true
	}
	if rest = s.endInterval(rest); !rest.Drain || rest.Operations+rest.Errors > 0 {
		onInterval(rest)
	}
	return s.Recording(), nil
}

// recordIntervals records the intervals of warm-up and window, and returns the end of the last one. It
// leaves out a closed loop's last interval: its last operations may still be on their way to the
// recorder.
func (g *driver) recordIntervals(ctx context.Context, onInterval func(Interval)) (at time.Duration, err error) {
	if g.from == 0 {
		onInterval(Interval{Warmup: true})
	}
	for at < g.to {
		next := min(at+g.cfg.Interval, g.to)
		if at < g.from { // the window's start is the end of an interval too
			next = min(next, g.from)
		}
		if err := timer.Sleep(ctx, next-g.now()); err != nil {
			return at, err
		}
		if next == g.to && g.pacer == nil {
			break
		}
		onInterval(g.endInterval(Interval{Offset: at - g.from, Length: next - at, Warmup: next <= g.from}))
		at = next
	}
	return at, nil
}

// drive runs all clients until their last answers, and calls meanwhile. Operations without an
// answer after Config.DrainTimeout are given up.
func (g *driver) drive(ctx context.Context, meanwhile func() error) error {
	if g.pacer != nil {
		g.due = g.cfg.countDue(g.from, g.to)
		// Else a client that is due waits until nodes on the same cores have done their slices.
		// A closed loop has no time to keep, and would only interrupt the nodes.
		defer timer.ShortenTimeSlices()()
	}
	ops, cancel := context.WithCancel(g.ctx)
	defer cancel()
	giveUp := func() { g.stopped.Store(true); cancel() }
	defer context.AfterFunc(ctx, giveUp)()

	g.base = time.Now()
	if g.recording.Start.IsZero() {
		g.recording.Start = g.base.Add(g.from)
		g.recording.End = g.recording.Start
	}
	g.origin = g.recording.Start.Sub(g.base)
	g.resumed = make(chan struct{})
	var limit, clients sync.WaitGroup
	limit.Go(func() {
		if g.drainExpires(ops) {
			giveUp()
		}
	})
	for i, sender := range g.senders {
		clients.Go(func() {
			g.runClient(ops, i, sender, g.workloads[i])
			if g.awaitsRecovery() && g.probing.CompareAndSwap(false, true) {
				g.probe(ops, i, sender, g.workloads[i])
			}
		})
	}
	err := meanwhile()
	if err != nil {
		giveUp()
	}
	clients.Wait()
	cancel()
	limit.Wait()
	for k := range numKinds {
		g.recording.MaxOverrun[k] = time.Duration(g.overrun[k].Load())
	}
	if g.pacer != nil {
		g.recording.DrainTime += max(0, time.Duration(g.last.Load())-g.to)
	} else {
		g.recording.Unfinished += uint64(g.unfinished.Load())
	}
	return cmp.Or(ctx.Err(), context.Cause(g.ctx), err)
}

func (g *driver) awaitsRecovery() bool { return g.cfg.RecoveryTimeout > 0 && !g.slice }

// drainExpires waits until the operations in flight after the window have to be given up. It returns false if ctx ends
// first.
func (g *driver) drainExpires(ctx context.Context) bool {
	reaches := func(at time.Duration, unless <-chan struct{}) bool {
		expiry := time.NewTimer(at - g.now())
		defer expiry.Stop()
		select {
		case <-expiry.C:
			return true
		case <-unless:
		case <-ctx.Done():
		}
		return false
	}
	from := g.to
	if g.awaitsRecovery() {
		if reaches(g.to+g.cfg.RecoveryTimeout, g.resumed) {
			return true
		}
		from = g.now()
	}
	if g.pacer != nil && reaches(from+min(g.cfg.BacklogTimeout, g.cfg.DrainTimeout), nil) && g.pacer.isBehind(g.to) {
		return true
	}
	return reaches(from+g.cfg.DrainTimeout, nil)
}

// probe sends operations after the window until one of any client is acknowledged. They don't count. Without it, a
// target that fails operations at once would leave nothing in flight to show when it returns.
func (g *driver) probe(ctx context.Context, number int, sender Sender, work *workload) {
	for pause := g.to - g.now(); timer.Sleep(ctx, pause) == nil && ctx.Err() == nil; pause = probeInterval {
		select {
		case <-g.resumed:
			return
		default:
		}
		op := work.next()
		if r, _ := g.send(ctx, number, sender, work.keyIndex, op, g.now()); r.Err == nil {
			return
		}
	}
}

// send sends an operation on a key, notes it for the consistency checks, and returns its result and its end.
func (g *driver) send(
	ctx context.Context, number int, sender Sender, key int, op *Op, start time.Duration,
) (Result, time.Duration) {
	sampled := g.recorder.sampler.begin(key, start-g.origin)
	r := sender(ctx, op)
	end := g.now()
	if sampled != nil {
		sampled.complete(number, op, &r, end-g.origin)
	}
	if r.Err != nil {
		return r, end
	}
	g.recorder.acknowledge(key, r.ModRevision)
	if end >= g.to && g.awaitsRecovery() {
		g.resume.Do(func() {
			g.recording.ResumedAt = end - g.from
			close(g.resumed)
		})
	}
	return r, end
}

// connect connects clients.
func connect(ctx context.Context, target Target, clients int) ([]Sender, error) {
	senders, errs := make([]Sender, clients), make([]error, clients)
	var wg sync.WaitGroup
	for i := range senders {
		wg.Go(func() { senders[i], errs[i] = target.Open(ctx, i) })
	}
	wg.Wait()
	for i, err := range errs {
		if err != nil { // the first is enough: they are all alike
			return nil, fmt.Errorf("open client %d: %w", i, err)
		}
	}
	return senders, nil
}

func (g *driver) now() time.Duration { return time.Since(g.base) }

// runClient sends one client's operations until the window is over. It allocates nothing an operation
// unless it fails.
func (g *driver) runClient(ctx context.Context, number int, sender Sender, work *workload) {
	shard := g.recorder.shard(number)
	clock := timer.New(ctx, g.pacer != nil)
	defer clock.Close()
	var backoff time.Duration
	var first, last time.Duration // start and end of the operations that count
	defer func() { g.busy.Add(int64(last - first)) }()
	for !g.stopped.Load() {
		op := work.next()
		ready := g.now()
		intended := ready
		if g.pacer != nil {
			intended = g.pacer.claim()
		}
		if intended >= g.to && (!g.least || last > 0) {
			return
		}
		start := ready
		if intended > ready {
			if clock.Wait(intended-g.now()) != nil {
				return
			}
			start = g.now()
		}

		r, end := g.send(ctx, number, sender, work.keyIndex, op, start)
		switch {
		case r.Err == nil:
		case ctx.Err() != nil || g.stopped.Load():
			g.abandon(op.Kind, intended)
			return // cancelled by us: neither acknowledged nor an error of the target
		case IsPermanent(r.Err):
			g.stopped.Store(true)
			g.cancel(r.Err)
			return
		case g.recorder.firstError.Load() == nil:
			text := r.Err.Error()
			g.recorder.firstError.CompareAndSwap(nil, &text)
		}
		if r.Err != nil && g.pacer == nil && !g.slice && end >= g.to && (!g.least || last > 0) {
			g.abandon(op.Kind, intended) // it was repeated until after the window, which doesn't count it
			return
		}
		switch {
		case g.inWindow(intended, end), g.least && last == 0 && intended >= g.from:
			shard.record(op, &r, &timing{
				response: end - intended, service: end - start, lag: start - max(intended, ready),
				end: end - g.from,
			})
			if last == 0 {
				first = start
			}
			last = end
			atomicMax(&g.last, uint64(end))
		case end < g.from || g.pacer != nil || g.slice:
			shard.recordWarmup(&r)
		default:
			atomicMax(&g.overrun[op.Kind], uint64(end-start))
		}
		if r.Err == nil {
			backoff = 0
			continue
		}
		// A closed loop would ask a dead target a million times a second.
		backoff = min(max(2*backoff, time.Millisecond), 100*time.Millisecond)
		if g.pacer == nil && clock.Wait(end+backoff-g.now()) != nil {
			return
		}
	}
}

// abandon counts an operation that was sent and has no response.
func (g *driver) abandon(kind Kind, intended time.Duration) {
	g.unfinished.Add(1)
	if g.pacer == nil || intended >= g.from { // an open loop counts only operations that were due in the window
		g.abandoned[kind].Add(1)
	}
}

// inWindow reports whether an operation belongs to the window (see the package comment).
func (g *driver) inWindow(intended, end time.Duration) bool {
	at := end
	if g.pacer != nil || g.slice {
		at = intended
	}
	return at >= g.from && at < g.to
}

// errorCode returns the gRPC code of an error, including a context's.
func errorCode(err error) codes.Code {
	if s, ok := status.FromError(err); ok {
		return s.Code()
	}
	return status.FromContextError(err).Code()
}

func atomicMax(a *atomic.Uint64, v uint64) {
	for {
		old := a.Load()
		if v <= old || a.CompareAndSwap(old, v) {
			return
		}
	}
}
