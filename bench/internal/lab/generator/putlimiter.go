package generator

import (
	"context"
	"errors"
	"sync"

	"raftlab/bench/internal/load"
	"raftlab/bench/target"
)

// PutStats describes the puts of a task that has MaxPuts.
type PutStats struct {
	// Sent is the number of puts that the store may have applied. It excludes the puts that the
	// store rejected; see load.IsRejection.
	Sent int64
	// Written holds the keys of the puts that the store has not rejected.
	Written load.KeySet
	// InDoubt holds those of them with a put whose outcome is unknown, so that the store may still
	// apply it.
	InDoubt load.KeySet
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

	limit int64
	scale PutScale
	load  *load.Config

	mu    sync.Mutex
	stats PutStats
}

// Open implements load.Target.
func (l *putLimiter) Open(ctx context.Context, client int) (load.Sender, error) {
	send, err := l.Target.Open(ctx, client)
	return func(ctx context.Context, op *load.Op) load.Result {
		if op.Kind != load.Put {
			return send(ctx, op)
		}
		weight := l.scale.Weight(len(op.Key) + len(op.Value))
		if !l.admit(weight) {
			return load.Result{Err: errPutLimit}
		}
		result := send(ctx, op)
		l.record(l.load.KeyIndex(op.Key), weight, result.Err)
		return result
	}, err
}

// admit counts a put that is about to be sent, unless that would exceed the limit.
func (l *putLimiter) admit(weight int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if weight > l.limit-l.stats.Sent {
		l.stats.LimitReached = true
		return false
	}
	l.stats.Sent += weight
	return true
}

// record records the outcome of an admitted put.
func (l *putLimiter) record(key int, weight int64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil:
		l.stats.Acknowledged = true
		l.stats.Written.Add(key)
	case load.IsRejection(err):
		l.stats.Sent -= weight
		if load.IsPermanent(err) && l.stats.Acknowledged { // a target may also give up on a put that was applied
			l.stats.Written.Add(key)
		}
	default:
		l.stats.Written.Add(key)
		l.stats.InDoubt.Add(key)
	}
}
