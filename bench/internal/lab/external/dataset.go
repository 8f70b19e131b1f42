package external

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab/generator"
	"raftlab/bench/internal/load"
	"raftlab/internal/timer"
)

// Client is a trial's connection to the store, through its load generator.
type Client interface {
	// Run executes a task without any check.
	generator.Generator
	// Load returns the configuration of the trial's measured load.
	Load() load.Config
	// Target returns the connections of the load if this process generates it, and otherwise nil.
	Target() load.Target
	// ReadSpace runs a task of kind generator.ReadSpace.
	ReadSpace(ctx context.Context) (*generator.Result, error)
	// Delete deletes keys of the trial. It has no overall timeout, and fails only if it stops making
	// progress.
	Delete(ctx context.Context, keys load.KeySet) error
	// Reconnect connects again after the trial has ended, until disconnect is called.
	Reconnect(ctx context.Context) (disconnect func() error, err error)
}

// DataSet is the set of keys that one trial writes. All tasks of the trial pass through it, so that
// it can enforce the [Budget] and track which keys must be deleted.
type DataSet struct {
	// LoadRate is the throughput of the preload in keys per second. The trial sets it if all keys
	// exist and are worth retaining for the next trial, which finds it set and need not load them.
	LoadRate float64

	store    *Store
	settings *experiment.Settings
	client   Client
	prefix   string

	isPreloaded bool
	// written holds the keys that may exist.
	written load.KeySet
	// inDoubt holds those with a put whose outcome is unknown, so that the store may still apply it.
	inDoubt load.KeySet
}

// Prefix returns the prefix of the keys.
func (d *DataSet) Prefix() string { return d.prefix }

// Release deletes the keys, even if ctx is done, or retains them for the next trial. isIntact
// reports that the trial found no consistency violation. If the deletion fails, [Store.CleanUp]
// tries again.
func (d *DataSet) Release(ctx context.Context, isIntact bool) {
	s := d.store
	// The next trial would mistake a delayed put, or a write that was lost earlier, for a lost write
	// of its own.
	reusable := d.LoadRate > 0 && d.inDoubt.Len() == 0 && isIntact
	reusable = reusable && !d.settings.HasInserts() // every trial must start with the same keys
	// A store that has not acknowledged any put is unlikely to acknowledge a deletion, so wait for it
	// only once, at the end of the run.
	unresponsive := d.written.Len() > 0 && !s.budget.acked
	if reusable {
		s.retained = d
	} else if unresponsive || d.deleteKeys(context.WithoutCancel(ctx)) != nil {
		s.pendingDeletes = append(s.pendingDeletes, d)
	}
}

func (d *DataSet) deleteKeys(ctx context.Context) error {
	// A delayed put may be applied after its key has been deleted, so such keys get a second pass.
	for _, keys := range []load.KeySet{d.written, d.inDoubt} {
		if keys.Len() == 0 {
			break
		}
		if err := d.client.Delete(ctx, keys); err != nil {
			return err
		}
	}
	d.written = load.KeySet{}
	d.inDoubt = load.KeySet{}
	d.store.budget.release(d.prefix)
	return nil
}

// reconnect connects the client of a trial that has ended for the duration of fn. It ignores the
// cancellation of ctx, so that an interrupted run still cleans up.
func (d *DataSet) reconnect(ctx context.Context, fn func(context.Context) error) error {
	ctx = context.WithoutCancel(ctx)
	openCtx, cancel := context.WithTimeout(ctx, cleanUpTimeout)
	defer cancel()
	disconnect, err := d.client.Reconnect(openCtx)
	if err != nil {
		return err
	}
	return errors.Join(fn(ctx), disconnect())
}

// readSpace queries the store's size and updates the budget with it.
func (d *DataSet) readSpace(ctx context.Context) error {
	result, err := d.client.ReadSpace(ctx)
	if err != nil {
		return err
	}
	budget := d.store.budget
	budget.isCache = d.settings.Driver().Evicts
	notice, err := budget.observe(result.Space, result.SpaceError)
	if notice != "" {
		d.store.notify(notice)
	}
	return err
}

// Run implements generator.Generator.
func (d *DataSet) Run(ctx context.Context, task *generator.Task) (*generator.Result, error) {
	isLoad := task.Kind == generator.Preload || task.Kind == generator.Measure
	writes := task.Kind == generator.Preload || task.Load.Writes()
	if !isLoad || (!writes && !d.settings.Driver().Evicts) {
		return d.client.Run(ctx, task)
	}
	if err := d.readSpace(ctx); err != nil {
		return &generator.Result{}, err
	}
	if !d.settings.Driver().Evicts {
		return d.runWithinBudget(ctx, task)
	}

	// The measured load has the most clients, so a trial that cannot fit ends before its preload.
	if err := d.store.budget.reserveBuffers(d.client.Load()); err != nil {
		return &generator.Result{}, err
	}
	watched, stop := d.watchEvictions(ctx)
	result, err := d.runWithinBudget(watched, task)
	evictionErr := stop()
	if evictionErr == nil && err == nil {
		evictionErr = d.readSpace(ctx)
	}
	return result, cmp.Or(evictionErr, err)
}

// watchEvictions returns a context that is canceled as soon as the store evicts keys, which the
// budget cannot rule out because others write to it too. stop ends the watch, and returns an error
// that wraps ErrSpaceLimit if that has happened.
func (d *DataSet) watchEvictions(ctx context.Context) (_ context.Context, stop func() error) {
	const (
		minInterval = 100 * time.Millisecond
		// requestsPerQuery keeps the queries from adding much to a rate that the user has limited.
		requestsPerQuery = 50
	)
	budget := *d.store.budget // the task changes the original
	tgt := d.client.Target()
	if !budget.reported || tgt == nil {
		return ctx, func() error { return nil }
	}
	interval := max(minInterval, d.client.Load().Throttle.TimeFor(requestsPerQuery))

	ctx, cancel := context.WithCancel(ctx)
	verdict := make(chan error, 1)
	go func() {
		defer cancel()
		var evictionErr error
		for evictionErr == nil && timer.Sleep(ctx, interval) == nil {
			if space, err := driver.ReadSpace(ctx, tgt); err == nil {
				evictionErr = budget.checkEvictions(space)
			}
		}
		verdict <- evictionErr
	}()
	return ctx, func() error {
		cancel()
		return <-verdict
	}
}

// runWithinBudget runs a preload or a measured load, limits its puts and records their keys.
func (d *DataSet) runWithinBudget(ctx context.Context, task *generator.Task) (*generator.Result, error) {
	cfg := &task.Load
	budget := d.store.budget
	isPreload := task.Kind == generator.Preload
	// The budget counts in the smallest puts and keys. A larger one counts as several.
	putSize := budget.initial.PutSize(len(cfg.AppendKey(nil, 0)) + int(cfg.SmallSizes().Min()))
	task.PutScale = generator.PutScale{Space: budget.initial, Unit: putSize}
	preloadPuts := weighKeys(cfg, &task.PutScale)
	weightedKeys := preloadPuts
	if !isPreload && cfg.InsertRatio > 0 { // assume that every put adds a key
		weightedKeys = int(maxCharge / putSize)
	}
	maxPuts := budget.maxPuts(cfg.KeyPrefix, weightedKeys, putSize)
	if isPreload && task.TimeLimit == 0 && int64(weightedKeys) > maxPuts {
		work := fmt.Sprintf("preloading keys=%d (up to %s)", cfg.Keys, formatBytes(int64(weightedKeys)*putSize))
		return &generator.Result{}, budget.limitError(work)
	}
	task.MaxPuts = &maxPuts
	result, err := d.client.Run(ctx, task)

	puts := result.Puts
	if puts == nil { // the connection to a remote load generator was lost
		puts = worstCasePuts(task)
	}
	budget.acked = budget.acked || puts.Acknowledged
	budget.charge(cfg.KeyPrefix, weightedKeys, putSize, puts.Sent)
	if !isPreload && puts.Sent > 0 {
		l := writeLoad{keys: weightedKeys, putSize: putSize}
		l.putsPerSecond = float64(puts.Sent) / (cfg.Warmup + cfg.Duration).Seconds()
		if d.isPreloaded {
			l.preloadPuts = preloadPuts
		}
		d.store.writeLoads = append(d.store.writeLoads, l)
	}
	d.isPreloaded = d.isPreloaded || isPreload
	d.written.AddAll(puts.Written)
	d.inDoubt.AddAll(puts.InDoubt)
	if puts.LimitReached {
		err = budget.limitError("further puts")
	}
	return result, err
}

// worstCasePuts returns the most that a task with MaxPuts can have written.
func worstCasePuts(task *generator.Task) *generator.PutStats {
	cfg := &task.Load
	keys := cfg.Keys
	if task.Kind == generator.Measure && cfg.InsertRatio > 0 {
		// Each client may also have skipped a key that it claimed but never sent.
		keys += cfg.InsertedKeys + int(*task.MaxPuts) + cfg.Clients
	}
	puts := &generator.PutStats{Sent: *task.MaxPuts, Acknowledged: true}
	for key := range keys {
		puts.Written.Add(key)
	}
	// A delayed put is likely to outlast the deletion only of the keys that are deleted first.
	const maxKeysInDoubt = 100_000
	for key := range min(keys, maxKeysInDoubt) {
		puts.InDoubt.Add(key)
	}
	return puts
}

// weighKeys returns the number of puts that writing each key of a load once counts as.
func weighKeys(cfg *load.Config, scale *generator.PutScale) int {
	keySize := len(cfg.AppendKey(nil, 0))
	if len(cfg.ValueSizes) == 0 {
		return cfg.Keys + cfg.Large.Keys(cfg.Keys)*int(scale.Weight(keySize+cfg.Large.Size)-1)
	}
	total := 0
	for key := range cfg.Keys {
		total += int(scale.Weight(keySize + cfg.ValueSizeOf(key)))
	}
	return total
}
