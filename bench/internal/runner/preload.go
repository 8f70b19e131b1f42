package runner

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/remote"
)

const (
	// preloadTimeLimit limits the preload of another store, unless the user set the number of keys.
	preloadTimeLimit = 3 * time.Second
	// fullNodeGraceSeconds is how long a preload may stall before a full node makes it fail. Within
	// that time, a garbage collection or a snapshot may free up space.
	fullNodeGraceSeconds = 6
)

// preload writes the keys that the load will read, or that the user explicitly asked for.
//
// The defaults of the built-in experiments are sized for raftkv. If another store is too slow for
// them, preload lowers the number of keys and the rate, unless the user set those.
func (t *trial) preload(ctx context.Context) error {
	cfg := &t.variant.Settings.Load
	explicitKeys := t.runner.hasExplicitKeys(&t.variant.Settings)
	if t.system.Stateless || !t.runner.needsPreload(&t.variant.Settings) {
		return nil
	}

	task := t.newBulkTask(remote.Preload, t.loadConfig())
	task.Load.Clients = min(task.Load.Clients, 16)
	mayBeSlow := !t.system.SupportsBatching
	pacedTime := t.throttle.TimeFor(cfg.Keys)
	switch {
	case explicitKeys:
		task.Load.Clients = max(task.Load.Clients, t.bulkClients(cfg.Keys, t.variant.Settings.MeanValueSize()))
	case mayBeSlow:
		task.TimeLimit = preloadTimeLimit + pacedTime
	}

	keys := cfg.Keys
	loadRate := t.stored.loadRate
	if loadRate == 0 { // otherwise the keys were retained from the previous trial
		start := time.Now()
		var err error
		if keys, err = t.writeKeys(ctx, task); err != nil {
			return blameValueSize(err, task.Load, func(cfg load.Config) error {
				_, err := t.writeKeys(ctx, t.newTask(remote.Preload, cfg))
				return err
			})
		}
		loadRate = float64(keys) / time.Since(start).Seconds()
	}
	if explicitKeys || (pacedTime > 0 && keys == cfg.Keys) {
		t.stored.loadRate = loadRate
	}

	if mayBeSlow {
		t.limitKeys(keys)
		t.limitRate(loadRate)
	}
	return nil
}

// needsPreload reports whether the load reads keys, or the user has asked for a number of them.
func (o *Options) needsPreload(s *experiment.Settings) bool {
	onlyWrites := s.Op == "put" || s.Op == "insert"
	return !onlyWrites || o.hasExplicitKeys(s)
}

// hasExplicitKeys reports whether the user or a YCSB workload has determined the number of keys.
func (o *Options) hasExplicitKeys(s *experiment.Settings) bool {
	return o.Experiment.IsExplicit("keys") || s.HasWorkload()
}

// limitKeys restricts the load to the keys that the preload has written.
func (t *trial) limitKeys(written int) {
	cfg := &t.variant.Settings.Load
	if written < cfg.Keys {
		t.warnLowered("keys", strconv.Itoa(cfg.Keys), strconv.Itoa(written))
	}
	cfg.Keys = written
	t.variant.Config["keys"] = strconv.Itoa(written)
}

// limitRate lowers the default rate of an open loop to a quarter of the throughput of the preload.
// The first trial that gets here determines the limit for the whole run.
func (t *trial) limitRate(preloadRate float64) {
	r := t.runner
	cfg := &t.variant.Settings.Load
	if cfg.Rate == 0 || t.job.rate > 0 || r.Experiment.IsExplicit("rate") {
		return
	}
	if r.loweredRate == 0 {
		r.loweredRate = max(1, min(cfg.Rate, math.Floor(preloadRate/4)))
	}
	if r.loweredRate < cfg.Rate {
		t.warnLowered("rate", experiment.FormatNumber(cfg.Rate), experiment.FormatNumber(r.loweredRate))
		cfg.Rate = r.loweredRate
	}
	t.variant.Config["rate"] = experiment.FormatNumber(cfg.Rate)
}

// warnLowered warns, once per run and default value, that a default was lowered for a slow target.
func (t *trial) warnLowered(name, from, to string) {
	original := name + "=" + from
	if t.runner.loweredValues[original] {
		return
	}
	t.runner.loweredValues[original] = true
	t.runner.warn(fmt.Sprintf("%s was lowered to %s because target %s is too slow for the default; "+
		"use --set %s to keep it", original, to, t.system.Name, original))
}

// writeKeys runs a preload task and returns the number of keys written. It has no overall timeout,
// and fails only if it stops making progress.
func (t *trial) writeKeys(ctx context.Context, task *remote.Task) (int, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	report := t.keyProgressReporter("loading", task.Load.Keys)
	idleSeconds := 0
	task.Load.StallTimeout = t.startTimeout()
	task.OnInterval = func(iv load.Interval) {
		report(iv)
		idleSeconds++
		if iv.Operations > 0 {
			idleSeconds = 0
		}
		// raftkv's client silently retries puts that a full node rejects, so ask the nodes.
		if idleSeconds >= fullNodeGraceSeconds {
			if err := t.checkNodesFull(ctx); err != nil {
				cancel(load.Permanent(fmt.Errorf("preload: %w", err)))
			}
		}
	}

	result, err := t.generator.Run(ctx, task)
	if cause := context.Cause(ctx); err != nil && load.IsPermanent(cause) {
		err = cause
	}
	return result.KeysWritten, err
}

// checkNodesFull returns an error if any node reports that it has no space for further writes.
func (b *testbed) checkNodesFull(ctx context.Context) error {
	if b.observe == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for _, n := range b.nodes.Nodes() {
		if status, err := b.observe(ctx, n); err == nil && status.Full {
			return errors.New(status.Problem)
		}
	}
	return nil
}
