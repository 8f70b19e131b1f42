package librarytest

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
)

// Both libraries save a snapshot of 0.8 MB about every 12 s here, which takes their disks 0.4 s.
func TestWindowWithoutASnapshotHasOnlyBoundsForItsTail(t *testing.T) {
	const load = " --nodes 1 --rate 100 --keys 400 --value-size 2KiB --disk-delay 1ms --disk-delay-p99 0 " +
		"--disk-bandwidth 2MB/s"
	for _, subject := range []string{
		etcdRaftPreset + " --set snapshot-count=1200",
		hashicorpPreset + " --set SnapshotThreshold=1200 --set SnapshotInterval=100ms",
	} {
		short := simulate(t, 1, subject+load+" -d 2s", "")[0]
		assert.True(t, short.Censored(results.MetricP99), subject)
		assert.False(t, short.Censored(results.MetricP50), subject)

		whole := simulate(t, 1, subject+load, "")[0]
		assert.EqualValues(t, 1, whole.Counters[results.CounterSnapshotsSaved], subject)
		assert.Empty(t, whole.CensoredMetrics, subject)
		assert.Greater(t, whole.Response[results.AllOperations].P99Ns, 3*short.Response[results.AllOperations].P99Ns, subject)
	}
}
