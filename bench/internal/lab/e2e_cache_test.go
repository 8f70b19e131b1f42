package lab_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/lab/external"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
)

// cacheStore is a meteredStore that reports evictions.
type cacheStore struct {
	*meteredStore

	evictions func(spaceCalls int) (int64, error)
	calls     int
}

func (s *cacheStore) Space(ctx context.Context) (space target.Space, err error) {
	space, _ = reportingStore{s.meteredStore}.Space(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls++
	space.Evictions, err = s.evictions(s.calls)
	return space, err
}

// addCache registers a cache with a quota of 16 MiB as target=mystore.
func addCache(t *testing.T, evictions func(spaceCalls int) (int64, error)) *cacheStore {
	t.Helper()
	cache := &cacheStore{meteredStore: &meteredStore{quota: 16 << 20, inPlace: true}, evictions: evictions}
	addStore(t, cache.meteredStore)
	mystore.Evicts = true
	mystore.Connect = func(context.Context, target.Connection) (target.Client, error) { return cache, nil }
	setSystem(t, mystore)
	return cache
}

const cacheExperiment = "fixed: {target: mystore, topology: external, keys: 2, %s}\n" +
	"measure: {warmup: 0s, duration: %s, repetitions: 1}"

func TestRequestsInFlightCountInACache(t *testing.T) {
	for fields, fits := range map[string]bool{
		"op: put, clients: 4, value-size: 256KiB":                                true,
		"op: put, clients: 64, value-size: 256KiB":                               false,
		"op: get, clients: 64, value-size: 256KiB":                               false,
		"op: put, clients: 64, large-value-size: 256KiB, large-value-ratio: 0.5": false,
		"op: put, clients: 256, value-size: 1":                                   false,
	} {
		cache := addCache(t, func(int) (int64, error) { return 1000, nil }) // from before the run
		_, _, err := tryExecute(t, fmt.Sprintf(cacheExperiment, fields, "50ms"), nil)
		if fits {
			require.NoError(t, err, fields)
			continue
		}
		require.ErrorIs(t, err, external.ErrSpaceLimit, fields)
		assert.ErrorContains(t, err, "the requests in flight of clients=")
		assert.Zero(t, cache.puts, fields)
	}
}

func TestEvictionsStopTheRun(t *testing.T) {
	// The size is read before and after the preload, and before the window.
	const callsBeforeWindow = 3
	for _, c := range []struct{ op, duration string }{{"put", "1h"}, {"get", "1h"}, {"put", "50ms"}} {
		cache := addCache(t, func(calls int) (int64, error) {
			if calls > callsBeforeWindow {
				return 1007, nil
			}
			return 1000, nil
		})
		run, _, err := tryExecute(t, fmt.Sprintf(cacheExperiment, "clients: 1, rate: 500, op: "+c.op, c.duration), nil)
		require.ErrorIs(t, err, external.ErrSpaceLimit, c)
		assert.ErrorContains(t, err, "it has evicted 7 keys")
		assert.Empty(t, run.Trials)
		assert.Empty(t, cache.values)
	}
}

func TestCacheOfUnknownSizeRequiresQuota(t *testing.T) {
	cache := addCache(t, func(int) (int64, error) { return 0, errors.New("NOPERM") })
	source := fmt.Sprintf(cacheExperiment, "op: get, clients: 1", "50ms")
	_, _, err := tryExecute(t, source, nil)
	require.ErrorAs(t, err, new(*results.UsageError))
	assert.Regexp(t, "--quota is required.*NOPERM", err)
	assert.Zero(t, cache.puts)

	_, notices, err := tryExecute(t, source, func(o *options) { o.Space = &external.Budget{Quota: 1 << 20} })
	require.NoError(t, err)
	assert.Regexp(t, "1 MiB count as free, and evictions go unnoticed", notices)
}
