package external

import (
	"context"
	"slices"
	"sync"

	"raftlab/bench/internal/experiment/variant"
	"raftlab/bench/internal/load"
)

// DeleteFunc deletes keys of a trial that has ended. It has no overall timeout, and fails only if it
// stops making progress.
type DeleteFunc func(ctx context.Context, keys load.KeySet) error

// DataSet is the set of keys that a trial writes. All tasks of the trial pass through it, so that it
// knows which keys must be deleted.
type DataSet struct {
	// Prefix starts each of the keys.
	Prefix string
	// IsLoaded is set by a trial if all keys exist and are worth retaining for the next trial, which
	// then need not load them.
	IsLoaded bool

	spec       *variant.Spec
	deleteKeys DeleteFunc

	mu           sync.Mutex  // guards the following fields while a load is running
	written      load.KeySet // the keys of all puts that were sent
	inDoubt      load.KeySet // those of the puts that have failed, which the cluster may still apply
	acknowledged bool        // the cluster has acknowledged at least one put
}

// Record returns a target that forwards the operations of a load, and records the keys of its puts.
func (d *DataSet) Record(target load.Target, cfg *load.Config) load.Target {
	return keyRecorder{target: target, load: cfg, keys: d}
}

type keyRecorder struct {
	target load.Target
	load   *load.Config
	keys   *DataSet
}

// Open implements load.Target.
func (r keyRecorder) Open(ctx context.Context, client int) (load.Sender, error) {
	send, err := r.target.Open(ctx, client)
	return func(ctx context.Context, op *load.Op) load.Result {
		result := send(ctx, op)
		if op.Kind == load.Put {
			r.keys.recordPut(r.load.KeyIndex(op.Key), result.Err)
		}
		return result
	}, err
}

func (d *DataSet) recordPut(key int, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.written.Add(key)
	if err == nil {
		d.acknowledged = true
	} else {
		d.inDoubt.Add(key)
	}
}

// suits reports whether a trial of a variant can use the keys instead of loading its own.
func (d *DataSet) suits(spec *variant.Spec) bool {
	// The trial would mistake a delayed put for a lost write of its own.
	isSettled := d.inDoubt.Len() == 0
	// Every trial must start with the same keys, so there must be no inserted ones.
	return d.IsLoaded && isSettled && d.spec.Load.InsertRatio == 0 && needSameKeys(spec, d.spec)
}

// needSameKeys reports whether two variants need the same data set.
func needSameKeys(a, b *variant.Spec) bool {
	sameSizes := slices.Equal(a.Load.SmallSizes(), b.Load.SmallSizes()) && a.Load.Large == b.Load.Large
	sameValues := sameSizes && a.Load.Compressibility == b.Load.Compressibility
	sameKeys := a.Load.Keys == b.Load.Keys && a.Load.KeySize == b.Load.KeySize && a.Load.KeyOrder == b.Load.KeyOrder
	return sameValues && sameKeys
}

// delete deletes the keys, even if ctx is done.
func (d *DataSet) delete(ctx context.Context) error {
	d.IsLoaded = false
	// A delayed put may be applied after its key has been deleted, so such keys get a second pass.
	for _, keys := range []load.KeySet{d.written, d.inDoubt} {
		if keys.Len() == 0 {
			break
		}
		err := d.deleteKeys(context.WithoutCancel(ctx), keys)
		// If the cluster has accepted no put and permanently rejects the deletion, as it does without
		// write permission, there are no keys to delete.
		isNeverWritten := !d.acknowledged && load.IsPermanent(err)
		if err != nil && !isNeverWritten {
			return err
		}
	}
	return nil
}
