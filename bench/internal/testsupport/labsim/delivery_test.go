package labsim

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/internal/testutil"
)

// A mixedLoad has up to four sizes and few keys, and only a lossless link limits its writes.
type mixedLoad struct {
	flags               string
	rate                float64 // 0 for a closed loop
	writeRatio          float64
	meanSize, bandwidth float64 // in bytes, and in bytes per second
	// rarestShare is the share of the largest size, which has the most bytes.
	rarestShare float64
}

const mixedLinkDelay = 2 * ms

func drawMixedLoad(r *rand.Rand) mixedLoad {
	l := mixedLoad{writeRatio: oneOf(r, 1, 1, 0.5, 0.2), rarestShare: 1}
	sizes := 1 + r.IntN(4)
	step := oneOf(r, 2, 3) // each size is so many powers of 2 rarer than the one before, and larger by one more
	var parts []string
	var totalWeight float64
	for i := range sizes {
		weight, size := float64(int(1000)>>(step*i)), kiB<<((step+1)*i)
		parts = append(parts, fmt.Sprintf("%d:%v", size, weight))
		totalWeight += weight
		l.meanSize += weight * float64(size)
		l.rarestShare = weight / totalWeight
	}
	l.meanSize /= totalWeight
	r.Shuffle(sizes, func(i, j int) { parts[i], parts[j] = parts[j], parts[i] })
	mix := strings.Join(parts, "+")
	if sizes == 1 {
		mix = fmt.Sprint(kiB)
	}

	// A preload gives up after 30 s without a response, so the link carries the largest value in less.
	capacity := max(oneOf[float64](r, 60, 200), 1/(l.rarestShare*l.writeRatio*25)) // in ops/s
	l.bandwidth = capacity * l.writeRatio * l.meanSize
	l.flags = fmt.Sprintf("--value-size %s --keys %d --key-distribution %s --link-delay %v --link-bandwidth %.0fB/s "+
		"--duration %s", mix, sizes+oneOf(r, 0, 0, 1, 7), oneOf(r, "uniform", "zipfian", "latest", "sequential"),
		mixedLinkDelay, l.bandwidth, oneOf(r, "2s", "5s", "15s"))
	if l.writeRatio < 1 {
		l.flags += fmt.Sprintf(" --op mixed --read %s --read-ratio %v", oneOf(r, "stale", "linearizable"), 1-l.writeRatio)
	}
	if l.rate = capacity * oneOf(r, 0, 0.3, 0.7, 1.5, 4); l.rate > 0 {
		l.flags += fmt.Sprintf(" --rate %v --arrivals %s", l.rate, oneOf(r, "random", "random", "even"))
	} else {
		l.flags += fmt.Sprint(" --clients ", oneOf(r, 1, 4, 16))
	}
	return l
}

var throughputLine = regexp.MustCompile(`Throughput ([\d.]+) ops/s, .*? \(([\d,.]+) requests? in ([\d.]+) s,`)

// TestLawOfDelivery holds that a load gets what it asks for, and that its figures agree with each other:
//
//   - Its values have their mean size, and the link carries those of its writes.
//   - A rate whose writes exceed the link is never sustained.
//   - Its throughput is the count and the time beside it, and the sum of that of its types.
func TestLawOfDelivery(t *testing.T) {
	// With the last one, an overloaded cluster serves as many operations as are due, but only smaller ones.
	fixed := append(testutil.SeedsFrom(0, 6), 351927141)
	if testing.Short() {
		t.Log("skipped most seeds with -short")
		fixed = fixed[1:2] // the cheapest
	}
	testutil.ForSeeds(t, fixed, 200, func(t *testing.T, seed uint64) {
		l := drawMixedLoad(rand.New(rand.NewPCG(seed, 0)))
		o, run := runSimulation(t, fmt.Sprintf("--seed %d %s", seed, l.flags))
		trial := run.TrialsOf("", results.TrialMeasured)[0]
		if l.rate*l.writeRatio*l.meanSize > l.bandwidth {
			assert.True(t, trial.Overloaded || trial.Inconclusive, "the rate is sustained")
		}
		if !trial.HasThroughput() {
			// With 150 of the largest values, a quarter is three standard deviations even for independent draws.
			assert.Less(t, l.rarestShare*l.bandwidth/l.meanSize*trial.WindowS, 150.0, "the window is long enough")
			assert.NotRegexp(t, throughputLine, o.report())
			return
		}
		l.checkSizes(t, trial)
		l.checkCounts(t, o, trial)
	})
}

func (l mixedLoad) checkSizes(t *testing.T, trial *results.Trial) {
	t.Helper()
	if l.writeRatio == 1 { // a value may have crossed the link a round trip before the window
		assert.LessOrEqual(t, trial.BytesPerS, l.bandwidth*(1+2*mixedLinkDelay.Seconds()/trial.WindowS))
	}
	// With 50 of the largest values, even independent draws keep the mean within a third.
	if done := trial.OpsPerS * trial.WindowS; done*l.rarestShare >= 50 {
		assert.InEpsilon(t, l.meanSize, trial.BytesPerS/trial.OpsPerS, 0.33, "the mean size")
	}
	// A shorter window may miss their share by a quarter before it loses its throughput.
	if trial.FellBehind() || l.rate == 0 {
		assert.LessOrEqual(t, trial.OpsPerS*l.meanSize, 1.25*trial.BytesPerS)
	}
}

func (l mixedLoad) checkCounts(t *testing.T, o outcome, trial *results.Trial) {
	t.Helper()
	match := throughputLine.FindStringSubmatch(o.report())
	require.NotNil(t, match)
	var figures [3]float64
	for i := range figures {
		var err error
		figures[i], err = strconv.ParseFloat(strings.ReplaceAll(match[i+1], ",", ""), 64)
		require.NoError(t, err)
	}
	const roundingError = 0.015 // of three figures with three digits each
	assert.InEpsilon(t, figures[1]/figures[2], figures[0], roundingError)
	assert.InEpsilon(t, trial.WindowS, figures[2], roundingError)

	done := trial.OpsPerS * trial.WindowS
	if l.rate > 0 {
		assert.LessOrEqual(t, done, float64(trial.Operations+trial.Failed()+trial.Backlog)+1e-6, "more than were due")
	}
	if l.rate > 0 && !trial.Overloaded && !trial.Inconclusive {
		assert.InEpsilon(t, trial.Operations, done, 0.1, "a sustained rate is achieved")
	}
	if metrics := o.results[0].Variants[0].Metrics; l.writeRatio < 1 && trial.Outcome == results.OutcomeOK {
		assert.InEpsilon(t, trial.OpsPerS, metrics["put-ops/s"].Center+metrics["get-ops/s"].Center, 1e-6)
	}
}

func TestStaleGetsDoNotWaitForStalledPuts(t *testing.T) {
	testutil.SkipIfShort(t)
	_, run := runSimulation(t, "--op mixed --read stale --rate 200 --keys 10 --link-delay 5ms --storage wal -d 6s "+
		"--seed 1 --events", "stall-disk leader at 1s for 3s")
	trial := run.Trials[0]
	assert.Less(t, trial.Response["get"].MaxNs, int64(ms))
	assert.Less(t, trial.DowntimeByOperation["get"], int64(ms))
	assert.Greater(t, trial.DowntimeByOperation["put"], int64(1000*ms))
}

// A hundred operations are in flight on four keys.
func TestVerifyPassesAHealthyOpenLoop(t *testing.T) {
	testutil.SkipIfShort(t)
	o, run := runSimulation(t, "--link-delay 50ms --rate 1000 --warmup 300ms -d 500ms --keys 4 --verify --seed 1")
	assert.Zero(t, o.code)
	assert.False(t, run.Trials[0].FellBehind())
	assert.Equal(t, 4, run.Trials[0].Histories.Keys)
	assert.Zero(t, run.Trials[0].Histories.Inconclusive)
}

func TestImpossibleRateIsOverloadedWithItsAchievedRate(t *testing.T) {
	o := runCommand(t, distantStore, 1, "--set op=put --keys 10 --rate 100000000 --warmup 1s --duration 1s")
	assert.Regexp(t, `The cluster is overloaded: it serves (19\d|200) of 100M ops/s`, o.report())
	assert.Equal(t, 1, o.code)
}
