package generator

import (
	"context"
	"sync"

	"raftlab/bench/internal/load"
)

// WrittenKeys describes the keys that tasks have written, so that they can be deleted.
type WrittenKeys struct {
	// All holds the keys of all puts that were sent.
	All load.KeySet
	// InDoubt holds the keys of the puts that have failed. The cluster may still apply such a put.
	InDoubt load.KeySet
	// Acknowledged reports whether the cluster has acknowledged at least one put.
	Acknowledged bool
}

// Add adds the keys of another task.
func (w *WrittenKeys) Add(other *WrittenKeys) {
	w.All.AddAll(other.All)
	w.InDoubt.AddAll(other.InDoubt)
	w.Acknowledged = w.Acknowledged || other.Acknowledged
}

// keyRecorder is a target that records the keys of the puts that it forwards.
type keyRecorder struct {
	target load.Target
	load   *load.Config

	mu      sync.Mutex
	written WrittenKeys
}

// Open implements load.Target.
func (r *keyRecorder) Open(ctx context.Context, client int) (load.Sender, error) {
	send, err := r.target.Open(ctx, client)
	return func(ctx context.Context, op *load.Op) load.Result {
		result := send(ctx, op)
		if op.Kind == load.Put {
			r.record(r.load.KeyIndex(op.Key), result.Err)
		}
		return result
	}, err
}

func (r *keyRecorder) record(key int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.written.All.Add(key)
	if err == nil {
		r.written.Acknowledged = true
	} else {
		r.written.InDoubt.Add(key)
	}
}
