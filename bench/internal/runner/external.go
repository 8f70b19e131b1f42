package runner

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/remote"
)

// This file looks after the keys that a run writes to a store that it didn't start. Their prefix is the run's, followed
// by a number for each data set.

// storedKeys describes the keys of a trial in a store at Options.Endpoints.
type storedKeys struct {
	count int // the keys with a lower index may exist
	// inDoubt tells that some puts have no known outcome, so the store may still apply them.
	inDoubt bool
	// loadRate is the speed of the preload in keys per second, if the keys are worth keeping for the next trial: the
	// user asked for them, and all exist. Otherwise it is 0.
	loadRate float64
}

// usesExternalStore reports whether the trial writes to a store that others use.
func (t *trial) usesExternalStore() bool {
	return t.variant.Settings.Cluster.Topology == cluster.External && !t.system.Stateless
}

// announceKeys tells the user, before the first write, how to clean up after a run that gets killed.
func (r *runner) announceKeys() {
	r.run.KeyPrefix = r.keyPrefix
	r.Notify("all keys of this run begin with " + r.keyPrefix + ", and the run deletes them when it ends")
	if command := r.deleteCommand(); command != "" {
		r.Notify("if the run is killed, delete them with: " + command)
	}
}

// deleteCommand returns the shell command that deletes the run's keys, or "" if the store has none.
func (r *runner) deleteCommand() string {
	fill := strings.NewReplacer("PREFIX", r.keyPrefix, "ENDPOINTS", strings.Join(r.Endpoints, ","))
	for _, v := range r.Matrix.Variants {
		if command := driver.Lookup(v.Settings.Target).DeleteCommand; command != "" {
			return fill.Replace(command)
		}
	}
	return ""
}

// claimKeys gives the trial its key prefix. It takes over the keys that the previous trial kept if it needs the same
// ones, and deletes them otherwise: loading millions of keys takes far longer than a trial.
func (t *trial) claimKeys(run context.Context) {
	r := t.runner
	r.lastExternal = t
	t.closers = append(t.closers, func() error { t.releaseKeys(run); return nil })
	if kept := r.retained; kept != nil && t.canReuseKeysOf(kept) {
		r.retained = nil
		t.keyPrefix = kept.keyPrefix
		t.stored = kept.stored
		return
	}
	r.deleteRetained(run)
	r.dataSets++
	t.keyPrefix = fmt.Sprintf("%s%d-", r.keyPrefix, r.dataSets)
}

// deleteRetained deletes the keys that a trial has kept, if any. If that fails, the end of the run tries again.
func (r *runner) deleteRetained(ctx context.Context) {
	if t := r.retained; t != nil && t.withNewGenerator(ctx, t.deleteKeys) != nil {
		r.pendingDeletes = append(r.pendingDeletes, t)
	}
	r.retained = nil
}

func (t *trial) canReuseKeysOf(other *trial) bool {
	a, b := &t.variant.Settings, &other.variant.Settings
	sameStore := a.Target == b.Target && reflect.DeepEqual(a.SystemSettings(), b.SystemSettings())
	sameValues := a.ValueSize == b.ValueSize && a.Load.Compressibility == b.Load.Compressibility
	return sameStore && sameValues && a.Load.Keys == b.Load.Keys
}

// releaseKeys deletes the trial's keys, or keeps them for the next trial. If the deletion fails, the end of the run
// tries again.
func (t *trial) releaseKeys(run context.Context) {
	// A late put, or a write that was lost before, would look like a lost write to the next trial.
	reusable := t.stored.loadRate > 0 && !t.stored.inDoubt && len(t.Violations) == 0
	// A store that has acknowledged no put is unlikely to acknowledge a deletion,
	// so only the end of the run waits for it.
	unresponsive := t.stored.count > 0 && !t.runner.Space.acked
	if reusable {
		t.runner.retained = t
	} else if unresponsive || t.deleteKeys(context.WithoutCancel(run)) != nil {
		t.runner.pendingDeletes = append(t.runner.pendingDeletes, t)
	}
}

// deleteKeys deletes the trial's keys. Only a lack of progress limits its time.
func (t *trial) deleteKeys(ctx context.Context) error {
	passes := []int{t.stored.count}
	if t.stored.inDoubt {
		// A late put may follow the deletion of its key. That can only happen to the keys that are deleted first.
		passes = append(passes, min(t.stored.count, 100_000))
	}
	for _, keys := range passes {
		if keys == 0 {
			break
		}
		cfg := t.loadConfig()
		cfg.Keys = keys
		task := t.newBulkTask(remote.Delete, cfg)
		task.Load.Clients = max(task.Load.Clients, t.bulkClients(keys, 0))
		task.Load.StallTimeout = drainTimeout
		task.OnInterval = t.keyProgressReporter("deleting", keys)
		if _, err := t.generator.Run(ctx, task); err != nil {
			return err
		}
	}
	t.stored = storedKeys{}
	t.runner.Space.release(t.keyPrefix)
	return nil
}

// withNewGenerator calls do with a new generator for a trial that has been closed. The end of ctx doesn't stop it.
func (t *trial) withNewGenerator(ctx context.Context, do func(context.Context) error) error {
	ctx = context.WithoutCancel(ctx)
	opening, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	err := t.openGenerator(opening)
	if err == nil {
		err = do(ctx)
	}
	return errors.Join(err, t.close())
}

// cleanUp deletes the keys that are still in the store, and says what remains.
func (r *runner) cleanUp(ctx context.Context) {
	r.deleteRetained(ctx)
	var failed error
	for _, t := range r.pendingDeletes {
		if failed = t.withNewGenerator(ctx, t.deleteKeys); failed != nil {
			break // each further trial would make the user wait as long, for the same advice
		}
	}
	var remains []string
	// A store that has accepted no put and rejects the deletion for good, as it does without permission, has no keys.
	neverWritten := !r.Space.acked && load.IsPermanent(failed)
	if failed != nil && !neverWritten {
		text := fmt.Sprintf("keys of this run are left in the store (%v): delete all that begin with %s",
			failed, r.keyPrefix)
		if command := r.deleteCommand(); command != "" {
			text += ", by `" + command + "`"
		}
		remains = append(remains, text)
	}
	if t := r.lastExternal; t != nil && r.Space.written > 0 {
		_ = t.withNewGenerator(ctx, func(ctx context.Context) error { // without it, the previous reading has to do
			ctx, cancel := context.WithTimeout(ctx, drainTimeout)
			defer cancel()
			return t.readSpace(ctx)
		})
		if text := r.Space.describeResidue(); text != "" {
			remains = append(remains, text)
		}
	}
	for _, text := range remains {
		r.Notify(text) // a run without results prints no report
	}
	r.run.Warnings = slices.Insert(r.run.Warnings, 0, remains...) // others need no action
}
