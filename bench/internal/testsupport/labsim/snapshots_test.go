package labsim

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/internal/testutil"
)

// A snapshot of this load is due every 12 s, which is more than the planned window. It takes the disk 0.3 s, and so
// too little of the time to change the throughput or the p90.
const rareSnapshotLoad = "--nodes 1 --rate 200 --value-size 20KiB --keys 300 --storage wal --disk-bandwidth 20MB/s " +
	"--disk-delay 1ms --disk-delay-p99 0 --snapshot-threshold-size 48MiB --seed 1"

func TestWindowWithoutASnapshotHasOnlyBoundsForItsTail(t *testing.T) {
	testutil.SkipIfShort(t)
	short, output := simulate(t, rareSnapshotLoad+" -d 6s")
	require.Zero(t, short.Counters[results.CounterSnapshotsSaved])
	assert.Regexp(t, `p90 [\d.]+ ms · p99 at least [\d.]+ ms · max at least`, output)
	assert.Regexp(t, `no snapshot was completed in the window.* --duration of 24\.\d s`, output)
	assert.Contains(t, output, "all writes")
	assert.NotContains(t, output, "slowest 1%")

	whole, output := simulate(t, rareSnapshotLoad)
	assert.EqualValues(t, 1, whole.Counters[results.CounterSnapshotsSaved])
	assert.InDelta(t, 13, whole.WindowS, 1.5)
	assert.Contains(t, output, "slowest 1%")
	assert.Empty(t, whole.CensoredMetrics)
	assert.False(t, whole.Warnings.Has(warning.NoSnapshot))
	assert.Greater(t, whole.Response[results.AllOperations].P99Ns, 3*short.Response[results.AllOperations].P99Ns)
}

func TestHarmlessSnapshotsLeaveThePercentilesAlone(t *testing.T) {
	testutil.SkipIfShort(t)
	const load = "--nodes 1 --rate 200 --value-size 20KiB --storage wal --disk-delay 1ms --disk-delay-p99 0 -d 500ms "
	for name, flags := range map[string]string{
		"the disk has no limit":   "--keys 300",
		"the load only reads":     "--keys 300 --disk-bandwidth 20MB/s --op get",
		"they are small and rare": "--keys 1 --disk-bandwidth 20MB/s",
	} {
		trial, _ := simulate(t, load+flags)
		assert.Empty(t, trial.CensoredMetrics, name)
	}
}

// Snapshots take 1.5% of the time with the default threshold, but the four clients then send only 0.2% of their writes.
func TestClosedLoopSendsFewRequestsDuringASnapshot(t *testing.T) {
	testutil.SkipIfShort(t)
	const load = "--nodes 1 -c 4 --value-size 4KiB --keys 1000 --storage wal --disk-bandwidth 20MB/s --disk-delay 2ms " +
		"--warmup 100ms -d 300ms --seed 1 "
	for flags, isBound := range map[string]bool{"": false, "--snapshot-threshold-size 8MiB": true} {
		trial, _ := simulate(t, load+flags)
		assert.Equal(t, isBound, trial.Censored(results.MetricP99), flags)
		assert.True(t, trial.Censored(results.MetricMaxLatency), flags)
		assert.False(t, trial.Censored("p90-latency-ns"), flags)
	}
}
