package lab_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/internal/timer"
)

// A sustained check that would exceed the storage limit is shortened or left out, and the run says so.
func TestSustainedCheckStaysWithinStorage(t *testing.T) {
	const (
		quota     = 32 << 20 // enough for about 50 s at 100 puts per second
		putTime   = 10 * time.Millisecond
		workload  = "fixed: {target: mystore, value-size: 4KiB, op: put, clients: 1, topology: %s}\n"
		sustained = "measure: {warmup: 0s, duration: %v, repetitions: 1, sustain: 10m}"
	)
	for _, c := range []struct {
		name, topology string
		window         time.Duration
		maxUsed        int64
		warning        string
	}{
		{
			name: "external", topology: "external", window: time.Second, maxUsed: quota / 2,
			warning: "shortened from 10m0s to .*s, because the run may use only half of the store's free space",
		},
		{
			name: "external and nearly spent", topology: "external", window: 19 * time.Second, maxUsed: quota / 2,
			warning: "left out, because",
		},
		{
			name: "started", topology: "processes", window: time.Second, maxUsed: quota,
			warning: "shortened from 10m0s to .*s, because the store had nearly reached its quota of 32 MiB after",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			store := &meteredStore{quota: quota, putTime: putTime}
			addStore(t, store)
			synctest.Test(t, func(t *testing.T) {
				source := fmt.Sprintf(workload+sustained, c.topology, c.window)
				run, _, err := tryExecute(t, source, func(o *options) { o.ctx = timer.WithFakeTime(o.ctx) })
				require.NoError(t, err)
				assert.Regexp(t, c.warning, run.Warnings.String())
				assert.LessOrEqual(t, store.peak, c.maxUsed)

				trials := run.TrialsOf("", results.TrialSustained)
				if strings.HasPrefix(c.warning, "left out") {
					assert.Empty(t, trials)
					return
				}
				require.Len(t, trials, 1)
				assert.Equal(t, results.OutcomeOK, trials[0].Outcome)
				assert.Greater(t, store.peak, c.maxUsed/3, "it was shortened far too much")
			})
		})
	}
}
