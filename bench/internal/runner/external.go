package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/remote"
	"raftlab/bench/target"
)

// This file manages the keys that a run writes to an external store, one that it did not start
// itself. Each key starts with the run's prefix, followed by the number of its data set.

// storedKeys describes the keys that a trial has written to an external store.
type storedKeys struct {
	// written holds the keys that may exist.
	written load.KeySet
	// inDoubt holds those with a put whose outcome is unknown, so that the store may still apply it.
	inDoubt load.KeySet
	// loadRate is the throughput of the preload in keys per second. It is 0 unless all keys exist and
	// are worth retaining for the next trial: the user set their number, or a rate that slows their
	// preload down.
	loadRate float64
}

// usesExternalStore reports whether the trial writes to a store that others may be using.
func (t *trial) usesExternalStore() bool {
	return t.variant.Settings.Cluster.Topology == cluster.External && !t.system.Stateless
}

// maxRate returns the requests per second that no phase of a variant's trials may exceed, or 0 if
// there is no such limit. The default rate of a built-in experiment is not a limit.
func (o *Options) maxRate(s *experiment.Settings) float64 {
	if s.Cluster.Topology != cluster.External || !o.Experiment.IsExplicit("rate") {
		return 0
	}
	return s.Load.Rate
}

// announceKeys tells the user, before the first write, how to clean up if the run gets killed.
func (r *runner) announceKeys() {
	r.run.KeyPrefix = r.keyPrefix
	keepsKeys := func(v experiment.Variant) bool { return v.Settings.Driver().KeepsKeys }
	fate := "the run deletes them when it ends"
	command := r.deleteCommand()
	switch {
	case slices.ContainsFunc(r.Matrix.Variants, keepsKeys):
		fate = "they stay in the store, because the target has no call to delete them"
	case command == "": // whether a client written in Go can delete is known only once it has connected
		fate += ", if the target supports deletion"
	}
	r.Notify("all keys of this run begin with " + r.keyPrefix + ", and " + fate)
	if command != "" {
		r.Notify("if the run is killed, delete them with: " + command)
	}
}

// checkStores calls System.Check of each target at --endpoints, so that a wrong description of a
// store is an error and cannot pass for lost writes.
func (r *runner) checkStores(ctx context.Context) error {
	checked := map[string]bool{}
	for _, v := range r.Matrix.Variants {
		s := &v.Settings
		system := s.Driver()
		if system.Check == nil || s.Cluster.Topology != cluster.External || checked[s.Target] {
			continue
		}
		checked[s.Target] = true
		key := load.Config{KeyPrefix: r.keyPrefix + "0-"}.AppendKey(nil, 0) // data sets count from 1
		connection := target.Connection{Endpoints: r.Endpoints, Settings: s.SystemSettings(), External: true}
		checkCtx, cancel := context.WithTimeout(ctx, defaultStartTimeout)
		err := system.Check(checkCtx, connection, key)
		cancel()
		if err != nil {
			return cmp.Or(ctx.Err(), fmt.Errorf("target %s failed the check before the load: %w", s.Target, err))
		}
	}
	return nil
}

// deleteCommand returns the shell command that deletes the run's keys, or "" if there is none.
func (r *runner) deleteCommand() string {
	placeholders := strings.NewReplacer("PREFIX", r.keyPrefix, "ENDPOINTS", strings.Join(r.Endpoints, ","))
	for _, v := range r.Matrix.Variants {
		if command := v.Settings.Driver().DeleteCommand; command != "" {
			return placeholders.Replace(command)
		}
	}
	return ""
}

// claimKeys assigns the trial its key prefix. Loading millions of keys takes far longer than a
// trial, so the trial reuses the keys that the previous one retained if they match. Otherwise,
// those keys are deleted. ctx must outlive the trial.
func (t *trial) claimKeys(ctx context.Context) {
	r := t.runner
	r.lastExternal = t
	t.onClose(func() { t.releaseKeys(ctx) })
	if previous := r.retained; previous != nil && t.canReuseKeysOf(previous) {
		r.retained = nil
		t.keyPrefix = previous.keyPrefix
		t.stored = previous.stored
		return
	}
	r.deleteRetained(ctx)
	r.dataSets++
	t.keyPrefix = fmt.Sprintf("%s%d-", r.keyPrefix, r.dataSets)
}

// deleteRetained deletes the retained keys, if any. If that fails, cleanUp tries again.
func (r *runner) deleteRetained(ctx context.Context) {
	if t := r.retained; t != nil && t.withNewGenerator(ctx, t.deleteKeys) != nil {
		r.pendingDeletes = append(r.pendingDeletes, t)
	}
	r.retained = nil
}

// canReuseKeysOf reports whether both trials need the same data set in the same store.
func (t *trial) canReuseKeysOf(other *trial) bool {
	a := &t.variant.Settings
	b := &other.variant.Settings
	sameStore := a.Target == b.Target && reflect.DeepEqual(a.SystemSettings(), b.SystemSettings())
	sameSizes := slices.Equal(a.ValueSize, b.ValueSize) && a.LargeValues() == b.LargeValues()
	sameValues := sameSizes && a.Load.Compressibility == b.Load.Compressibility
	sameKeys := a.Load.Keys == b.Load.Keys && a.Load.KeySize == b.Load.KeySize && a.Load.KeyOrder == b.Load.KeyOrder
	return sameStore && sameValues && sameKeys
}

// releaseKeys deletes the trial's keys, or retains them for the next trial. If the deletion fails,
// cleanUp tries again.
func (t *trial) releaseKeys(ctx context.Context) {
	r := t.runner
	// The next trial would mistake a delayed put, or a write that was lost earlier, for a lost write
	// of its own.
	reusable := t.stored.loadRate > 0 && t.stored.inDoubt.Len() == 0 && len(t.Violations) == 0
	reusable = reusable && !t.variant.Settings.HasInserts() // every trial must start with the same keys
	// A store that has not acknowledged any put is unlikely to acknowledge a deletion, so wait for it
	// only once, at the end of the run.
	unresponsive := t.stored.written.Len() > 0 && !r.Space.acked
	if reusable {
		r.retained = t
	} else if unresponsive || t.deleteKeys(context.WithoutCancel(ctx)) != nil {
		r.pendingDeletes = append(r.pendingDeletes, t)
	}
}

// deleteKeys deletes the trial's keys. It has no overall timeout, and fails only if it stops making
// progress.
func (t *trial) deleteKeys(ctx context.Context) error {
	// A delayed put may be applied after its key has been deleted, so such keys get a second pass.
	for _, subset := range []load.KeySet{t.stored.written, t.stored.inDoubt} {
		keys := subset.Len()
		if keys == 0 {
			break
		}
		cfg := t.loadConfig()
		cfg.Keys = subset.End()
		cfg.Subset = subset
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

// withNewGenerator reconnects the load generator of a closed trial for the duration of fn. It
// ignores the cancellation of ctx, so that an interrupted run still cleans up.
func (t *trial) withNewGenerator(ctx context.Context, fn func(context.Context) error) error {
	ctx = context.WithoutCancel(ctx)
	openCtx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	err := t.openGenerator(openCtx)
	if err == nil {
		err = fn(ctx)
	}
	return errors.Join(err, t.close())
}

// cleanUp deletes the keys that are still in the external store, and tells the user about any keys
// or space that the run leaves behind.
func (r *runner) cleanUp(ctx context.Context) {
	r.deleteRetained(ctx)
	var deleteErr error
	for _, t := range r.pendingDeletes {
		if deleteErr = t.withNewGenerator(ctx, t.deleteKeys); deleteErr != nil {
			break // each further attempt would make the user wait as long, only to get the same advice
		}
	}

	var warnings []string
	// If the store never accepted a put and permanently rejects the deletion, as it does without
	// write permission, there are no keys to delete.
	neverWritten := !r.Space.acked && load.IsPermanent(deleteErr)
	if deleteErr != nil && !neverWritten {
		warning := fmt.Sprintf("keys of this run are left in the store (%v): delete all keys that begin with %s",
			deleteErr, r.keyPrefix)
		var keys int
		for _, t := range r.pendingDeletes {
			keys += t.stored.written.Len()
		}
		if system := r.lastExternal.system; system.KeepsKeys && system.Check != nil {
			keys++ // the one that checkStores has written
		}
		warning += fmt.Sprintf(" (at most %d)", keys)
		if command := r.deleteCommand(); command != "" {
			warning += ", for example with `" + command + "`"
		}
		warnings = append(warnings, warning)
	}
	if t := r.lastExternal; t != nil && r.Space.written > 0 {
		// If this fails, the store's previous report is used.
		_ = t.withNewGenerator(ctx, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, drainTimeout)
			defer cancel()
			return t.readSpace(ctx)
		})
		if warning := r.Space.describeResidue(); warning != "" {
			warnings = append(warnings, warning)
		}
	}

	for _, warning := range warnings {
		r.Notify(warning) // a run without results prints no report, and so no warnings
	}
	// These warnings go first, because they are the only ones that require action.
	r.run.Warnings = slices.Insert(r.run.Warnings, 0, warnings...)
}
