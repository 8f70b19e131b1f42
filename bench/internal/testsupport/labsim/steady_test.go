package labsim

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/internal/testutil"
)

// drawLongLink returns the flags of an even load below 0.6 times the lowest limit of a cluster
// without any randomness, and the round trip of its links.
func drawLongLink(r *rand.Rand) (flags string, roundTrip time.Duration) {
	const (
		overhead = 150 // bytes for the key and the headers of an entry
		// These only bound the cost of the test.
		maxRate      = 4000
		maxBandwidth = 20e6
	)
	roundTrip = oneOf[time.Duration](r, 10, 40, 60, 80, 120, 160, 200, 200) * ms
	size := oneOf(r, 256, kiB, kiB, 4*kiB, 16*kiB, 64*kiB, 256*kiB)
	// grpc-go updates a window when a quarter of it is used up. A dynamic one outgrows TCP's
	// buffer.
	window := oneOf(r, 0, 0, 0, 1024*kiB, 8192*kiB)
	inFlight := 7.0 / 8 * 4096 * kiB
	if window > 0 {
		inFlight = min(inFlight, 0.75*float64(window))
	}
	bandwidth := min(inFlight/roundTrip.Seconds(), maxBandwidth)
	flags = fmt.Sprintf("--arrivals even --keys %d --value-size %d --link-delay %v --grpc-window %d %s",
		oneOf(r, 1, 20), size, roundTrip/2, window,
		oneOf(r, "", "--storage wal --disk-delay 2ms",
			"--storage wal --raft-loop blocking --batching none --packing entry --disk-delay 5ms"))
	if link := oneOf(r, 0, 0, 2e6, 12.5e6); link > 0 {
		bandwidth = min(bandwidth, link)
		flags += fmt.Sprintf(" --link-bandwidth %.0fB/s", link)
	}
	limit := min(bandwidth/float64(size+overhead), maxRate/0.6)
	utilization := oneOf(r, 0.59, 0.05+0.55*r.Float64(), 0.05+0.55*r.Float64())
	return fmt.Sprintf("%s --rate %.2f", flags, max(2, utilization*limit)), roundTrip
}

// TestLawOfSteadyState holds that the p99 after the default warm-up is within 20% of that after a
// long one. A seed's remainder selects the kind of run. In the short windows, a single round trip
// with a backlog shows.
func TestLawOfSteadyState(t *testing.T) {
	testutil.SkipIfShort(t)
	kinds := [][]string{
		{"--duration", "2s"},
		{},
		{"--duration", "1s", "--codec", "proto,zero-copy", "--repetitions", "1"},
		{"--duration", "1s", "--events", "slow follower by 1ms at 900ms for 50ms"},
	}
	fixed := []uint64{144, 99, 109, 150} // one of each kind
	testutil.ForSeeds(t, fixed, 20, func(t *testing.T, seed uint64) {
		flags, roundTrip := drawLongLink(rand.New(rand.NewPCG(seed, 0)))
		flags = fmt.Sprintf("--seed %d %s", seed, flags)
		_, run := runSimulation(t, flags, kinds[seed%uint64(len(kinds))]...)
		warmup := time.Duration((run.Trials[0].LoadS - run.Trials[0].WindowS) * float64(time.Second))
		_, long := runSimulation(t, flags, "--duration", "2s", "--warmup", fmt.Sprint(warmup+40*roundTrip))

		want := long.Trials[0].Response[results.AllOperations].P99Ns
		for _, trial := range run.Trials {
			require.Equal(t, results.OutcomeOK, trial.Outcome, trial.Problem)
			assert.InEpsilon(t, want, trial.Response[results.AllOperations].P99Ns, 0.2)
		}
	})
}
