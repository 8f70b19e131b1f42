// Package external protects a raftkv cluster that a run did not start itself, and that others may be
// using.
//
// Before the run, [CheckSpace] makes sure that its keys fit. The run then writes only keys with a
// prefix of its own, and deletes them when it ends. A [Store] keeps track of that. Each trial claims a
// [DataSet], through which all of its writes pass. Only these may be concurrent.
package external

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"

	"raftlab/bench/internal/experiment/variant"
	"raftlab/bench/internal/results/warning"
)

// Store manages the keys that one run writes to an external cluster. Each key starts with the run's
// prefix, followed by the number of its data set. Only one data set exists at a time, which
// [CheckSpace] relies on.
type Store struct {
	prefix    string
	endpoints []string
	notify    func(string)

	dataSets int      // number of data sets so far
	current  *DataSet // nil before the first trial
}

// NewStore returns the store at the endpoints, for the run with the given ID. notify receives the
// messages that the user needs even if the run never produces a report.
func NewStore(runID string, endpoints []string, notify func(string)) *Store {
	// The ID makes the keys easy to find. The random part keeps two runs with the same seed apart.
	return &Store{prefix: runID + rand.Text()[:6] + "-", endpoints: endpoints, notify: notify}
}

// Prefix returns the prefix of all keys of the run.
func (s *Store) Prefix() string { return s.prefix }

// Announce tells the user, before the first write, how to clean up if the run gets killed.
func (s *Store) Announce() {
	s.notify("all keys of this run begin with " + s.prefix + ", and the run deletes them when it ends")
	s.notify("if the run is killed, delete them with: " + s.deleteCommand())
}

// deleteCommand returns the shell command that deletes the run's keys.
func (s *Store) deleteCommand() string {
	return fmt.Sprintf("raftkv scan %[1]s --endpoints %[2]s | grep -o '^%[1]s[0-9-]*' | "+
		"xargs -r -P 16 -n 1 raftkv del --endpoints %[2]s", s.prefix, strings.Join(s.endpoints, ","))
}

// Claim returns the data set for a trial, after the previous trial has ended. Loading millions of keys
// takes far longer than a trial, so the trial gets the keys of the previous one if they suit it.
// Otherwise, Claim deletes those keys first, and fails if it cannot.
func (s *Store) Claim(ctx context.Context, spec *variant.Spec, deleteKeys DeleteFunc) (*DataSet, error) {
	if s.current == nil || !s.current.suits(spec) {
		if err := s.deleteCurrent(ctx); err != nil {
			return nil, fmt.Errorf("delete the keys of the previous trial: %w", err)
		}
		s.dataSets++
		s.current = &DataSet{Prefix: fmt.Sprintf("%s%d-", s.prefix, s.dataSets)}
	}
	s.current.spec = spec
	s.current.deleteKeys = deleteKeys
	return s.current, nil
}

func (s *Store) deleteCurrent(ctx context.Context) error {
	if s.current == nil {
		return nil
	}
	return s.current.delete(ctx)
}

// CleanUp deletes the keys that are still in the cluster, even if ctx is done. If that fails, it tells
// the user how to delete them, and returns that warning.
func (s *Store) CleanUp(ctx context.Context) warning.List {
	err := s.deleteCurrent(ctx)
	if err == nil {
		return nil
	}
	w := warning.KeysLeft.New(
		"error", err, "prefix", s.prefix, "keys", s.current.written.Len(), "command", s.deleteCommand())
	s.notify(w.String()) // a run without results prints no report, and so no warnings
	return warning.List{w}
}
