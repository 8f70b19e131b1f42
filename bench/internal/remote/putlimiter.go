package remote

import (
	"context"
	"errors"
	"sync/atomic"

	"raftlab/bench/internal/load"
)

// PutStats describes the puts of a task that has MaxPuts.
type PutStats struct {
	// Sent is the number of puts that the store may have applied. It excludes the puts that the
	// store rejected with a permanent error.
	Sent int64
	// Acknowledged reports whether the store acknowledged at least one put.
	Acknowledged bool
	// LimitReached reports whether the task was stopped by MaxPuts.
	LimitReached bool
}

var errPutLimit = load.Permanent(errors.New("the task has reached its put limit"))

// putLimiter is a target that forwards a limited number of puts, and fails all further ones with
// errPutLimit.
type putLimiter struct {
	load.Target

	limit        int64
	largeWeight  int64        // see Task.LargePutWeight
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
		weight := int64(1)
		if op.Large {
			weight = l.largeWeight
		}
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
		Acknowledged: l.acknowledged.Load(),
		LimitReached: attempted > l.limit,
	}
}
