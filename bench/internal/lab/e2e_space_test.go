package lab_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/lab/external"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/testsupport/clustertest"
	"raftlab/bench/target"
	"raftlab/kv/node"
)

// meteredStore is an in-memory store that tracks its space usage, assuming an overhead of 50%.
type meteredStore struct {
	inPlace bool
	quota   int64
	putTime time.Duration
	onPut   func(puts int) error // called with the lock held

	mu          sync.Mutex
	values      map[string][]byte
	used, peak  int64
	puts        int
	deleteCalls int
	prefixes    map[string]bool
}

func (s *meteredStore) Put(_ context.Context, key, value []byte) error {
	time.Sleep(s.putTime)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.puts++
	if s.onPut != nil {
		if err := s.onPut(s.puts); err != nil {
			return err
		}
	}
	if _, exists := s.values[string(key)]; !exists || !s.inPlace {
		s.used += storedSize(string(key), value)
		s.peak = max(s.peak, s.used)
	}
	s.values[string(key)] = append([]byte{}, value...)
	s.prefixes[string(key[:len(key)-16])] = true
	return nil
}

func storedSize(key string, value []byte) int64 { return int64(len(key)+len(value)) * 3 / 2 }

func (s *meteredStore) Get(_ context.Context, key []byte) ([]byte, bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	value, found := s.values[string(key)]
	return value, found, nil
}

func (s *meteredStore) DeletePrefix(_ context.Context, prefix []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deleteCalls++
	maps.DeleteFunc(s.values, func(key string, value []byte) bool {
		matches := strings.HasPrefix(key, string(prefix))
		if matches && s.inPlace {
			s.used -= storedSize(key, value)
		}
		return matches
	})
	return nil
}

func (s *meteredStore) Close() error { return nil }

// reportingStore is a meteredStore that also reports its space usage.
type reportingStore struct{ *meteredStore }

func (s reportingStore) Space(context.Context) (target.Space, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return target.Space{Used: s.used, Quota: s.quota, OverwritesInPlace: s.inPlace, Advice: "run `defrag`"}, nil
}

// addStore registers s as target=mystore. The store reports its space usage if it has a quota.
func addStore(t *testing.T, s *meteredStore) {
	t.Helper()
	s.values = map[string][]byte{}
	s.prefixes = map[string]bool{}
	var client target.Client = s
	if s.quota > 0 {
		client = reportingStore{s}
	}
	addSystem(t, target.System{
		DeleteCommand: "del PREFIX at ENDPOINTS",
		Start: func(context.Context, target.Cluster) (*target.Servers, error) {
			s.used = 0 // a fresh cluster
			return &target.Servers{Endpoints: []string{"here"}}, nil
		},
		Connect: func(context.Context, target.Connection) (target.Client, error) { return client, nil },
	})
}

const atEndpoints = "target: mystore, topology: external, value-size: 4KiB"

// In whichever phase a run writes, it stops before it uses half of the free space, deletes its
// keys, and reports what it leaves behind.
func TestRunUsesHalfOfTheFreeSpace(t *testing.T) {
	const quota, others = 12 << 20, 4 << 20
	for name, c := range map[string]struct {
		source string
		change func(*options)
	}{
		"window":  {source: "fixed: {%s, op: put, keys: 10}\nmeasure: {warmup: 0s, duration: 1h}"},
		"warm-up": {source: "fixed: {%s, op: mixed, keys: 10}\nmeasure: {warmup: 1h, duration: 1s}"},
		"preload": {source: "fixed: {%s, op: get}\nmeasure: {warmup: 0s, duration: 1s}"},
		"large values": {
			source: "fixed: {%s, op: put, keys: 10, large-value-size: 256KiB, large-value-ratio: 0.1}\n" +
				"measure: {warmup: 0s, duration: 1h}",
		},
		"variants that fit one by one": {
			source: "fixed: {%s, op: get}\nvary: {keys: [200, 201, 202, 203]}\nmeasure: {warmup: 0s, duration: 50ms}",
		},
	} {
		t.Run(name, func(t *testing.T) {
			store := &meteredStore{quota: quota, used: others}
			addStore(t, store)
			run, notices, err := tryExecute(t, fmt.Sprintf(c.source, atEndpoints), c.change)
			require.ErrorIs(t, err, external.ErrSpaceLimit)
			assert.ErrorContains(t, err, "more than 4 MiB, half of the 8 MiB that were free")
			assert.False(t, run.Complete)
			assert.LessOrEqual(t, store.peak, int64(others+(quota-others)/2))
			assert.Greater(t, store.peak, int64(others+(quota-others)/4), "the run stopped far too early")
			assert.Empty(t, store.values)
			assert.Regexp(t, "the store has grown by .* to free it, run `defrag`", notices[len(notices)-1])
			assert.Contains(t, run.Warnings.Strings(), notices[len(notices)-1])
		})
	}
}

func TestRunsShareASpaceBudget(t *testing.T) {
	store := &meteredStore{quota: 8 << 20}
	addStore(t, store)
	source := "fixed: {" + atEndpoints + ", op: get, keys: 300}\nmeasure: {warmup: 0s, duration: 50ms, repetitions: 1}"
	budget := &external.Budget{}
	_, _, err := tryExecute(t, source, func(o *options) { o.Space = budget })
	require.NoError(t, err)
	_, _, err = tryExecute(t, source, func(o *options) { o.Space = budget })
	require.ErrorIs(t, err, external.ErrSpaceLimit)
	assert.ErrorContains(t, err, "preloading keys=300")
	assert.Equal(t, 300, store.puts, "a preload that can't fit must not begin")
}

// The writes of other clients during the run also count against the budget.
func TestGrowthOfTheStoreCounts(t *testing.T) {
	store := &meteredStore{quota: 100 << 20}
	store.onPut = func(puts int) error {
		if puts == 1 {
			store.used += 50 << 20
		}
		return nil
	}
	addStore(t, store)
	_, _, err := tryExecute(t, "fixed: {"+atEndpoints+", op: put, keys: 10}\nmeasure: {warmup: 0s, duration: 1h}", nil)
	require.ErrorIs(t, err, external.ErrSpaceLimit)
	assert.Equal(t, 10, store.puts)
}

func TestOverwritesInPlaceAreFree(t *testing.T) {
	store := &meteredStore{quota: 40 << 10, inPlace: true} // half of the quota holds two values
	addStore(t, store)
	source := "fixed: {" + atEndpoints + ", op: put, clients: 4}\nvary: {keys: [1, 2]}\n" +
		"measure: {warmup: 0s, duration: 50ms, repetitions: 2}"
	_, notices, err := tryExecute(t, source, nil)
	require.NoError(t, err)
	assert.Greater(t, store.puts, 5)
	assert.NotContains(t, strings.Join(notices, "\n"), "to free it")

	_, _, err = tryExecute(t, strings.Replace(source, "[1, 2]", "[3, 4]", 1), nil)
	assert.ErrorIs(t, err, external.ErrSpaceLimit)
}

func TestPreloadOfLargeValuesMustFit(t *testing.T) {
	store := &meteredStore{quota: 8 << 20, inPlace: true}
	addStore(t, store)
	source := "fixed: {" + atEndpoints + ", op: mixed, large-value-size: 1MiB, keys: %d}\n" +
		"measure: {warmup: 0s, duration: 50ms, repetitions: 1}"
	_, _, err := tryExecute(t, fmt.Sprintf(source, 101), nil) // two large keys
	require.ErrorIs(t, err, external.ErrSpaceLimit)
	assert.Zero(t, store.puts)

	run, _, err := tryExecute(t, fmt.Sprintf(source, 100), func(o *options) { o.Verify = true })
	require.NoError(t, err)
	assert.Empty(t, run.Trials[0].Violations)
	assert.Contains(t, run.Trials[0].Response, "small")
}

func TestQuota(t *testing.T) {
	source := "fixed: {" + atEndpoints + ", op: get, keys: %d}\nmeasure: {warmup: 0s, duration: 50ms, repetitions: 1}"
	quota := func(bytes int64) func(*options) { return func(o *options) { o.Space = &external.Budget{Quota: bytes} } }

	addStore(t, &meteredStore{})
	_, notices, err := tryExecute(t, fmt.Sprintf(source, 200_000), nil)
	assert.ErrorContains(t, err, "more than 1 GiB, half of the 2 GiB")
	assert.ErrorContains(t, err, "--quota")
	assert.Regexp(t, "size is unknown.*an assumed quota", notices)
	_, _, err = tryExecute(t, fmt.Sprintf(source, 200), quota(1<<20))
	assert.ErrorContains(t, err, "more than 512 KiB")

	addStore(t, &meteredStore{quota: 8 << 20})
	_, _, err = tryExecute(t, fmt.Sprintf(source, 200), quota(1<<20))
	assert.ErrorContains(t, err, "more than 512 KiB")
	_, _, err = tryExecute(t, fmt.Sprintf(source, 200), quota(1<<30))
	assert.ErrorAs(t, err, new(*results.UsageError))
	withoutPreload := "fixed: {" + atEndpoints + ", op: put}\nmeasure: {warmup: 0s, duration: 50ms}"
	run, _, err := tryExecute(t, withoutPreload, quota(1<<30))
	assert.ErrorAs(t, err, new(*results.UsageError))
	assert.Empty(t, run.Trials)

	full := &meteredStore{quota: target.DefaultQuota, used: target.DefaultQuota + 1}
	addStore(t, full)
	_, _, err = tryExecute(t, fmt.Sprintf(source, 1), nil)
	require.ErrorContains(t, err, "To free space, run `defrag`")
	assert.NotContains(t, err.Error(), "--quota", "it can't raise a quota that the store reports")
	assert.Zero(t, full.puts+full.deleteCalls)
}

// raftkv reports its space usage, and a remote load generator stays within the budget.
func TestSpaceOfRaftkvWithARemoteGenerator(t *testing.T) {
	c := clustertest.Start(t, cluster.Config{Nodes: 1})
	store := c.Node(1).Local().Store()
	before := store.State().Revision
	st, err := c.Status(t.Context(), c.Node(1))
	require.NoError(t, err)
	// The budget is smaller than the node's full log, even if the heap of this process shrinks.
	budget := &external.Budget{Quota: int64(st.GetCounters()["memory_live_bytes"]) + 100<<20}
	const valueSize = 256 << 10
	_, notices, err := tryExecute(t,
		"fixed: {topology: external, op: put, value-size: 256KiB, clients: 2, keys: 2}\nmeasure: {warmup: 0s, duration: 1h}",
		func(o *options) {
			o.Endpoints = c.Endpoints()
			o.Space = budget
			o.Generator = startGenerator(t, "127.0.0.1:0").Addr
			o.GeneratorToken = generatorToken
		})
	require.ErrorIs(t, err, external.ErrSpaceLimit)
	assert.Regexp(t, "the store uses [1-9].* of", notices)
	assert.LessOrEqual(t, int64(store.State().Revision-before-4)*valueSize, budget.Quota/2) // 4 deletes
	assert.Zero(t, store.State().Keys)
}

func TestPrefixIsAnnouncedBeforeTheFirstWrite(t *testing.T) {
	var notices, announced []string
	store := &meteredStore{onPut: func(puts int) error {
		if puts == 1 {
			announced = notices
		}
		return nil
	}}
	addStore(t, store)
	run, _, err := tryExecute(t,
		"fixed: {"+atEndpoints+", op: get, keys: 5}\nmeasure: {warmup: 0s, duration: 50ms, repetitions: 1}",
		func(o *options) { o.notify = func(notice string) { notices = append(notices, notice) } })
	require.NoError(t, err)
	assert.Equal(t, map[string]bool{run.KeyPrefix + "1-": true}, store.prefixes)
	assert.Contains(t, announced, "if the run is killed, delete them with: del "+run.KeyPrefix+" at here")
}

// An explicit number of keys is preloaded completely, however long that takes. The preload runs
// once for all trials, and uses more clients than the measured load.
func TestLargeDataSet(t *testing.T) {
	if testing.Short() {
		t.Skip("loads a large data set")
	}
	const keys = 25_000
	store := &meteredStore{}
	addStore(t, store)
	system := mystore
	system.StartTimeout = 2 * time.Second
	gated := &gatedStore{meteredStore: store, open: make(chan struct{})}
	system.Connect = func(context.Context, target.Connection) (target.Client, error) { return gated, nil }
	setSystem(t, system)
	var shown []lab.KeyProgress
	run, _, err := tryExecute(t,
		"fixed: {target: mystore, topology: external, op: get, clients: 1, keys: 25000}\n"+
			"measure: {warmup: 0s, duration: 50ms, repetitions: 3}",
		func(o *options) {
			o.show = func(p *study.Progress) {
				if p.Keys == nil || p.Keys.Action != "loading" {
					return
				}
				if shown = append(shown, *p.Keys); len(shown) == 3 { // this takes longer than StartTimeout
					close(gated.open)
				}
			}
		})
	require.NoError(t, err)
	for _, trial := range run.Trials {
		assert.Equal(t, results.OutcomeOK, trial.Outcome, trial.Problem)
	}
	assert.Equal(t, "25000", run.Variants[0].Config["keys"])
	assert.Equal(t, keys, store.puts)
	assert.Equal(t, 25, gated.maxInFlight)
	assert.Equal(t, keys, shown[2].Total)
	assert.Positive(t, shown[2].Done)
	assert.Empty(t, store.values)
	assert.Equal(t, 3, store.deleteCalls)
}

// gatedStore takes 100 ms for a put until open is closed.
type gatedStore struct {
	*meteredStore

	open                  chan struct{}
	inFlight, maxInFlight int
}

func (s *gatedStore) Put(ctx context.Context, key, value []byte) error {
	count := func(change int) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.inFlight += change
		s.maxInFlight = max(s.maxInFlight, s.inFlight)
	}
	count(1)
	defer count(-1)
	select {
	case <-s.open:
	case <-time.After(100 * time.Millisecond):
	}
	return s.meteredStore.Put(ctx, key, value)
}

// A permanent error stops the run immediately, in any phase, with the store's message.
func TestPermanentErrorEndsTheRun(t *testing.T) {
	for name, c := range map[string]struct {
		source   string
		accepted int
	}{
		"first response":          {"fixed: {target: mystore, topology: processes, op: put}", 0},
		"preload":                 {"fixed: {target: mystore, topology: processes, op: get, keys: 100}", 10},
		"slice":                   {"fixed: {target: mystore, topology: processes, op: put}", 50},
		"window at endpoints":     {"fixed: {" + atEndpoints + ", op: put}", 50},
		"first put at endpoints":  {"fixed: {" + atEndpoints + ", op: put}", 0},
		"two variants that agree": {"fixed: {" + atEndpoints + ", op: put}\nvary: {clients: [1, 2]}", 0},
	} {
		for _, warmup := range []string{"0s", "1h"} {
			t.Run(name+" with warm-up "+warmup, func(t *testing.T) {
				store := &meteredStore{onPut: func(puts int) error {
					if puts > c.accepted {
						return target.Permanent(errors.New("the disk has no space"))
					}
					return nil
				}}
				addStore(t, store)
				run, _, err := tryExecute(t, c.source+"\nmeasure: {warmup: "+warmup+", duration: 1h, repetitions: 5}", nil)
				require.ErrorContains(t, err, "the disk has no space")
				assert.NotContains(t, err.Error(), "StartTimeout")
				assert.Len(t, run.Trials, len(run.Variants))
				assert.LessOrEqual(t, store.puts, c.accepted+experiment.DefaultSettings(targets).Load.Clients, "puts were retried")
				assert.NotContains(t, run.Warnings.String(), "left in the store")
				if c.accepted == 0 {
					assert.NotContains(t, run.Warnings.String(), "old versions", "nothing was stored")
				}
			})
		}
	}
}

// forbiddingStore rejects the second put while the first is in flight, and rejects all deletions.
type forbiddingStore struct {
	meteredStore

	begun atomic.Int64
}

var errDenied = target.Permanent(errors.New("permission denied"))

func (s *forbiddingStore) Put(ctx context.Context, _, _ []byte) error {
	if s.begun.Add(1) > 1 {
		return errDenied
	}
	<-ctx.Done()
	return ctx.Err()
}

func (*forbiddingStore) DeletePrefix(context.Context, []byte) error { return errDenied }

func TestNoKeysAreLeftWithoutPermission(t *testing.T) {
	store := &forbiddingStore{}
	addSystem(t, target.System{
		Connect: func(context.Context, target.Connection) (target.Client, error) { return store, nil },
	})
	source := "fixed: {" + atEndpoints + ", op: put, clients: 2}\nmeasure: {warmup: 0s, duration: 1h}"
	_, notices, err := tryExecute(t, source, nil)
	require.ErrorContains(t, err, "permission denied")
	assert.NotContains(t, strings.Join(notices, "\n"), "left in the store")
}

// A variant that fails permanently is tried only once, and the others are still measured.
func TestPermanentErrorEndsOnlyItsVariant(t *testing.T) {
	type settings struct {
		User int `setting:"user" usage:"who logs in"`
	}
	connects := map[int]int{}
	addSystem(t, target.System{
		Settings: &settings{},
		Connect: func(_ context.Context, c target.Connection) (target.Client, error) {
			user := c.Settings.(*settings).User
			if connects[user]++; user > 1 {
				return nil, target.Permanent(errors.New("wrong password"))
			}
			return &slowStore{values: map[string][]byte{}}, nil
		},
	})
	synctest.Test(t, func(t *testing.T) {
		run, _, err := tryExecute(t, "fixed: {target: mystore, op: put, clients: 1}\nvary: {user: [1, 2, 3, 4, 5, 6]}\n"+
			"measure: {warmup: 0s, duration: 50ms, repetitions: 3}", nil)
		require.NoError(t, err)
		assert.Len(t, run.FailedVariants(), 5)
	})
	for user := 2; user <= 6; user++ {
		assert.Equal(t, 1, connects[user])
	}
}

// Exceeding raftkv's size limit is a permanent error with every value of calls, and with a remote
// load generator.
func TestValueAboveTheLimitOfRaftkv(t *testing.T) {
	cfg := cluster.Config{Nodes: 1, Node: node.DefaultConfig()}
	cfg.Node.MaxRequestSize = 1 << 20
	c := clustertest.Start(t, cfg)
	for _, remote := range []string{"", startGenerator(t, "127.0.0.1:0").Addr} {
		run, _, err := tryExecute(t, "fixed: {topology: external, op: put, value-size: 2MiB, clients: 1}\n"+
			"vary: {calls: [unary, batched]}\nmeasure: {warmup: 0s, duration: 1h}", func(o *options) {
			o.Endpoints = c.Endpoints()
			o.Generator = remote
			o.GeneratorToken = generatorToken
		})
		require.ErrorContains(t, err, "every variant has failed")
		for _, trial := range run.Trials {
			assert.Contains(t, trial.Problem, "1048576")
		}
	}
}

// keyDeletingStore is a store without DeletePrefix, so that a run has to know each key that it wrote.
type keyDeletingStore struct {
	target.Client
	target.SpaceReporter

	store *meteredStore
}

func (s keyDeletingStore) Delete(_ context.Context, key []byte) error {
	s.store.mu.Lock()
	defer s.store.mu.Unlock()
	delete(s.store.values, string(key))
	return nil
}

// Even in a store that overwrites in place, new keys and larger values count against the budget.
func TestInsertsAreBoundedAndDeleted(t *testing.T) {
	const quota = 2 << 20
	for _, fixed := range []string{
		"workload: ycsb-d, keys: 10",
		"op: insert, keys: 10, value-size: '1KiB:9+8KiB-16KiB:1'",
	} {
		t.Run(fixed, func(t *testing.T) {
			store := &meteredStore{quota: quota, inPlace: true, values: map[string][]byte{}, prefixes: map[string]bool{}}
			client := keyDeletingStore{Client: store, SpaceReporter: reportingStore{store}, store: store}
			addSystem(t, target.System{
				Connect: func(context.Context, target.Connection) (target.Client, error) { return client, nil },
			})
			source := fmt.Sprintf("fixed: {target: mystore, topology: external, %s}\nmeasure: {warmup: 0s, duration: 1h}", fixed)
			_, _, err := tryExecute(t, source, nil)
			require.ErrorIs(t, err, external.ErrSpaceLimit)
			assert.LessOrEqual(t, store.peak, int64(quota/2))
			assert.Empty(t, store.values)
		})
	}
}

// blindScanner is a store whose scans find nothing.
type blindScanner struct{ *meteredStore }

func (blindScanner) Scan(context.Context, []byte, []byte, int) (int, error) { return 0, nil }

func TestEmptyScansAreAViolation(t *testing.T) {
	store := &meteredStore{values: map[string][]byte{}, prefixes: map[string]bool{}}
	addSystem(t, target.System{
		SupportsScans: true,
		Connect:       func(context.Context, target.Connection) (target.Client, error) { return blindScanner{store}, nil },
	})
	// An open loop counts the operations that are due, however slow the machine is.
	source := "fixed: {target: mystore, topology: external, op: scan, keys: 10, rate: 200, arrivals: even}\n" +
		"measure: {warmup: 0s, duration: 50ms, repetitions: 1}"
	run, _, _ := tryExecute(t, source, nil)
	require.Len(t, run.Trials, 1)
	trial := run.Trials[0]
	assert.Equal(t, results.Reads{Scans: 10, EmptyScans: 10}, trial.Reads)
	assert.Equal(t, []string{"10 scans returned nothing, although their first key had been written"}, trial.Violations)
}
