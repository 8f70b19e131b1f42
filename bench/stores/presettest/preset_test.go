// Package presettest compares the presets hashicorp-raft and etcd-raft with their real targets. Both
// sides run in virtual time on the same links and disks, and computing takes no time. `make accuracy`
// writes such a comparison into docs/accuracy.md, and the key results under all presets into docs/tuning.md.
package presettest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/stores/internal/storestest"
)

const (
	hashicorpTarget = "--target hashicorp"
	hashicorpPreset = "--preset hashicorp-raft"
	etcdRaftTarget  = "--target etcd-raft"
	etcdRaftPreset  = "--preset etcd-raft"
)

// simulate returns the trials of a load. The libraries make random choices that the seed does not decide.
func simulate(t *testing.T, repetitions int, flags, events string) []*results.Trial {
	t.Helper()
	const common = "--topology simulated --cores 0 --storage wal --seed 1"
	_, trials := storestest.Run(t, fmt.Sprintf("%s --repetitions %d %s", common, repetitions, flags), events)
	require.Len(t, trials, repetitions)
	return trials
}

// median returns the median of a metric, which every trial must have measured.
func median(t *testing.T, metric string, trials []*results.Trial) float64 {
	t.Helper()
	var values []float64
	for _, trial := range trials {
		require.Equal(t, results.OutcomeOK, trial.Outcome, trial.Problem)
		require.False(t, trial.Censored(metric), "%s is only a bound", metric)
		value, ok := results.MetricByKey(metric).Value(trial)
		require.True(t, ok, "a trial has no %s", metric)
		values = append(values, value)
	}
	slices.Sort(values)
	t.Logf("%s: %.4g", metric, values)
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}

func p99(t *testing.T, repetitions int, flags string) time.Duration {
	t.Helper()
	return time.Duration(median(t, results.MetricP99, simulate(t, repetitions, "--keys 100 "+flags, "")))
}

// A follower that syncs each append more slowly than the leader sends them queues as many as may be in
// flight. With a limit of 2, the appends grow instead.
func TestTwoAppendsInFlightWinWithSlowerFollowers(t *testing.T) {
	// The queue grows by a tenth of the time, so it is full after 2.8 s.
	const (
		load      = " --link-delay 250us --disk-delay 2ms --disk-delay@2+3 2200us --rate 2000 --warmup 4s -d 1s"
		fullQueue = 128 * 2200 * time.Microsecond
	)
	for subject, deep := range map[string]string{
		hashicorpTarget: " --set max-rpcs-in-flight=128",
		hashicorpPreset: " --inflight-messages 128",
	} {
		t.Run(subject, func(t *testing.T) {
			deepP99 := p99(t, 1, subject+load+deep)
			assert.InEpsilon(t, fullQueue, deepP99, 0.2)
			assert.Less(t, p99(t, 1, subject+load), deepP99/4)
		})
	}
}

// If fsyncs vary, a follower falls behind now and then. With 128 appends in flight, it syncs its backlog one
// append at a time, and no faster than the leader adds to it.
func TestTwoAppendsInFlightWinIfFsyncsVary(t *testing.T) {
	const (
		constant = hashicorpTarget + " --link-delay 500us --disk-delay 4ms --rate 500 --warmup 2s -d 20s"
		varying  = constant + " --disk-delay-p99 12ms"
		deep     = " --set max-rpcs-in-flight=128"
	)
	assert.Less(t, p99(t, 4, varying), p99(t, 4, varying+deep))
	assert.InEpsilon(t, p99(t, 1, constant), p99(t, 1, constant+deep), 0.15, "constant fsyncs hide the difference")
}

// In these loads, a limit determines the throughput, whether or not the clients move in step.
func TestClosedLoops(t *testing.T) {
	const (
		near = " --link-delay 50us --disk-delay 4ms --warmup 1s -d 2s"
		far  = " --link-delay 20ms --disk-delay 10ms --warmup 2s -d 4s"
	)
	for _, tc := range []struct{ name, load, target, preset string }{
		{
			name: "hashicorp/an fsync for each entry", load: near + " -c 128",
			target: hashicorpTarget + " --set max-append-entries=1",
			preset: hashicorpPreset + " --append-count 1 --batch-count 1",
		},
		{
			name: "hashicorp/an fsync for eight entries", load: near + " -c 128",
			target: hashicorpTarget + " --set max-append-entries=8",
			preset: hashicorpPreset + " --append-count 8 --batch-count 8",
		},
		{
			name: "hashicorp/two fsyncs and a round trip", load: far + " -c 1",
			target: hashicorpTarget, preset: hashicorpPreset,
		},
		{
			name: "hashicorp/two full appends in flight", load: far + " -c 256",
			target: hashicorpTarget, preset: hashicorpPreset,
		},
		{name: "etcd-raft/an fsync and a round trip", load: far + " -c 1", target: etcdRaftTarget, preset: etcdRaftPreset},
		{
			name: "etcd-raft/full links", load: far + " -c 32 --value-size 16KiB --link-bandwidth 2MB/s",
			target: etcdRaftTarget, preset: etcdRaftPreset,
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			throughput := func(subject string) float64 {
				return median(t, results.MetricThroughput, simulate(t, 1, subject+tc.load+" --keys 100", ""))
			}
			assert.InEpsilon(t, throughput(tc.target), throughput(tc.preset), 0.15)
		})
	}
}
