package runner

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/target"
)

// loggingStore is an in-memory store that records the arrival of each request.
type loggingStore struct {
	putErr func(puts int) error // may be nil

	mu       sync.Mutex
	values   map[string][]byte
	arrivals map[string][]time.Time // by operation
	outcomes map[string][]error     // of the puts, by key
	deletes  map[string]int         // by key
}

func addLoggingStore(t *testing.T, putErr func(puts int) error) *loggingStore {
	s := &loggingStore{
		putErr:   putErr,
		values:   map[string][]byte{},
		arrivals: map[string][]time.Time{},
		outcomes: map[string][]error{},
		deletes:  map[string]int{},
	}
	addSystem(t, target.System{Connect: func(context.Context, target.Connection) (target.Client, error) { return s, nil }})
	return s
}

func (s *loggingStore) arrive(op string) (unlock func()) {
	s.mu.Lock()
	s.arrivals[op] = append(s.arrivals[op], time.Now())
	return s.mu.Unlock
}

func (s *loggingStore) Put(_ context.Context, key, value []byte) (err error) {
	defer s.arrive("put")()
	if s.putErr != nil {
		err = s.putErr(len(s.arrivals["put"]))
	}
	s.outcomes[string(key)] = append(s.outcomes[string(key)], err)
	if err == nil {
		s.values[string(key)] = append([]byte{}, value...)
	}
	return err
}

func (s *loggingStore) Get(_ context.Context, key []byte) ([]byte, bool, error) {
	defer s.arrive("get")()
	value, found := s.values[string(key)]
	return value, found, nil
}

func (s *loggingStore) Delete(_ context.Context, key []byte) error {
	defer s.arrive("delete")()
	s.deletes[string(key)]++
	delete(s.values, string(key))
	return nil
}

func (s *loggingStore) Close() error { return nil }

func TestRateBoundsPreloadAndCleanup(t *testing.T) {
	const keys, rate = 40, 200
	store := addLoggingStore(t, nil)
	start := time.Now()
	_, _, err := tryExecute(t, "fixed: {"+atEndpoints+", op: get, rate: 200, keys: 40}\n"+
		"measure: {warmup: 0s, duration: 50ms, repetitions: 2}",
		func(o *Options) { o.Experiment.InFile = []string{"rate"} }) // keys counts as a default
	require.NoError(t, err)
	require.Len(t, store.arrivals["put"], keys, "the trials must share one preload")
	require.Len(t, store.arrivals["delete"], keys)

	// A slow machine can only make these times longer.
	const minTime = (keys - 1) * time.Second / rate
	gets := store.arrivals["get"]
	assert.GreaterOrEqual(t, store.arrivals["put"][keys-1].Sub(start), minTime)
	assert.GreaterOrEqual(t, store.arrivals["delete"][keys-1].Sub(gets[len(gets)-1]), minTime)
}

// A key is deleted once if a put of it succeeded, twice if one may still be applied, and else never.
func TestOnlyWrittenKeysAreDeleted(t *testing.T) {
	errTimeout := errors.New("timeout")
	store := addLoggingStore(t, func(puts int) error {
		return map[int]error{2: errTimeout, 3: target.Overloaded(errors.New("429"), 0)}[puts]
	})
	_, _, err := tryExecute(t, "fixed: {"+atEndpoints+", op: put, rate: 200, arrivals: even, clients: 1}\n"+
		"measure: {warmup: 0s, duration: 150ms, repetitions: 1}", nil)
	require.NoError(t, err)

	want := map[string]int{}
	for key, outcomes := range store.outcomes {
		for _, err := range outcomes {
			if err == nil {
				want[key] = max(want[key], 1)
			} else if errors.Is(err, errTimeout) {
				want[key] = 2
			}
		}
	}
	assert.Len(t, want, len(store.outcomes)-1)
	assert.Equal(t, want, store.deletes)
}

// The deletion of a prefix is retried too, and the trial records that its load backed off.
func TestOverloadedStoreIsCleanedUp(t *testing.T) {
	store := &reluctantStore{meteredStore: &meteredStore{onPut: func(puts int) error {
		if puts == 3 {
			return target.Overloaded(errors.New("429"), time.Millisecond)
		}
		return nil
	}}}
	addStore(t, store.meteredStore)
	mystore.Connect = func(context.Context, target.Connection) (target.Client, error) { return store, nil }
	setSystem(t, mystore)
	run, _, err := tryExecute(t, "fixed: {"+atEndpoints+", op: put, rate: 200, arrivals: even, clients: 1, keys: 1}\n"+
		"measure: {warmup: 0s, duration: 50ms, repetitions: 1}", nil)
	require.NoError(t, err)
	assert.True(t, run.Trials[0].BackedOff)
	assert.Empty(t, store.values)
}

// reluctantStore rejects its first two deletions.
type reluctantStore struct {
	*meteredStore

	rejections int
}

func (s *reluctantStore) DeletePrefix(ctx context.Context, prefix []byte) error {
	if s.rejections++; s.rejections <= 2 {
		return target.Overloaded(errors.New("429"), 0)
	}
	return s.meteredStore.DeletePrefix(ctx, prefix)
}

func TestKeysAreLoweredForARate(t *testing.T) {
	addSystem(t, target.System{})
	for _, c := range []struct {
		fields   string
		wantKeys int
		minTime  time.Duration
	}{
		{fields: "topology: external}\nvary: {rate: [100, 50]}", wantKeys: 1500, minTime: 30 * time.Second},
		{fields: "topology: external, rate: 50, keys: 5000}", wantKeys: 5000, minTime: 200 * time.Second},
		{fields: "topology: external}", wantKeys: 10_000},
		{fields: "topology: processes, rate: 50}", wantKeys: 10_000},
	} {
		e, err := experiment.Parse([]byte("name: x\nceiling: none\nfixed: {target: mystore, op: get, "+c.fields), "x.yaml", targets)
		require.NoError(t, err)
		m, err := experiment.Expand(e)
		require.NoError(t, err)
		for _, v := range m.Variants {
			assert.Equal(t, c.wantKeys, v.Settings.Load.Keys, c.fields)
		}
		assert.Equal(t, c.wantKeys == 1500, len(m.Notes) == 1, "%q", m.Notes)
		_, estimated := Estimate(Options{Experiment: e, Matrix: m, NoProfiles: true})
		assert.Greater(t, estimated, c.minTime, c.fields)
	}
}

func TestKeysLeftBehindIncludeTheCheck(t *testing.T) {
	store := addLoggingStore(t, nil)
	system := mystore
	system.KeepsKeys = true
	system.Check = func(ctx context.Context, _ target.Connection, key []byte) error { return store.Put(ctx, key, nil) }
	system.Connect = func(context.Context, target.Connection) (target.Client, error) {
		return struct{ target.Client }{store}, nil // without Delete
	}
	setSystem(t, system)
	run, _, err := tryExecute(t, "fixed: {"+atEndpoints+", op: put, clients: 1}\n"+
		"measure: {warmup: 0s, duration: 50ms, repetitions: 1}", nil)
	require.NoError(t, err)
	assert.Contains(t, run.Warnings[0], fmt.Sprintf("(at most %d)", len(store.values)))
}
