package lab_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/compare"
	"raftlab/bench/internal/testsupport/clustertest"
	"raftlab/bench/target"
	"raftlab/kv"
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
		func(o *options) { o.experiment.InFile = []string{"rate"} }) // keys counts as a default
	require.NoError(t, err)
	require.Len(t, store.arrivals["put"], keys, "the trials must share one preload")
	require.Len(t, store.arrivals["delete"], keys)

	// A slow machine can only make these times longer.
	const minTime = (keys - 1) * time.Second / rate
	gets := slices.DeleteFunc(store.arrivals["get"], store.arrivals["delete"][0].Before) // not those of the cleanup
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
		source := "name: x\nfixed: {target: mystore, op: get, " + c.fields
		e, err := experiment.Parse([]byte(source), "x.yaml", targets)
		require.NoError(t, err)
		m, err := experiment.Expand(e)
		require.NoError(t, err)
		for _, v := range m.Variants {
			assert.Equal(t, c.wantKeys, v.Settings.Load.Keys, c.fields)
		}
		assert.Equal(t, c.wantKeys == 1500, len(m.Warnings.Strings()) == 1, "%q", m.Warnings.Strings())
		e.Measure.ProfileDuration = 0
		_, estimated := study.NewRunner(compare.Study{}, study.NewRun(e, m), e, m).Estimate()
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
	assert.Contains(t, run.Warnings.Strings()[0], fmt.Sprintf("(at most %d)", len(store.values)))
}

// A run against an external cluster deletes its own keys and leaves existing keys untouched, even
// if it is interrupted.
func TestKeysAreDeleted(t *testing.T) {
	c := clustertest.Start(t, cluster.Config{Nodes: 1})
	owner, err := c.Client()
	require.NoError(t, err)
	t.Cleanup(func() { _ = owner.Close() })
	for i := range 100 { // the keys that a load without a prefix would overwrite
		_, err := owner.Put(t.Context(), load.Config{}.AppendKey(nil, i), []byte("precious"))
		require.NoError(t, err)
	}
	store := c.Node(1).Local().Store()
	before := store.State().Revision
	for _, interrupted := range []bool{false, true} {
		ctx, interrupt := context.WithCancel(t.Context())
		run, _, err := tryExecute(t, "fixed: {topology: external, op: mixed, keys: 100}\n"+
			"measure: {warmup: 0s, duration: 100ms, interval: 20ms, repetitions: 1}", func(o *options) {
			o.ctx = ctx
			o.Endpoints = c.Endpoints()
			o.show = func(p *study.Progress) {
				if interrupted && p.Interval.Operations > 0 {
					interrupt()
				}
			}
		})
		interrupt()
		assert.Equal(t, interrupted, err != nil, "%v", err)
		assert.NotContains(t, run.Warnings.String(), "left in the store")
		assert.EqualValues(t, 100, store.State().Keys)
	}
	assert.Greater(t, store.State().Revision, before+200, "nothing was written")
	store.View().Scan(nil, nil, func(i kv.Item) bool { return assert.Equal(t, "precious", string(i.Value)) })
}

// rejectingStore fails a number of deletions before it accepts one, as an overloaded store does.
type rejectingStore struct {
	slowStore
	rejections int
}

func (s *rejectingStore) DeletePrefix(_ context.Context, prefix []byte) error {
	s.Lock()
	defer s.Unlock()
	if s.rejections > 0 {
		s.rejections--
		return errors.New("too slow")
	}
	maps.DeleteFunc(s.values, func(key string, _ []byte) bool { return strings.HasPrefix(key, string(prefix)) })
	return nil
}

// Keys that a trial cannot delete are deleted at the end of the run. If that fails too, a single
// warning explains how to delete them.
func TestKeysAreDeletedLater(t *testing.T) {
	for rejections, left := range map[int]bool{1: false, 2: true} {
		store := &rejectingStore{slowStore{values: map[string][]byte{"foreign": nil}}, rejections}
		addSystem(t, target.System{
			DeleteCommand: "del PREFIX*",
			Connect:       func(context.Context, target.Connection) (target.Client, error) { return store, nil },
		})
		run := execute(t, "name: x\nfixed: {target: mystore, topology: external, keys: 10}\n"+
			"measure: {warmup: 0s, duration: 50ms, repetitions: 2, profile-duration: 0s}\n",
			func(o *options) { o.Endpoints = []string{"here"} })
		require.Len(t, run.Trials, 2)
		assert.Contains(t, store.values, "foreign")
		assert.Equal(t, left, len(store.values) > 1, "%v", store.values)
		isOther := func(w results.Warning) bool { return w.Kind != results.WarnKeysLeft }
		warnings := slices.DeleteFunc(run.Warnings, isOther).Strings()
		if !left {
			assert.Empty(t, warnings)
			continue
		}
		require.Len(t, warnings, 1)
		command := regexp.MustCompile("`del (.*)\\*`").FindStringSubmatch(warnings[0])
		require.NotNil(t, command, warnings[0])
		for key := range store.values {
			assert.True(t, key == "foreign" || strings.HasPrefix(key, command[1]), "%s: %s", key, warnings[0])
		}
	}
}

// hoardingStore acknowledges deletes, but keeps the keys.
type hoardingStore struct{ *loggingStore }

func (hoardingStore) Delete(context.Context, []byte) error { return nil }

func TestDeletesThatRemoveNothing(t *testing.T) {
	store := hoardingStore{addLoggingStore(t, nil)}
	system := mystore
	system.Connect = func(context.Context, target.Connection) (target.Client, error) { return store, nil }
	setSystem(t, system)
	run, _, err := tryExecute(t, "fixed: {"+atEndpoints+", op: get, keys: 20}\n"+
		"measure: {warmup: 0s, duration: 50ms, repetitions: 1}", nil)
	require.NoError(t, err)
	assert.True(t, run.Warnings.Has(results.WarnKeysLeft))
	assert.Contains(t, run.Warnings.String(), "the deletes were acknowledged, but 5 of 5 sampled keys still exist")
}
