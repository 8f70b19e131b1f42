package load

import (
	"context"
	"time"

	"raftlab/internal/timer"
)

const (
	// minBackoff and maxBackoff bound the exponential backoff after a failed operation.
	minBackoff = time.Millisecond
	maxBackoff = 100 * time.Millisecond
)

// client sends the operations of one workload, one at a time, during one execution. Only its own
// goroutine uses it.
type client struct {
	e      *execution
	number int
	sender Sender
	work   *workload
	shard  *shard
	lane   *lane // nil in a closed loop

	think    *thinker     // nil without a think time, and so in every open loop
	clock    *timer.Timer // for the staggered start and the backoff
	schedule *timer.Timer // for the due times of an open loop

	backoff time.Duration // 0 unless the previous operation has failed
	// firstStart and lastEnd enclose the client's counted operations. Both are 0 until it has one.
	firstStart, lastEnd time.Duration
}

// operation is an Op on its way through a client's loop. Its times are those of the execution.
//
// Invariant, once it has been sent: max(ready, due) <= start <= end. In a closed loop, the first
// three are equal.
type operation struct {
	op     *Op           // belongs to the workload, which reuses it for the next operation
	ready  time.Duration // when the client was free to send it
	due    time.Duration // the response time counts from here
	start  time.Duration // the service time counts from here
	end    time.Duration
	result Result
	bytes  float64 // its part of Measurement.ValueBytes
}

// runClient runs one client through the window and the drain. Its think times end when thinkCtx is done.
func (e *execution) runClient(ctx, thinkCtx context.Context, number int, sender Sender, work *workload, l *lane) {
	c := client{e: e, number: number, sender: sender, work: work, shard: e.recorder.shard(number), lane: l}
	if e.plan.thinks() {
		c.think = newThinker(thinkCtx, &e.plan.Config, number)
		defer c.think.clock.Close()
	}
	c.loop(ctx)
	if e.awaitsRecovery() && e.probing.CompareAndSwap(false, true) {
		c.probe(ctx)
	}
}

// loop sends operations until the window is over. Each step reports whether the client goes on. A
// successful put or get allocates nothing.
func (c *client) loop(ctx context.Context) {
	c.clock = timer.New(ctx, false)
	c.schedule = timer.New(c.e.cut, true) // an open loop may have claimed operations far beyond a cut
	defer c.endLoop()

	for isFirst := true; !c.e.stopped.Load(); isFirst = false {
		var o operation
		if !c.waitUntilDue(ctx, &o) {
			return
		}
		c.send(ctx, &o)
		if !c.account(ctx, &o) || !c.pauseAfter(&o, isFirst) {
			return
		}
	}
}

func (c *client) endLoop() {
	c.e.busyTime.Add(int64(c.lastEnd - c.firstStart))
	c.work.finishInsert(false) // the last operation may never be sent
	c.schedule.Close()
	c.clock.Close()
}

// waitUntilDue makes o the client's next operation, and returns at o.start. It returns false if
// the window has no further operation for the client.
func (c *client) waitUntilDue(ctx context.Context, o *operation) bool {
	if c.lane != nil {
		return c.waitInOpenLoop(ctx, o)
	}
	return c.waitInClosedLoop(o)
}

// waitInClosedLoop waits only for the think time, because an operation is due as soon as its client
// is ready.
func (c *client) waitInClosedLoop(o *operation) bool {
	if c.think != nil && c.think.pause() != nil {
		return false
	}
	o.op = c.work.next()
	o.ready = c.e.now()
	o.due = o.ready
	o.start = o.ready
	return !c.isTooLate(o)
}

// waitInOpenLoop claims the next arrival of the schedule, and waits for it unless it is overdue.
func (c *client) waitInOpenLoop(ctx context.Context, o *operation) bool {
	e := c.e
	due, claimed := c.lane.claim()
	// An overloaded target would spend the window on the backlog of the warm-up, which does not count.
	if start := e.windowStart(); due < start && e.now() >= start {
		c.lane.skipUntil(start)
		due, claimed = c.lane.claim()
	}
	o.op = c.work.nextFor(claimed)
	o.ready = e.now()
	o.due = due
	o.start = o.ready
	if c.isTooLate(o) {
		if due < e.windowEnd() {
			e.unsent[claimed.opType].Add(1)
		}
		return false
	}
	if due <= o.ready {
		return true
	}

	// A cut also ends the wait, and may have moved the end of the window before the operation.
	_ = c.schedule.Wait(due - e.now())
	if ctx.Err() != nil || due >= e.windowEnd() {
		return false
	}
	o.start = e.now()
	return true
}

// isTooLate reports whether an operation is due after the window, or is part of a backlog that the
// load drops.
func (c *client) isTooLate(o *operation) bool {
	e := c.e
	if o.due >= e.windowEnd() && !c.needsFirstSample() {
		return true
	}
	return e.dropsBacklog.Load()
}

// needsFirstSample reports whether the client still owes its slice a counted operation.
func (c *client) needsFirstSample() bool { return c.e.atLeastOne && c.lastEnd == 0 }

// send sends an operation and sets its result and its end. Meanwhile, the operation is in flight
// for the decisions on the lengths and on the number of clients.
func (c *client) send(ctx context.Context, o *operation) {
	e := c.e
	sizesWindow := o.start < e.windowStart() && !e.plan.hasFixedLengths() || e.plan.countsWindow()
	if sizesWindow {
		e.classTimes.begin(o.op.class(), o.start)
	}
	if c.lane != nil && c.lane.beginOperation(o.start) {
		e.addClient(c.lane)
	}
	if o.op.Insert || o.op.followsGet {
		c.perform(ctx, o)
	} else { // this saves a call
		c.request(ctx, o.op, o.start, o)
	}
	o.bytes = c.work.bytesOf(&o.result)
	if sizesWindow {
		e.classTimes.end(o.op.class(), o.due, o.end, o.bytes)
	}
	if c.lane != nil {
		c.lane.endOperation(o.end, o.result.Err)
	}
}

// perform makes the requests of any type of operation, and sets its result and its end. The result
// of a read-modify-write is that of its get, with the log index of its put and the error of either half.
func (c *client) perform(ctx context.Context, o *operation) {
	if !o.op.followsGet {
		c.request(ctx, o.op, o.start, o)
		c.work.finishInsert(o.result.Err == nil)
		return
	}

	if c.request(ctx, &c.work.get, o.start, o); o.result.Err != nil {
		return
	}
	// The put invalidates the content of get.Value, but the recorder needs only its length.
	get := o.result
	c.request(ctx, o.op, o.end, o)
	get.LogIndex = o.result.LogIndex
	get.Err = o.result.Err
	o.result = get
}

// request sends op, which is one request of o, and sets the result and the end of o. It records what
// the consistency checks need to know about the request.
func (c *client) request(ctx context.Context, op *Op, start time.Duration, o *operation) {
	e := c.e
	key := c.work.keyIndex
	var access *Access
	if op.Kind != Scan { // a scan does not say which values it has read
		access = e.recorder.sampler.begin(key, start-e.origin)
	}
	o.result = c.sender(ctx, op)
	o.end = e.now()
	if access != nil {
		access.complete(c.number, op, &o.result, o.end-e.origin)
	}
	if o.result.Err == nil {
		e.recorder.acknowledge(key, o.result.ModRevision)
	}
}

// pauseAfter backs off after an error, and staggers the clients after their first operation. It
// returns false if the execution is canceled meanwhile.
func (c *client) pauseAfter(o *operation, isFirst bool) bool {
	if o.result.Err == nil {
		c.backoff = 0
		return !isFirst || c.clock.Wait(c.e.staggerPause(c.number, o.start, o.end)) == nil
	}
	// Without a backoff, a closed loop would send a million operations per second to a dead target.
	c.backoff = min(max(2*c.backoff, minBackoff), maxBackoff)
	return c.lane != nil || c.clock.Wait(c.backoff) == nil
}
