package node

import (
	"cmp"
	"context"
	"errors"
	"time"

	"raftlab/kv"
	"raftlab/kv/internal/replica"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// consensus is the part of a replica that the services use.
type consensus interface {
	Submit([]replica.Write) error
	Read(replica.ReadWaiter) error
	ReadUnderLease(replica.ReadWaiter) (now bool, err error)
}

// job is an operation on its way through the replica.
type job struct {
	done  func(kv.Result, error) // runs once, on any goroutine, and must not block
	key   []byte                 // of a get: see kvService.get
	next  *job                   // another read that waits for the same barrier
	lease bool                   // it is a lease read

	swapKey []byte     // of a compare-and-swap, until holdValue
	held    *swapValue // see holdValue
}

// batch has jobs that came together. All operations of clients take this way.
type batch struct {
	writes               []replica.Write // share a proposal
	linearizable, leased *job            // reads, which share a barrier
}

// operation adds an operation. If it is not valid, it is done.
func (b *batch) operation(j *job, op *kvv1.Operation) {
	command, err := sessionCommand(op)
	if err != nil {
		j.done(kv.Result{}, err)
		return
	}
	b.add(j, command, op.GetConsistency())
}

// add adds a command. A get without a key stands for other reads.
func (b *batch) add(j *job, command kv.Command, c kvv1.Consistency) {
	if command.Kind != kv.KindGet {
		j.key = nil
		j.lease = false
		if command.Kind == kv.KindCompareAndSwap {
			j.swapKey = command.Key
		}
		b.writes = append(b.writes, replica.Write{Command: command, Waiter: j})
		return
	}
	j.key = command.Key
	j.lease = c == kvv1.Consistency_CONSISTENCY_LEASE
	switch c {
	case kvv1.Consistency_CONSISTENCY_STALE:
		j.done(kv.Result{}, nil)
	case kvv1.Consistency_CONSISTENCY_LEASE:
		j.next, b.leased = b.leased, j
	case kvv1.Consistency_CONSISTENCY_UNSPECIFIED, kvv1.Consistency_CONSISTENCY_LINEARIZABLE:
		j.next, b.linearizable = b.linearizable, j
	}
}

// submit passes all jobs to the replica, and empties the batch.
func (b *batch) submit(r consensus) {
	if len(b.writes) > 0 {
		submit(r, b.writes)
		clear(b.writes)
	}
	if j := b.linearizable; j != nil {
		if err := r.Read(j); err != nil {
			j.Ready(err)
		}
	}
	if j := b.leased; j != nil {
		now, err := r.ReadUnderLease(j)
		if errors.Is(err, replica.ErrNotLeader) { // ReadIndex gives the same guarantee on any node
			err = r.Read(j)
		}
		if now || err != nil {
			j.Ready(err)
		}
	}
	*b = batch{writes: b.writes[:0]}
}

// submit submits writes together. If they are refused, each is submitted alone, in order: one may be too large,
// and a full node still takes deletes. Other reasons hold for all that follow.
func submit(r consensus, writes []replica.Write) {
	err := r.Submit(writes)
	if err == nil {
		return
	}
	for i, alone := 0, len(writes) > 1; i < len(writes); i++ {
		if alone {
			err = r.Submit(writes[i : i+1])
			alone = err == nil || errors.Is(err, replica.ErrTooLarge) || errors.Is(err, replica.ErrFull)
		}
		if err != nil {
			writes[i].Waiter.Done(0, kv.Result{}, err)
		}
	}
}

// holdValue moves a large value from the result of a compare-and-swap into swaps. That is for results that have no room
// yet. life returns a context that ends when nobody wants the response any more.
func (j *job) holdValue(swaps *swapValueCache, r *kv.Result, life interface{ Context() context.Context }) {
	if len(r.Value) > maxCopiedValueSize && j.swapKey != nil {
		j.held = swaps.hold(life.Context(), j.swapKey, r)
	}
	j.swapKey = nil
}

// valueSize returns the size in bytes of the value that is still to be added to the result of a finished job.
func (j *job) valueSize(store *kv.Store) int64 {
	switch {
	case j.held != nil:
		return j.held.size
	case j.key != nil:
		return int64(store.ValueSize(j.key))
	}
	return 0
}

// Done implements replica.Waiter.
func (j *job) Done(_ int, result kv.Result, err error) {
	if result.Rejection != 0 {
		err = sessionErrors[result.Rejection]
	}
	j.done(result, err)
}

// Ready implements replica.ReadWaiter, for all reads with the same barrier.
func (j *job) Ready(err error) {
	for j != nil {
		next := j.next // done may lead to another use of j
		j.next = nil
		j.done(kv.Result{}, err)
		j = next
	}
}

// get reads a key from the store, once its job is done: not there, to keep the replica's goroutines free. The
// value belongs to the store.
func (s *kvService) get(key []byte) kv.Result {
	item, state, found := s.store.Get(key)
	return kv.Result{
		Revision: state.Revision, Index: state.Index, Found: found, Succeeded: true,
		Version: item.Version, CreateRevision: item.CreateRevision, ModRevision: item.ModRevision, Value: item.Value,
	}
}

// call is a job with its result, which waits for the caller.
type call struct {
	job

	arrived time.Time
	result  kv.Result
	err     error
}

func newCall(done func()) *call {
	c := &call{arrived: time.Now()}
	c.done = func(r kv.Result, err error) {
		c.result, c.err = r, err
		done()
	}
	return c
}

// takeResult returns the result, once the job is done, and forgets it.
func (c *call) takeResult(s *kvService) (kv.Result, error) {
	result, key := c.result, c.key
	c.result, c.key = kv.Result{}, nil
	if c.err == nil && key != nil {
		result = s.get(key)
		s.getLatency.Record(int64(time.Since(c.arrived)))
	}
	if c.held != nil {
		result.Value, result.ValueOmitted = c.held.reclaim(s.store)
		c.held = nil
	}
	return result, c.err
}

// do does a command and returns its result. ctx may name a cluster and a deadline.
func (s *kvService) do(ctx context.Context, command kv.Command, c kvv1.Consistency) (kv.Result, error) {
	if err := cmp.Or(s.errors.checkCluster(ctx), ctx.Err()); err != nil {
		return kv.Result{}, err
	}
	var b batch
	done := make(chan struct{})
	x := newCall(func() { close(done) })
	b.add(&x.job, command, c)
	b.submit(s.replica)
	select {
	case <-done:
		return x.takeResult(s)
	case <-ctx.Done():
		if command.Kind == kv.KindGet {
			return kv.Result{}, ctx.Err()
		}
		return kv.Result{}, interruptedError(ctx.Err(), writeMayApply)
	}
}
