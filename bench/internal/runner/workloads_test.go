package runner

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/target"
)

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
			require.ErrorIs(t, err, ErrSpaceLimit)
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
