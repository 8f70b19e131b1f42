package labsim

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/raftbench"
	"raftlab/internal/testutil"
)

// runSimulation runs raftkv in virtual time. It returns the record of the run besides what it has reported.
func runSimulation(t *testing.T, flags string, more ...string) (o outcome, run *results.Run) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "run")
	line := slices.Concat(strings.Fields("raftbench run --topology simulated --cores 0 "+flags), more)
	var stdout, stderr bytes.Buffer
	o.code = raftbench.Run(t.Context(), append(line, "--out", dir), &stdout, &stderr)
	o.stdout, o.stderr = stdout.String(), stderr.String()
	t.Logf("%s: exit %d\n%s\n%s", strings.Join(line, " "), o.code, o.stderr, o.stdout)

	run, err := rundir.Read(dir)
	require.NoError(t, err)
	text, err := os.ReadFile(filepath.Join(dir, "results.json"))
	require.NoError(t, err)
	o.results = make([]experimentResult, 1)
	require.NoError(t, json.Unmarshal(text, &o.results[0]))
	return o, run
}

// kindsOfRun has the flags of each kind for a rate and a slightly higher one, with the exit code that an
// overload causes. The compared setting does not affect the link.
var kindsOfRun = []struct {
	flags string
	code  int
}{
	{flags: "--rate %[1]v", code: 1},
	{flags: "--rate %[1]v --codec proto,zero-copy --repetitions 1", code: 1},
	{flags: "--rate %[1]v,%[2]v"},
	{flags: "--rate %[1]v --codec proto,zero-copy --repetitions 4 --max-regression 50%%", code: 1},
	{flags: "--rate %[1]v --explain"},
}

// A bottleneck is a cluster and a load that only a lossless link limits.
type bottleneck struct {
	flags string
	// capacity is how many operations per second the link carries. maxCapacity is the same without their headers.
	capacity, maxCapacity float64
	// largeRatio is the share of the slowest kind of operation, which is 1 if all values have the same size.
	largeRatio float64
	isEven     bool
}

func drawBottleneck(r *rand.Rand) bottleneck {
	const overhead = 150 // bytes for the key and the headers of an entry
	arrivals := oneOf(r, "random", "random", "even")
	b := bottleneck{capacity: oneOf[float64](r, 20, 60, 250, 400), largeRatio: 1, isEven: arrivals == "even"}
	size := oneOf(r, 4*kiB, 8*kiB, 16*kiB)
	sizes := fmt.Sprint("--value-size ", size)
	if r.IntN(2) == 0 { // the same mean size, of which small values make up 1 KiB
		b.largeRatio = oneOf(r, 0.01, 0.05, 0.25)
		large := kiB + int(float64(size-kiB)/b.largeRatio)
		sizes = fmt.Sprintf("--value-size 1KiB --large-value-size %d --large-value-ratio %v", large, b.largeRatio)
	}
	bandwidth := b.capacity * float64(size+overhead)
	b.maxCapacity = bandwidth / float64(size)
	b.flags = fmt.Sprintf("--arrivals %s %s --link-bandwidth %.0fB/s --link-delay %v --nodes %d --keys 40 %s",
		arrivals, sizes, bandwidth, oneOf(r, 0, 1*ms, 10*ms, 30*ms), oneOf(r, 2, 3, 3, 5),
		oneOf(r, "", "", "--clients 64", "--storage wal", "--batching none", "--client-delay 10ms"))
	if window := oneOf[time.Duration](r, 0, 0, 2, 2, 3, 7) * time.Second; window > 0 {
		b.flags += fmt.Sprint(" --duration ", window)
	}
	return b
}

// mustTell reports whether a window has enough operations for a verdict: 400 of the slowest kind, or any number
// that are all alike.
func (b bottleneck) mustTell(rate, windowSeconds float64) bool {
	return rate*b.largeRatio*windowSeconds >= 400 || b.isEven && b.largeRatio == 1
}

// TestLawOfOverload holds for every kind of run on a link:
//
//   - At 0.8 times its capacity, a run never says "overloaded".
//   - More than 5% above its capacity, no rate is sustained. A run says "overloaded", or that it cannot tell.
//   - With enough operations, it can tell at 0.8 and at 1.2 times the capacity.
//
// A seed's remainder selects the kind.
func TestLawOfOverload(t *testing.T) {
	fixed := []uint64{2, 5, 25, 46, 3, 14} // cheap ones of each kind
	if testing.Short() {
		t.Log("skipped the slower seeds with -short")
		fixed = fixed[:1]
	}
	testutil.ForSeeds(t, fixed, 20, func(t *testing.T, seed uint64) {
		kind := kindsOfRun[seed%uint64(len(kindsOfRun))]
		b := drawBottleneck(rand.New(rand.NewPCG(seed, 0)))
		for name, rate := range testutil.OnlyIfShort(t, map[string]float64{
			"below":      math.Floor(0.8*b.capacity) - 0.5, // a curve adds 0.5
			"just above": math.Ceil(1.051 * b.maxCapacity),
			"above":      math.Ceil(1.2 * b.capacity),
		}, "above") {
			t.Run(name, func(t *testing.T) {
				o, run := runSimulation(t, fmt.Sprintf("--seed %d %s %s", seed, b.flags, fmt.Sprintf(kind.flags, rate, rate+0.5)))
				isAbove := name != "below"
				if isAbove && run.Experiment.Explanation != nil { // no setting helps, so the arithmetic is the result
					assert.Contains(t, o.report(), "the hardware is overloaded")
					return
				}
				mustTell := name != "just above" && b.mustTell(rate, run.Trials[0].WindowS)
				for _, v := range o.results[0].Variants {
					if v.Variant.Change != nil { // what --explain tries may change the capacity
						continue
					}
					if isAbove {
						assert.True(t, v.Overloaded || v.Inconclusive || v.OutOfClients, "%s is sustained", v.Name)
					}
					if mustTell {
						assert.Equal(t, isAbove, v.Overloaded, v.Name)
						assert.False(t, v.Inconclusive || v.OutOfClients, v.Name)
					}
				}

				if isAbove {
					assert.Regexp(t, "overloaded|too short to tell|out of clients", o.report())
				} else {
					assert.NotContains(t, o.report(), "overloaded")
				}
				if isAbove && mustTell {
					assert.Contains(t, o.report(), "overloaded")
					assert.Equal(t, kind.code, o.code)
					assert.False(t, slices.ContainsFunc(run.Trials, func(t results.Trial) bool { return t.Failed() > 0 }))
				}
			})
		}
	})
}

// A window of 5 s has 15 large values at the capacity of this link, which is 296 ops/s.
func TestCurveWithFewLargeValues(t *testing.T) {
	testutil.SkipIfShort(t)
	const load = "--keys 20 --link-delay 2ms --link-bandwidth 200kB/s --value-size 16 --large-value-size 60KiB " +
		"--large-value-ratio 0.01 --rate 100,200,300,400,500 --seed "
	highest := regexp.MustCompile(`The highest sustained rate was (\d+) ops/s`)
	inconclusive := 0
	for _, seed := range testutil.SoakSize(t, []string{"1"}, []string{"1", "2", "3", "4", "5"}) {
		o, _ := runSimulation(t, load+seed)
		match := highest.FindStringSubmatch(o.report())
		require.NotNil(t, match)
		assert.Contains(t, []string{"100", "200", "300"}, match[1])
		for _, v := range o.results[0].Variants {
			if v.Inconclusive {
				inconclusive++
				assert.Regexp(t, ` inconclusive .*too short to tell whether [^;]*`+v.Name, o.report())
			}
		}
	}
	t.Logf("%d points were inconclusive", inconclusive)
}

// The latency of an overloaded variant is compared with nothing.
func TestOverloadedVariantIsExcluded(t *testing.T) {
	testutil.SkipIfShort(t)
	truth := groundTruth{Throughput: 100, Deterministic: true, Effects: map[string]float64{"cache=large": 1}}
	const load = "--rate 130 --arrivals even --duration 2s --repetitions 4 "
	for flags, want := range map[string]struct {
		report string
		code   int
	}{
		"--vary cache=off,large": {
			report: `Use cache=large: no other variant handles this load\. ! cache=off is overloaded: it serves 100 of ` +
				`130 ops/s .* off at least \S+ ms .* overloaded `,
		},
		"--vary cache=off,large --metric ops/s":      {report: `Use cache=large\. Its throughput .* is overloaded`},
		"--vary build=old,new":                       {report: `No variant handles this load`, code: 1},
		"--vary cache=large,off --max-regression 5%": {report: `REGRESSION: cache=off is overloaded`, code: 3},
		"--vary cache=off,large --max-regression 5%": {report: `NOT COMPARED: baseline is overloaded`, code: 1},
	} {
		o := runCommand(t, truth, 1, load+flags)
		assert.Regexp(t, want.report, o.report())
		assert.Equal(t, want.code, o.code, flags)
	}
}

func TestRecoveryIsNoOverload(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, events := range []string{"partition leader at 1s for 2s", "stall-disk leader at 3500ms for 1s"} {
		o, run := runSimulation(t, "--seed 1 --link-delay 1ms --storage wal --rate 50 -d 5s --events", events)
		assert.False(t, run.Trials[0].Overloaded, events)
		assert.Zero(t, o.code, events)
	}
}

// A simulated comparison of uneven clusters ends on its counts, unless a follower is falling behind.
func TestUnevenClustersCountTheirWindows(t *testing.T) {
	testutil.SkipIfShort(t)
	// Both loads write about 1.08 MB/s, for which the link is 12% too slow. In the longest window, the lag then grows
	// by nearly twice the half second that a verdict needs.
	const cluster = "--seed 1 --repetitions 1 --value-size 1KiB --keys 40 --link-delay 2ms --link-delay@3 30ms " +
		"--link-bandwidth@3 950kB/s --value-compressibility 0.6 --compression zstd,none "
	for _, load := range []string{"--rate 1000", "--clients 4"} {
		o, run := runSimulation(t, cluster+load)
		assert.Contains(t, o.report(), "compression=none has a follower that falls behind")
		healthy := run.TrialsOf(run.Variants[0].ID, results.TrialMeasured)[0]
		assert.Equal(t, results.OutcomeOK, healthy.Outcome)
		assert.Less(t, healthy.WindowS, 5.0)
		assert.Greater(t, healthy.Operations, uint64(3800))
	}
}

// Only the operations of the warm-up are served before their clients give up.
func TestLoadThatOnlyTimesOut(t *testing.T) {
	testutil.SkipIfShort(t)
	o, _ := runSimulation(t, "--seed 1 --link-delay 2ms --link-bandwidth 100KB/s --value-size 1KiB --keys 10 "+
		"--rate 200 --warmup 1s -d 200ms --attempt-timeout 300ms")
	assert.Contains(t, o.stderr, "no operation was acknowledged after the warm-up (DeadlineExceeded")
}

// If the user's clients cannot send the rate, nothing is known about the cluster.
func TestLackOfClientsIsNoOverloadOfTheCluster(t *testing.T) {
	testutil.SkipIfShort(t)
	for flags, tt := range map[string]struct {
		report string
		code   int
	}{
		"--link-delay 5ms -c 8 --rate 1000 -d 2s": {
			report: `The load is out of clients: clients=8 can send only 7\d\d of 1k ops/s\..* try --clients 32`, code: 1,
		},
		// One client completes too few operations to show a trend.
		"--link-delay 500ms -c 1 --rate 5 -d 2s": {report: `The load is out of clients: clients=1 `, code: 1},
		"--link-delay 50ms -c 8 --rate 20,100 -d 2s": {
			report: `The load is out of clients at 100 ops/s\. The highest sustained rate was 20 ops/s`,
		},
		"--link-delay 50ms -c 2 --rate 40 -d 1s --repetitions 4 --explain": {report: `=> The load is out of clients`},
		"--link-delay 50ms -c 8,64 --rate 100 -d 2s --repetitions 1":       {report: `clients=8 is out of clients`},
	} {
		o, _ := runSimulation(t, "--seed 1 --keys 1 "+flags)
		assert.Regexp(t, tt.report, o.report())
		assert.NotContains(t, o.stdout+o.stderr, "overloaded", flags)
		assert.Equal(t, tt.code, o.code, flags)
	}
}

// The link is full, but too few operations complete to show a trend.
func TestUnsentOperationsAreNeverSustained(t *testing.T) {
	testutil.SkipIfShort(t)
	o, run := runSimulation(t, "--seed 1 --keys 1 --link-delay 1ms --link-bandwidth 64kB/s --value-size 64KiB "+
		"-c 1 --rate 5 --arrivals even -d 1s --warmup 0")
	require.NotZero(t, run.Trials[0].Backlog)
	assert.Regexp(t, "too short to tell whether rate=5 can be sustained.* unsent operations", o.report())
	assert.Contains(t, o.report(), "at least")
	assert.NotRegexp(t, "failed|overloaded", o.report())
	assert.Equal(t, 1, o.code)
}

// The link carries one operation per second, so the window ends before five have shown a trend.
func TestDeepOverloadNeedsNoTrend(t *testing.T) {
	testutil.SkipIfShort(t)
	o, run := runSimulation(t, "--seed 1 --keys 1 --link-delay 1ms --link-bandwidth 64kB/s --value-size 64KiB "+
		"-c 1 --rate 20 --arrivals even -d 1s --warmup 0")
	require.Less(t, run.Trials[0].Operations, uint64(5))
	assert.Contains(t, o.report(), "The cluster is overloaded")
	assert.Equal(t, 1, o.code)
}

func TestInconclusiveVariantIsNamed(t *testing.T) {
	testutil.SkipIfShort(t)
	o, _ := runSimulation(t, "--seed 1 --keys 1 --link-delay 1ms --link-bandwidth 64kB/s,64MB/s --value-size 64KiB "+
		"-c 1 --rate 5 --arrivals even -d 1s --warmup 0 --repetitions 1")
	assert.Contains(t, o.report(), "! link-bandwidth=64KB/s: the window is too short to tell whether rate=5")
}

func TestOverloadAfterAnEventExitsWith1(t *testing.T) {
	testutil.SkipIfShort(t)
	o, _ := runSimulation(t, "--seed 1 --keys 10 --link-delay 1ms --link-bandwidth 100kB/s --link-bandwidth@2 1MB/s "+
		"--value-size 1KiB --rate 200 -d 4s --metric downtime --events", "kill 2 at 1s")
	assert.Contains(t, o.report(), "The cluster is overloaded")
	assert.Equal(t, 1, o.code)
}
