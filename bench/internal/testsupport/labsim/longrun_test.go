package labsim

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/raftbench"
	"raftlab/internal/shaper"
	"raftlab/internal/testutil"
)

// simulate returns the trial of a single load whose computing is free, and the output.
func simulate(t *testing.T, flags string) (*results.Trial, string) {
	t.Helper()
	run, output := simulateRun(t, flags)
	require.Len(t, run.Trials, 1, output)
	return &run.Trials[0], output
}

// simulateRun is like simulate for any run. The arguments in more may contain spaces.
func simulateRun(t *testing.T, flags string, more ...string) (*results.Run, string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "run")
	args := append(strings.Fields("raftbench run --topology simulated --cores 0 "+flags), more...)
	var output bytes.Buffer
	code := raftbench.Run(t.Context(), append(args, "--out", dir), &output, &output)
	run, err := rundir.Read(dir)
	require.NoError(t, err, "exit %d\n%s", code, &output)
	return run, strings.Join(strings.Fields(output.String()), " ")
}

// asComparison turns the flags of a load into those of a comparison, whose trials are shorter. It applies
// to any load, and no operation reaches this timeout.
const asComparison = " --attempt-timeout 0,1h --repetitions 1"

// checkLongRun checks the law that the default trials of a load agree with one ten times as long, in the metrics
// with the given keys. kind is "" for a plain load, or asComparison. It returns the reason if the law does not
// apply to the load.
//
// The law concerns bias, and the seed does not determine the losses. So while the means disagree, it adds seeds,
// which only a bias outlasts.
func checkLongRun(t *testing.T, flags, kind string, metrics ...string) (excuse string) {
	t.Helper()
	const (
		tolerance     = 0.15
		seedsPerRound = 3
		maxRounds     = 5
	)
	tenTimes := func(seconds float64) time.Duration {
		return min(time.Duration(10*seconds*float64(time.Second)), time.Hour).Round(time.Millisecond)
	}
	var short, long []*results.Trial
	var disagreements []string
	for round := range maxRounds {
		for i := range seedsPerRound {
			run, _ := simulateRun(t, fmt.Sprint(flags, kind, " --seed ", 1+round*seedsPerRound+i))
			for _, trial := range run.TrialsOf("", results.TrialMeasured) {
				if trial.Outcome != results.OutcomeOK || trial.Warnings.Has(warning.BudgetSpent) {
					return fmt.Sprint(trial.Problem, trial.Warnings.Strings())
				}
				short = append(short, trial)
			}
		}
		last := short[len(short)-1]
		trial, _ := simulate(t, fmt.Sprint(flags, " --seed ", 100+round,
			" --warmup ", tenTimes(last.LoadS-last.WindowS), " --duration ", tenTimes(last.WindowS)))
		long = append(long, trial)

		disagreements = nil
		for _, metric := range metrics {
			ratio := meanOf(metric, short) / meanOf(metric, long)
			finding := fmt.Sprintf("%.3f times the %s of the long run, which is %.4g", ratio, metric, meanOf(metric, long))
			t.Logf("%s: %s", flags+kind, finding)
			if agrees := math.Abs(ratio-1) <= tolerance; !agrees {
				disagreements = append(disagreements, finding)
			}
		}
		if len(disagreements) == 0 {
			return ""
		}
	}
	t.Errorf("a default trial of %s has %s", flags+kind, strings.Join(disagreements, ", and "))
	return ""
}

func meanOf(metric string, trials []*results.Trial) float64 {
	total := 0.0
	for _, trial := range trials {
		value, _ := results.MetricByKey(metric).Value(trial)
		total += value
	}
	return total / float64(len(trials))
}

// These loads are much faster for their planned length than in the long run.
const (
	lossyLoad    = "--nodes 2 -c 8 --keys 8 --value-size 64KiB --link-delay 100ms --link-loss 0.002"
	snapshotLoad = "--nodes 1 -c 2 --keys 32 --value-size 256KiB --storage wal --disk-bandwidth 1MB/s " +
		"--snapshot-threshold-size 8MiB"
	rareLossLoad = "-c 256 --value-size 4KiB --calls batched --link-delay 20ms --link-loss 0.0001"
)

// 40 losses take 20,000 segments, with a standard deviation of 16%. The planned window would have 1,400.
func TestWindowCountsLosses(t *testing.T) {
	testutil.SkipIfShort(t)
	trial, _ := simulate(t, lossyLoad)
	assert.Greater(t, trial.BytesPerS*trial.WindowS/shaper.SegmentSize, 7000.0)
	assert.Empty(t, trial.Warnings)
}

// The disk writes each byte twice, once to the WAL and once in a snapshot.
func TestWindowCountsSnapshots(t *testing.T) {
	testutil.SkipIfShort(t)
	trial, _ := simulate(t, snapshotLoad)
	assert.GreaterOrEqual(t, trial.Counters["snapshots_saved"], uint64(3))
	assert.InEpsilon(t, 0.5e6, trial.BytesPerS, 0.15)
	assert.Empty(t, trial.Warnings)
}

// Each put takes one fsync, so the planned window would have 40 of them.
func TestWindowCountsFsyncsThatVary(t *testing.T) {
	testutil.SkipIfShort(t)
	const load = "--nodes 1 -c 1 --keys 1 --storage wal --disk-delay 100ms --seed 1 --disk-delay-p99 "
	trial, _ := simulate(t, load+"300ms")
	assert.InDelta(t, 1100, trial.Counters["wal_fsyncs"], 150)
	assert.InEpsilon(t, 300*time.Millisecond, trial.Service[results.AllOperations].P99Ns, 0.2)
	assert.Empty(t, trial.Warnings)

	trial, _ = simulate(t, load+"200ms") // the default, whose p99 is known sooner
	assert.InDelta(t, 450, trial.Counters["wal_fsyncs"], 60)
	assert.InEpsilon(t, 200*time.Millisecond, trial.Service[results.AllOperations].P99Ns, 0.2)

	for _, flags := range []string{"100ms", "300ms -d 1s", "300ms --sync never --rate 10", "300ms --op get --rate 10"} {
		trial, _ := simulate(t, load+flags)
		assert.LessOrEqual(t, trial.WindowS, 11.0, flags)
		assert.False(t, trial.Warnings.Has(warning.BudgetSpent), flags)
	}
}

// A thousand fsyncs would have about a dozen stalls, and a mean with a standard error of 22%.
func TestWindowCountsMoreFsyncsIfTheyStall(t *testing.T) {
	testutil.SkipIfShort(t)
	trial, _ := simulate(t, "--nodes 1 -c 1 --keys 1 --storage wal --disk-delay 10ms --disk-delay-p99 500ms --seed 1")
	assert.Greater(t, trial.Counters["wal_fsyncs"], uint64(4000))
	assert.InEpsilon(t, 100, trial.OpsPerS, 0.3) // three standard errors
}

func TestLongRunOfRareEvents(t *testing.T) {
	testutil.SkipUnlessSoak(t)
	for _, flags := range []string{lossyLoad, snapshotLoad, rareLossLoad} {
		assert.Empty(t, checkLongRun(t, flags, "", results.MetricThroughput))
		assert.Empty(t, checkLongRun(t, flags, asComparison, results.MetricThroughput))
	}
}

func TestLongRunOfRandomLoads(t *testing.T) {
	testutil.SkipIfShort(t)
	kinds := map[string]string{"plain": "", "comparison": asComparison}
	testutil.ForSeeds(t, []uint64{54}, 30, func(t *testing.T, seed uint64) {
		for name, kind := range kinds {
			t.Run(name, func(t *testing.T) {
				flags := strings.Join(newSteadyScenario(seed).flags, " ")
				if excuse := checkLongRun(t, flags, kind, results.MetricThroughput); excuse != "" {
					t.Skipf("%s: the report claims no lasting throughput: %s", flags, excuse)
				}
			})
		}
	})
}

// fastLoad has enough operations for a p99.9 well before its planned length.
const fastLoad = "-c 32 --calls batched --storage wal --link-delay 200us --think-time 1ms"

func TestComparisonCountsFewerOperations(t *testing.T) {
	testutil.SkipIfShort(t)
	run, output := simulateRun(t, fastLoad+asComparison)
	require.Len(t, run.Trials, 2, output)
	for _, trial := range run.Trials {
		assert.InDelta(t, 4400, trial.Operations, 500)
	}
}

func TestLongRunOfAFastComparison(t *testing.T) {
	testutil.SkipUnlessSoak(t)
	assert.Empty(t, checkLongRun(t, fastLoad, asComparison, results.MetricThroughput, results.MetricP99))
}

// newSteadyScenario returns a single load without events, whose lengths are the defaults.
func newSteadyScenario(seed uint64) *scenario {
	r := rand.New(rand.NewPCG(seed, 1))
	for {
		s := &scenario{}
		s.drawHardware(r)
		s.drawLoad(r)
		s.drawTCP(r)
		if s.isCheap() {
			return s
		}
	}
}

func TestHarmlessLossesAreNotAwaited(t *testing.T) {
	testutil.SkipIfShort(t)
	trial, _ := simulate(t, "--link-delay 1ms --link-loss 0.0001 --rate 30 -d 2s")
	assert.Less(t, trial.LoadS, 30.0) // a loss is unlikely, and stops mattering after a few seconds
	assert.Empty(t, trial.Warnings)
}

func TestSpentBudgetIsReported(t *testing.T) {
	testutil.SkipIfShort(t)
	trial, output := simulate(t, "--nodes 1 --rate 1 --keys 2 --op mixed --read-ratio 0.99")
	assert.Contains(t, output, "the window used up its budget before it had counted 12 operations of the rarest kind")
	assert.InDelta(t, 1200, trial.Warnings[0].Estimate.Center, 1, "the seconds that it would need")
}
