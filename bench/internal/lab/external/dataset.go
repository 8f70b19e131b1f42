package external

import (
	"context"
	"slices"

	"raftlab/bench/internal/experiment/variant"
	"raftlab/bench/internal/lab/generator"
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
	written    generator.WrittenKeys
}

// Run executes a task on a load generator, and records the keys that it writes.
func (d *DataSet) Run(ctx context.Context, g generator.Generator, task *generator.Task) (*generator.Result, error) {
	if task.Kind != generator.Preload && task.Kind != generator.Measure {
		return g.Run(ctx, task)
	}
	task.RecordsKeys = true
	result, err := g.Run(ctx, task)
	written := result.Written
	if written == nil { // the connection to a remote load generator was lost
		written = possibleKeys(&task.Load)
	}
	d.written.Add(written)
	return result, err
}

// possibleKeys returns all keys that a load may have written.
func possibleKeys(plan *load.Plan) *generator.WrittenKeys {
	// A delayed put is likely to outlast the deletion only of the keys that are deleted first.
	const maxKeysInDoubt = 100_000
	written := &generator.WrittenKeys{Acknowledged: true}
	for key := range plan.Keys + maxInserts(&plan.Config, max(plan.Warmup, plan.WarmupRange.Max)+plan.Duration) {
		written.All.Add(key)
		if key < maxKeysInDoubt {
			written.InDoubt.Add(key)
		}
	}
	return written
}

// suits reports whether a trial of a variant can use the keys instead of loading its own.
func (d *DataSet) suits(spec *variant.Spec) bool {
	// The trial would mistake a delayed put for a lost write of its own.
	isSettled := d.written.InDoubt.Len() == 0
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
	for _, keys := range []load.KeySet{d.written.All, d.written.InDoubt} {
		if keys.Len() == 0 {
			break
		}
		err := d.deleteKeys(context.WithoutCancel(ctx), keys)
		// If the cluster has accepted no put and permanently rejects the deletion, as it does without
		// write permission, there are no keys to delete.
		isNeverWritten := !d.written.Acknowledged && load.IsPermanent(err)
		if err != nil && !isNeverWritten {
			return err
		}
	}
	return nil
}
