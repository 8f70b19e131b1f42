package runner

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/target"
)

// replicatedStore has a replica that never catches up.
type replicatedStore struct {
	values    sync.Map
	staleGets atomic.Int64
}

func (s *replicatedStore) Put(_ context.Context, key, value []byte) error {
	s.values.Store(string(key), bytes.Clone(value))
	return nil
}

func (s *replicatedStore) Get(_ context.Context, key []byte) ([]byte, bool, error) {
	stored, found := s.values.Load(string(key))
	value, _ := stored.([]byte)
	return value, found, nil
}

func (s *replicatedStore) GetStale(context.Context, []byte) ([]byte, bool, error) {
	s.staleGets.Add(1)
	return nil, false, nil
}

func (s *replicatedStore) Notes() []string { return []string{"the endpoint is a follower"} }

func (s *replicatedStore) Close() error { return nil }

func staleConsistency(any) string { return "stale" }

// Stale gets are not violations, and acknowledged keys are still read back with consistent gets.
func TestStaleGets(t *testing.T) {
	store := &replicatedStore{}
	var conns int
	addSystem(t, target.System{
		Consistency:   staleConsistency,
		SupportsConns: true,
		Connect: func(_ context.Context, c target.Connection) (target.Client, error) {
			conns = c.Conns
			return store, nil
		},
	})
	run := execute(t, "name: x\nceiling: none\nfixed: {target: mystore, op: mixed, keys: 10, clients: 4, conns: 3}\n"+
		"measure: {warmup: 0s, duration: 200ms, repetitions: 2, profile-duration: 0s}\n", nil)
	assert.Empty(t, run.Violations())
	assert.Positive(t, run.Trials[0].VerifiedKeys+run.Trials[1].VerifiedKeys)
	assert.Positive(t, store.staleGets.Load())
	assert.Equal(t, 3, conns)
	assert.Equal(t, 0, slices.Index(run.Warnings, "the endpoint is a follower"))
	assert.NotContains(t, run.Warnings[1:], "the endpoint is a follower")
}

func TestGetsOfDifferentConsistency(t *testing.T) {
	addSystem(t, target.System{Consistency: staleConsistency})
	for fixed, want := range map[string][]string{
		"op: put":              nil,
		"op: get, read: stale": nil,
		"op: get": {"the compared targets differ in read consistency: " +
			"mystore uses the equivalent of read=stale, raftkv of read=linearizable"},
	} {
		source := "name: x\nfixed: {" + fixed + "}\nvary: {target: [raftkv, mystore]}\nbaseline: {target: raftkv}\n"
		e, err := experiment.Parse([]byte(source), "x.yaml", targets)
		require.NoError(t, err)
		m, err := experiment.Expand(e)
		require.NoError(t, err)
		assert.Equal(t, want, auditReads(m), fixed)
	}
}

// The results omit settings that the servers do not support, and Start learns which settings were
// set explicitly.
func TestUnsupportedSettings(t *testing.T) {
	type settings struct {
		Shards int `setting:"shards"`
		Cache  int `setting:"cache"`
	}
	var explicit []string
	addSystem(t, target.System{
		Settings: &settings{Shards: 1, Cache: 1},
		Start: func(_ context.Context, c target.Cluster) (*target.Servers, error) {
			explicit = c.Explicit
			return &target.Servers{Endpoints: []string{"here"}, Unsupported: []string{"cache"}}, nil
		},
	})
	run := execute(t, "name: x\nceiling: none\nfixed: {target: mystore, shards: 1, clients: 1}\n"+
		"measure: {warmup: 0s, duration: 50ms, repetitions: 1, profile-duration: 0s}\n", nil)
	assert.Contains(t, explicit, "shards")
	assert.NotContains(t, explicit, "cache")
	config := run.Variants[0].Config
	assert.Equal(t, "1", config["shards"])
	assert.NotContains(t, config, "cache")
}
