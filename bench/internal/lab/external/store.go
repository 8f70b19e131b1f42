// Package external protects a store that a run did not start itself, and that others may be using.
//
// The run writes only keys with a prefix of its own, uses at most half of the store's free space,
// and deletes its keys when it ends. A [Store] keeps track of that for a run. Each trial claims a
// [DataSet], through which all of its writes pass. Nothing in this package is safe for concurrent
// use.
package external

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
)

const (
	// checkTimeout limits each query of the store before the first trial.
	checkTimeout = 30 * time.Second
	// cleanUpTimeout limits each step of connecting again after a trial has ended.
	cleanUpTimeout = 10 * time.Second
)

// Store manages the keys that one run writes to an external store. Each key starts with the run's
// prefix, followed by the number of its data set.
type Store struct {
	prefix    string
	endpoints []string
	matrix    *experiment.Matrix
	budget    *Budget
	notify    func(string)

	dataSets       int        // number of data sets so far, each with its own prefix
	last           *DataSet   // that of the most recent trial
	retained       *DataSet   // the one that the next trial may reuse
	pendingDeletes []*DataSet // those that could not be deleted yet

	writeLoads []writeLoad // the measured loads so far that have written
}

// writeLoad describes the puts of a load in the units of Budget.maxPuts.
type writeLoad struct {
	keys          int
	preloadPuts   int
	putSize       int64
	putsPerSecond float64
}

// TimeLeft returns for how long each of the given number of trials can run within the space budget, if
// they write as fast as any load so far. It returns limit if that is less.
func (s *Store) TimeLeft(trials int, limit time.Duration) time.Duration {
	const headroom = 0.8 // a warm store may be faster than it has been so far
	seconds := limit.Seconds()
	for _, l := range s.writeLoads {
		puts := s.budget.maxPuts("", l.keys, l.putSize)/int64(trials) - int64(l.preloadPuts)
		seconds = min(seconds, headroom*float64(max(0, puts))/l.putsPerSecond)
	}
	if seconds == limit.Seconds() {
		return limit
	}
	return time.Duration(seconds) * time.Second
}

// NewStore returns the store at the endpoints, for a run with the given ID and variants. notify
// receives the messages that the user needs even if the run never produces a report.
func NewStore(runID string, endpoints []string, m *experiment.Matrix, budget *Budget, notify func(string)) *Store {
	return &Store{
		// The ID makes the keys easy to find. The random part keeps two runs with the same seed
		// apart. The separator is not a slash, because a store may use keys as path elements.
		prefix:    runID + rand.Text()[:6] + "-",
		endpoints: endpoints,
		matrix:    m,
		budget:    budget,
		notify:    notify,
	}
}

// Prefix returns the prefix of all keys of the run.
func (s *Store) Prefix() string { return s.prefix }

// Announce tells the user, before the first write, how to clean up if the run gets killed.
func (s *Store) Announce() {
	keepsKeys := func(v experiment.Variant) bool { return v.Settings.Driver().KeepsKeys }
	fate := "the run deletes them when it ends"
	command := s.deleteCommand()
	switch {
	case slices.ContainsFunc(s.matrix.Variants, keepsKeys):
		fate = "they stay in the store, because the target has no call to delete them"
	case command == "": // whether a client written in Go can delete is known only once it has connected
		fate += ", if the target supports deletion"
	}
	s.notify("all keys of this run begin with " + s.prefix + ", and " + fate)
	if command != "" {
		s.notify("if the run is killed, delete them with: " + command)
	}
}

// Check calls the check of each target, so that a wrong description of a store is an error and
// cannot pass for lost writes. It then passes on what the client has to say once it has connected,
// for example that two endpoints claim to lead. The report repeats these notes, but by then it is
// too late to stop a load that goes to the wrong place.
func (s *Store) Check(ctx context.Context) error {
	checked := map[string]bool{}
	for _, v := range s.matrix.Variants {
		d := v.Settings.Driver()
		if d.Check == nil || v.Settings.Cluster.Topology != cluster.External || checked[d.Name] {
			continue
		}
		checked[d.Name] = true
		key := load.Config{KeyPrefix: s.prefix + "0-"}.AppendKey(nil, 0) // data sets count from 1
		checkCtx, cancel := context.WithTimeout(ctx, checkTimeout)
		err := d.Check(checkCtx, s.connection(&v.Settings), key)
		cancel()
		if err != nil {
			return cmp.Or(ctx.Err(), fmt.Errorf("target %s failed the check before the load: %w", d.Name, err))
		}
	}

	first := &s.matrix.Variants[0].Settings
	if d := first.Driver(); d.ConnectionNotes != nil && first.Cluster.Topology == cluster.External {
		ctx, cancel := context.WithTimeout(ctx, checkTimeout)
		defer cancel()
		for _, note := range d.ConnectionNotes(ctx, s.connection(first)) {
			s.notify(note)
		}
	}
	return nil
}

func (s *Store) connection(settings *experiment.Settings) target.Connection {
	return target.Connection{Endpoints: s.endpoints, Settings: settings.SystemSettings(), External: true}
}

// deleteCommand returns the shell command that deletes the run's keys, or "" if there is none.
func (s *Store) deleteCommand() string {
	placeholders := strings.NewReplacer("PREFIX", s.prefix, "ENDPOINTS", strings.Join(s.endpoints, ","))
	for _, v := range s.matrix.Variants {
		if command := v.Settings.Driver().DeleteCommand; command != "" {
			return placeholders.Replace(command)
		}
	}
	return ""
}

// Throttle returns the throttle for the next trial. It continues any pause that the store has asked
// the previous trial for. rate is in requests per second, or 0 for no limit.
func (s *Store) Throttle(rate float64) *load.Throttle {
	var previous *load.Throttle
	if s.last != nil {
		previous = s.last.client.Load().Throttle
	}
	return previous.WithRate(rate)
}

// Claim returns the data set for a trial, which must release it when it ends. Loading millions of
// keys takes far longer than a trial, so the trial gets the keys that the previous one retained if
// they match. Otherwise, those keys are deleted.
func (s *Store) Claim(ctx context.Context, settings *experiment.Settings, client Client) *DataSet {
	d := &DataSet{store: s, settings: settings, client: client}
	s.last = d
	if previous := s.retained; previous != nil && needSameKeys(settings, previous.settings) {
		s.retained = nil
		d.prefix = previous.prefix
		d.written = previous.written
		d.LoadRate = previous.LoadRate
		return d
	}
	s.deleteRetained(ctx)
	s.dataSets++
	d.prefix = fmt.Sprintf("%s%d-", s.prefix, s.dataSets)
	return d
}

// needSameKeys reports whether two variants need the same data set in the same store.
func needSameKeys(a, b *experiment.Settings) bool {
	sameStore := a.Target == b.Target && reflect.DeepEqual(a.SystemSettings(), b.SystemSettings())
	sameSizes := slices.Equal(a.ValueSize, b.ValueSize) && a.LargeValues() == b.LargeValues()
	sameValues := sameSizes && a.Load.Compressibility == b.Load.Compressibility
	sameKeys := a.Load.Keys == b.Load.Keys && a.Load.KeySize == b.Load.KeySize && a.Load.KeyOrder == b.Load.KeyOrder
	return sameStore && sameValues && sameKeys
}

// deleteRetained deletes the retained keys, if any. If that fails, CleanUp tries again.
func (s *Store) deleteRetained(ctx context.Context) {
	if d := s.retained; d != nil && d.reconnect(ctx, d.deleteKeys) != nil {
		s.pendingDeletes = append(s.pendingDeletes, d)
	}
	s.retained = nil
}

// CleanUp deletes the keys that are still in the store, even if ctx is done. It tells the user about
// any keys or space that the run leaves behind, and returns these warnings.
func (s *Store) CleanUp(ctx context.Context) (warnings results.Warnings) {
	s.deleteRetained(ctx)
	var deleteErr error
	for _, d := range s.pendingDeletes {
		if deleteErr = d.reconnect(ctx, d.deleteKeys); deleteErr != nil {
			break // each further attempt would make the user wait as long, only to get the same advice
		}
	}
	// If the store never accepted a put and permanently rejects the deletion, as it does without
	// write permission, there are no keys to delete.
	neverWritten := !s.budget.acked && load.IsPermanent(deleteErr)
	if deleteErr != nil && !neverWritten {
		warnings.Add(s.describeLeftKeys(deleteErr))
	}

	if d := s.last; d != nil && s.budget.written > 0 {
		// If this fails, the store's previous report is used.
		_ = d.reconnect(ctx, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, cleanUpTimeout)
			defer cancel()
			return d.readSpace(ctx)
		})
		warnings.Add(s.budget.describeResidue()...)
	}

	for _, warning := range warnings {
		s.notify(warning.String()) // a run without results prints no report, and so no warnings
	}
	return warnings
}

// describeLeftKeys returns the warning for keys whose deletion has failed with err.
func (s *Store) describeLeftKeys(err error) results.Warning {
	var keys int
	for _, d := range s.pendingDeletes {
		keys += d.written.Len()
	}
	if d := s.last.settings.Driver(); d.KeepsKeys && d.Check != nil {
		keys++ // the one that Check has written
	}
	return results.WarnKeysLeft.New("error", err, "prefix", s.prefix, "keys", keys, "command", s.deleteCommand())
}
