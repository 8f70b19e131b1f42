package remote

import (
	"context"
	"errors"
	"sync/atomic"

	"raftlab/bench/internal/load"
	"raftlab/bench/target"
)

// PutStats describes the puts of a task that has MaxPuts.
type PutStats struct {
	// Sent is the number of puts that the store may have applied. It excludes the puts that the
	// store rejected with a permanent error.
	Sent int64
	// Inserts is the number of inserts that were attempted, each counted once whatever its size.
	Inserts int64
	// Acknowledged reports whether the store acknowledged at least one put.
	Acknowledged bool
	// LimitReached reports whether the task was stopped by MaxPuts.
	LimitReached bool
}

// PutScale counts puts of different sizes in a common unit. With the zero value, each put counts as one.
type PutScale struct {
	// Space determines the storage that a put consumes.
	Space target.Space
	// Unit is the storage, in bytes, that counts as one put.
	Unit int64
}

// Weight returns the number of puts that one put counts as, if its key and value total payloadSize
// bytes.
func (s *PutScale) Weight(payloadSize int) int64 {
	if s.Unit == 0 {
		return 1
	}
	return (s.Space.PutSize(payloadSize) + s.Unit - 1) / s.Unit
}

var errPutLimit = load.Permanent(errors.New("the task has reached its put limit"))

// putLimiter is a target that forwards a limited number of puts, and fails all further ones with
// errPutLimit.
type putLimiter struct {
	load.Target

	limit        int64
	scale        PutScale
	inserts      atomic.Int64
	attempted    atomic.Int64 // includes the puts beyond the limit
	rejected     atomic.Int64
	acknowledged atomic.Bool
}

// Open implements load.Target.
func (l *putLimiter) Open(ctx context.Context, client int) (load.Sender, error) {
	send, err := l.Target.Open(ctx, client)
	return func(ctx context.Context, op *load.Op) load.Result {
		if op.Kind != load.Put {
			return send(ctx, op)
		}
		if op.Insert {
			l.inserts.Add(1)
		}
		weight := l.scale.Weight(len(op.Key) + len(op.Value))
		if l.attempted.Add(weight) > l.limit {
			return load.Result{Err: errPutLimit}
		}
		result := send(ctx, op)
		if result.Err == nil {
			l.acknowledged.Store(true)
		} else if load.IsPermanent(result.Err) {
			l.rejected.Add(weight)
		}
		return result
	}, err
}

func (l *putLimiter) stats() *PutStats {
	attempted := l.attempted.Load()
	return &PutStats{
		Sent:         min(attempted, l.limit) - l.rejected.Load(),
		Inserts:      l.inserts.Load(),
		Acknowledged: l.acknowledged.Load(),
		LimitReached: attempted > l.limit,
	}
}
