package labsim

import (
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
)

const slowStart = 12 * time.Second

// lastEstimate returns the duration that a run announced last.
func (o outcome) lastEstimate(t *testing.T) time.Duration {
	t.Helper()
	matches := regexp.MustCompile(`about ([0-9hms]+)`).FindAllStringSubmatch(o.stderr, -1)
	require.NotEmpty(t, matches, o.stderr)
	estimate, err := time.ParseDuration(matches[len(matches)-1][1])
	require.NoError(t, err)
	return estimate
}

// The clusters of a repetition start together, and the run says how long that will take.
func TestClustersStartTogether(t *testing.T) {
	const args = "quick --set op=put --set clients=4 --vary shards=1,2,4 --warmup 100ms"
	truth := groundTruth{Throughput: 100, Deterministic: true}
	fast := runCommand(t, truth, 1, args)
	truth.StartTime = slowStart
	slow := runCommand(t, truth, 1, args)

	assert.Less(t, slow.elapsed-fast.elapsed, 8*slowStart)
	assert.NotContains(t, fast.stderr, "instead of")
	assert.InEpsilon(t, slow.elapsed.Seconds(), slow.lastEstimate(t).Seconds(), 0.1, slow.stderr)
}

// A cluster that times out only because others start at the same time is started again alone.
func TestCrowdedStartIsRepeated(t *testing.T) {
	truth := groundTruth{Throughput: 100, Deterministic: true, StartTime: slowStart, MaxBooting: 1}
	o := runCommand(t, truth, 1, twoBuilds)
	assert.Zero(t, o.code, o.stdout)
	assert.Equal(t, 4, o.results[0].Results[0].Comparisons[0].Ratio.N, o.stdout)
}

// Loads share a cluster only if it starts slowly and can be emptied, and the keys of one load never
// slow another down.
func TestClusterIsReusedForOtherLoads(t *testing.T) {
	const (
		args   = "quick --set op=put --set clients=4 --vary keys=20,100,200 --warmup 100ms"
		trials = 4 * 4 // including the A/A control
	)
	for _, c := range []struct {
		name         string
		startTime    time.Duration
		cannotDelete bool
		isReused     bool
	}{
		{name: "a slow start", startTime: slowStart, isReused: true},
		{name: "a fast start", startTime: time.Second},
		{name: "no deletion", startTime: slowStart, cannotDelete: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := runCommand(t, groundTruth{
				Throughput: 200, Deterministic: true, DoublingKeys: 200, StartTime: c.startTime, CannotDelete: c.cannotDelete,
			}, 1, args)
			require.Zero(t, o.code, o.stdout)
			if c.isReused {
				assert.GreaterOrEqual(t, len(current.stores), 4*2, "each repetition starts a baseline and its control")
				assert.Less(t, len(current.stores), trials-2)
				assert.Contains(t, o.report(), "reused a cluster within each repetition")
			} else {
				assert.Len(t, current.stores, 1+trials, "a pilot times the start")
			}
			if c.cannotDelete {
				assert.Contains(t, o.stderr, "the run will take longer")
			} else {
				assert.InEpsilon(t, o.elapsed.Seconds(), o.lastEstimate(t).Seconds(), 0.2, o.stderr)
			}

			want := map[string]float64{"20": 200 / 1.1, "100": 200 / 1.5, "200": 200 / 2.0}
			run, err := results.ReadRun("profiles/latest")
			require.NoError(t, err)
			for _, v := range run.Variants {
				for _, trial := range run.TrialsOf(v.ID, results.TrialMeasured) {
					assert.InEpsilon(t, want[v.Params["keys"]], trial.OpsPerS, 0.02, v.Name)
				}
			}
		})
	}
}

// Trials that measure downtime run one at a time, but their clusters start together. The events fail,
// because a simulated store has no processes, which doesn't change the schedule of the starts.
func TestFailoverStartsAhead(t *testing.T) {
	const args = "failover --set rate=5 --set clients=4 --set keys=10 --repetitions 2 --duration 5s"
	truth := groundTruth{Throughput: 100, Deterministic: true}
	fast := runCommand(t, truth, 1, args)
	truth.StartTime = slowStart
	slow := runCommand(t, truth, 1, args)

	// The run waits for its first cluster, once for each repetition, and for at most two retried trials.
	assert.GreaterOrEqual(t, len(current.stores), 16)
	assert.Less(t, slow.elapsed-fast.elapsed, 6*slowStart, slow.stderr)
}
