package kvservice

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/metadata"

	"raftlab/internal/dial"
	"raftlab/kv"
	"raftlab/kv/internal/inflight"
	"raftlab/kv/internal/kvcodec"
	"raftlab/kv/internal/replica"
	"raftlab/kv/internal/rpcerror"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// job tracks one operation while the replica processes it. A write is done when it has been applied
// or rejected. A read is done when it has passed its read barrier, which means that the store is
// recent enough for the requested consistency; the caller then reads the key itself.
type job struct {
	done     func(kv.Result, error) // called once, on any goroutine; must not block
	nextRead *job                   // the next read that waits for the same barrier
	gets     uint64                 // the number of gets among this read and those that follow it
	failFast bool                   // applies to this read and those that follow it

	// The remaining fields are only for an operation on a stream, which has no goroutine of its own.
	readKey     []byte // the key of a get, which is read once the job is done
	isLeaseRead bool
	swapKey     []byte     // the key of a compare-and-swap, until holdValue is called
	heldValue   *swapValue // set by holdValue
}

// Done implements replica.Waiter.
func (j *job) Done(_ int, result kv.Result, err error) {
	if result.Rejection != 0 {
		err = sessionErrors[result.Rejection]
	}
	j.done(result, err)
}

// Ready implements replica.ReadWaiter. It completes all reads that share j's barrier.
func (j *job) Ready(err error) {
	for j != nil {
		next := j.nextRead // j may be reused as soon as done is called
		j.nextRead = nil
		j.done(kv.Result{}, err)
		j = next
	}
}

// Gets implements replica.ReadWaiter.
func (j *job) Gets() uint64 { return j.gets }

// FailsFast implements replica.ReadWaiter.
func (j *job) FailsFast() bool { return j.failFast }

// asksToFailFast reports whether the RPC that ctx belongs to has the [dial.FailFastHeader].
func asksToFailFast(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, dial.FailFastHeader)) > 0
}

// shareBarrier puts j in front of the reads that start with next, which may be nil, and returns j.
// A read without a key starts a scan, and does not count as a get.
func (j *job) shareBarrier(next *job, key []byte) *job {
	j.nextRead = next
	j.gets = 0
	if next != nil {
		j.gets = next.gets
	}
	if key != nil {
		j.gets++
	}
	return j
}

// holdValue moves a large value out of the result of a compare-and-swap, and counts it as a part of
// flight until dropValue is called or the call ends.
func (j *job) holdValue(flight *inflight.Call, result *kv.Result) {
	if len(result.Value) > kvcodec.MaxCopiedValueSize && j.swapKey != nil {
		j.heldValue = newSwapValue(flight, j.swapKey, result)
	}
	j.swapKey = nil
}

// dropValue forgets where the value of the response came from, once the response has it.
func (j *job) dropValue() {
	if j.heldValue != nil {
		j.heldValue.reserved.Release()
	}
	j.heldValue = nil
	j.readKey = nil
}

// batch collects jobs that arrived together, so that the writes share one proposal and the reads
// share one barrier per consistency level. Every client operation passes through a batch.
type batch struct {
	streamID          uint64 // see replica.Write.Stream
	failFast          bool   // see replica.ReadWaiter.FailsFast
	writes            []replica.Write
	linearizableReads *job // linked through nextRead
	leaseReads        *job // linked through nextRead
}

// addOperation adds a job for an operation on a stream. If op is invalid, the job completes
// immediately with the error.
func (b *batch) addOperation(j *job, op *kvv1.Operation) {
	command, err := toSessionCommand(op)
	if err != nil {
		j.done(kv.Result{}, err)
		return
	}
	if command.Kind == kv.KindGet {
		j.readKey = command.Key
		j.isLeaseRead = op.GetConsistency() == kvv1.Consistency_CONSISTENCY_LEASE
	}
	if command.Kind == kv.KindCompareAndSwap {
		j.swapKey = command.Key
	}
	b.add(j, command, op.GetConsistency())
}

// add adds a job for command. The job of a get only waits for the read barrier.
func (b *batch) add(j *job, command kv.Command, consistency kvv1.Consistency) {
	if command.Kind != kv.KindGet {
		b.writes = append(b.writes, replica.Write{Command: command, Waiter: j, Stream: b.streamID})
		return
	}

	j.failFast = b.failFast
	switch consistency {
	case kvv1.Consistency_CONSISTENCY_STALE:
		j.done(kv.Result{}, nil)
	case kvv1.Consistency_CONSISTENCY_LEASE:
		b.leaseReads = j.shareBarrier(b.leaseReads, command.Key)
	case kvv1.Consistency_CONSISTENCY_UNSPECIFIED, kvv1.Consistency_CONSISTENCY_LINEARIZABLE:
		b.linearizableReads = j.shareBarrier(b.linearizableReads, command.Key)
	}
}

// submit passes all jobs to the replica and resets the batch.
func (b *batch) submit(r Replica) {
	if len(b.writes) > 0 {
		submitWrites(r, b.writes)
		clear(b.writes)
	}
	if reads := b.linearizableReads; reads != nil {
		if err := r.Read(reads); err != nil {
			reads.Ready(err)
		}
	}
	if reads := b.leaseReads; reads != nil {
		ready, err := r.ReadUnderLease(reads)
		if errors.Is(err, replica.ErrNotLeader) {
			err = r.Read(reads) // ReadIndex gives the same guarantee on any node
		}
		if ready || err != nil {
			reads.Ready(err)
		}
	}
	*b = batch{writes: b.writes[:0]}
}

// submitWrites submits writes as one proposal. If the replica rejects it, the writes are retried
// individually and in order, because the rejection may apply to only some of them: one may be too
// large, and a full node still accepts deletes. Any other error also fails all later writes, so
// that they can't overtake the rejected one.
func submitWrites(r Replica, writes []replica.Write) {
	err := r.Submit(writes)
	if err == nil {
		return
	}
	retry := len(writes) > 1
	for i := range writes {
		if retry {
			err = r.Submit(writes[i : i+1])
			retry = err == nil || errors.Is(err, replica.ErrTooLarge) || errors.Is(err, replica.ErrFull)
		}
		if err != nil {
			writes[i].Waiter.Done(0, kv.Result{}, err)
		}
	}
}

// call is the job of a unary RPC. It stores its result until the RPC's goroutine collects it.
// It doesn't refer to the key of a get, because the replica keeps a canceled read until its barrier
// passes, and no limit would count that key.
type call struct {
	job

	completed chan struct{} // closed once result and err are set
	result    kv.Result
	err       error
	canceled  atomic.Bool      // see replica.Write.Canceled
	write     [1]replica.Write // backs the call's batch, which clears it
}

func newCall() *call {
	c := &call{completed: make(chan struct{})}
	c.done = func(result kv.Result, err error) {
		c.result = result
		c.err = err
		close(c.completed)
	}
	return c
}

// get reads a key from the store. It is called by the goroutine that sends the response rather than
// by job.done, to keep the replica's goroutines free. The value belongs to the store.
func (s *Service) get(key []byte) (kv.Result, error) {
	item, state, found := s.cfg.Store.Get(key)
	if state.Unloaded {
		return kv.Result{}, rpcerror.ErrStoreUnloaded
	}
	return kv.Result{
		Revision:       state.Revision,
		Index:          state.Index,
		Found:          found,
		Succeeded:      true,
		Version:        item.Version,
		CreateRevision: item.CreateRevision,
		ModRevision:    item.ModRevision,
		Value:          item.Value,
	}, nil
}

// execute runs one command and waits for its result, or until ctx is done. It rejects the command
// if the metadata in ctx names another cluster. A get without a key only waits for the read
// barrier, which is how a scan starts.
func (s *Service) execute(ctx context.Context, command kv.Command, consistency kvv1.Consistency) (kv.Result, error) {
	if err := cmp.Or(s.cfg.Errors.CheckCluster(ctx), ctx.Err()); err != nil {
		return kv.Result{}, err
	}
	arrived := time.Now()
	c := newCall()
	b := batch{writes: c.write[:0], failFast: command.Kind == kv.KindGet && asksToFailFast(ctx)}
	b.add(&c.job, command, consistency)
	if command.Kind != kv.KindGet {
		b.writes[0].Canceled = &c.canceled
	}
	if command.Kind == kv.KindPut {
		b.writes[0].Encoded = kvcodec.EncodeInPutBuffer(ctx, &command)
	}
	b.submit(s.cfg.Replica)

	select {
	case <-c.completed:
		readsKey := command.Kind == kv.KindGet && command.Key != nil
		if c.err != nil || !readsKey {
			return c.result, c.err
		}
		result, err := s.get(command.Key)
		if err == nil {
			s.histograms.Gets.Record(int64(time.Since(arrived)))
		}
		return result, err
	case <-ctx.Done():
		if command.Kind == kv.KindGet {
			return kv.Result{}, ctx.Err()
		}
		c.canceled.Store(true)
		return kv.Result{}, rpcerror.Interrupted(ctx.Err(), "the write was proposed and may still be applied")
	}
}
