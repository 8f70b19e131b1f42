package labsim

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
)

// step returns a Wear whose factor changes once, after the given number of operations.
func step(operations int, before, after float64) func(int) float64 {
	return func(n int) float64 {
		if n <= operations {
			return before
		}
		return after
	}
}

// At 100 ops/s, these stores change within 25 s of load, and later than any pilot looks.
var (
	debt      = step(4000, 0.5, 2)   // twice as fast for 20 s, and then half as fast
	lateBloom = step(1200, 1.5, 0.7) // a third slower for 18 s, and then 43% faster
	breakdown = step(3000, 0.7, 0)   // 43% faster for 21 s, and then every operation fails
	// decay is 67% faster for 12 s, and then gets slower and slower.
	decay = func(n int) float64 { return 0.6 + max(0, float64(n-2000))/1000 }
)

// bothBuilds is a condition that the default settings of either build meet.
const bothBuilds = "cache=off"

const oneBuild = "quick --set op=put --set clients=4 --set build=new"

// TestDeferredWork checks the advice for stores whose short trials mislead. The old build does 100 ops/s.
func TestDeferredWork(t *testing.T) {
	const gate = twoBuilds + " --max-regression 5%"
	for _, c := range someInShortMode([]struct {
		name    string
		truth   groundTruth
		args    string
		code    int
		outcome analysis.SustainedOutcome // empty for no check
		report  string                    // a regular expression
	}{
		{
			name:   "a backlog",
			truth:  groundTruth{Backlog: 100},
			args:   twoBuilds,
			report: `=> Keep build=old: build=new lowers throughput \(-(19|20)%.* measured without interleaving`,
		},
		{
			name:   "a backlog that takes seconds to fill",
			truth:  groundTruth{Backlog: 1000},
			args:   twoBuilds,
			report: `=> Keep build=old: build=new lowers throughput \(-20%`,
		},
		{
			name:   "a backlog in the only variant",
			truth:  groundTruth{Backlog: 100},
			args:   oneBuild,
			report: `=> Peak throughput: 8\d(\.\d)? put ops/s.* measured without interleaving`,
		},
		{
			name:    "a backlog in a gate",
			truth:   groundTruth{Backlog: 100},
			args:    gate,
			code:    3,
			outcome: analysis.Held,
			report:  `=> REGRESSION: .*build=new lowers throughput \(-(19|20)%.* held for 50 s`,
		},
		{
			name:   "a backlog without a pilot, but without slices",
			truth:  groundTruth{Backlog: 100},
			args:   twoBuilds + " --warmup 1s --slices off",
			report: `=> Keep build=old: build=new lowers throughput \(-20%`,
		},
		{
			name:   "a backlog without slices",
			truth:  groundTruth{Backlog: 120},
			args:   twoBuilds + " --slices off",
			report: `=> Keep build=old: build=new lowers throughput \(-20%`,
		},
		{
			name:   "debt without a check",
			truth:  groundTruth{Wear: debt},
			args:   twoBuilds,
			report: `=> Use build=new: .*[ (]1\.\d s with warm-up`,
		},
		{
			name:    "debt",
			truth:   groundTruth{Wear: debt},
			args:    twoBuilds + " --sustain 50s",
			outcome: analysis.Contradicted,
			report:  `=> The sustained check contr.* build=new had 50(\.\d)? ops/s against 100 ops/s with build=old \(-50%`,
		},
		{
			name:    "debt in the only variant",
			truth:   groundTruth{Wear: debt},
			args:    oneBuild + " --sustain 50s",
			outcome: analysis.Contradicted,
			report:  `=> The sustained check contradicted .* had 50(\.\d)? ops/s, against 200 ops/s .* 20 s 200 25 s 5\d`,
		},
		{
			name:    "debt in a gate",
			truth:   groundTruth{Wear: debt},
			args:    gate,
			code:    3,
			outcome: analysis.Contradicted,
			report:  `=> REGRESSION: The sustained check contradicted .*\(-50%`,
		},
		{
			name:    "decay in a gate",
			truth:   groundTruth{Wear: decay},
			args:    gate,
			code:    3,
			outcome: analysis.Contradicted,
		},
		{
			name:    "a breakdown in a gate",
			truth:   groundTruth{Wear: breakdown},
			args:    gate,
			code:    3,
			outcome: analysis.Contradicted,
			report:  `=> REGRESSION: The sustained check contradicted the short trials: .*it failed`,
		},
		{
			name:    "a leak in a gate",
			truth:   groundTruth{Quota: 2000},
			args:    gate,
			code:    4,
			outcome: analysis.Contradicted,
			report:  `=> INCONCLUSIVE: .* only with build=new, the store had nearly reached its quota .* --sustain 1\ds`,
		},
		{
			name:    "a gain with a leak",
			truth:   groundTruth{Quota: 4000, Wear: step(0, 0.5, 0.5)},
			args:    twoBuilds + " --sustain 50s",
			outcome: analysis.Contradicted,
		},
		{
			name:    "a quota that the faster of two builds reaches sooner",
			truth:   groundTruth{Quota: 3000, Defers: bothBuilds, Effects: map[string]float64{"build=new": 0.5}},
			args:    gate,
			outcome: analysis.Held,
			report:  `=> PASSED: .* shortened from 50s to 1\ds`,
		},
		{
			name:    "a late bloomer in a gate",
			truth:   groundTruth{Wear: lateBloom},
			args:    gate,
			code:    4,
			outcome: analysis.Contradicted,
			report:  `=> INCONCLUSIVE: The sustained check contradicted .*\(\+43%`,
		},
		{
			name:    "a late bloomer",
			truth:   groundTruth{Wear: lateBloom},
			args:    twoBuilds + " --sustain 50s",
			outcome: analysis.Contradicted,
		},
		{
			name:    "a gain that lasts",
			truth:   groundTruth{Wear: step(0, 0.5, 0.5)},
			args:    twoBuilds + " --sustain 50s",
			outcome: analysis.Held,
			report:  `=> Use build=new: .* Sustained check: held for 50 s`,
		},
		{
			name:    "a gain that shrinks",
			truth:   groundTruth{Wear: step(4000, 0.5, 0.8)},
			args:    twoBuilds + " --sustain 50s",
			outcome: analysis.Held,
			report:  `=> Use build=new: .* Under sustained load, expect \+25% instead of \+100%`,
		},
		{
			name:   "a backlog and a fixed warm-up",
			truth:  groundTruth{Backlog: 100},
			args:   twoBuilds + " --warmup 10s",
			report: `=> Keep build=old: build=new lowers throughput \(-20%.* measured without interleaving`,
		},
		{
			name:    "a gain within the noise",
			truth:   groundTruth{Wear: step(0, 0.98, 0.98)},
			args:    twoBuilds + " --sustain 50s",
			outcome: analysis.TooSmallToCheck,
			report:  `=> Use build=new: .* Sustained check: too small to check`,
		},
	}) {
		t.Run(c.name, func(t *testing.T) {
			c.truth.Throughput = 100
			c.truth.Deterministic = true
			if c.truth.Defers == "" {
				c.truth.Defers = "build=new"
			}
			o := runCommand(t, c.truth, 1, c.args)
			t.Logf("exit %d after %v\n%s\n%s", o.code, o.elapsed, o.stderr, o.stdout)
			assert.Equal(t, c.code, o.code)
			assert.Regexp(t, c.report, o.report())

			summary := o.results[0].Summary
			if c.outcome == "" {
				assert.Empty(t, summary.Sustained)
				return
			}
			require.Len(t, summary.Sustained, 1)
			assert.Equal(t, c.outcome, summary.Sustained[0].Outcome)
			if c.outcome == analysis.Contradicted {
				assert.NotEqual(t, analysis.UseBest, summary.Results[0].Kind)
			}
		})
	}
}

// The checks start no further cluster where they find nothing, and add less than two minutes where they
// run by default.
func TestTimeOfTheChecks(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates four gates and searches")
	}
	truth := groundTruth{Throughput: 100, Deterministic: true, Spread: 0.02}
	o := runCommand(t, truth, 1, twoBuilds)
	assert.Len(t, current.stores, 2+4*3, "a pilot for each build, and the trials of both and of the control")
	assert.NotContains(t, o.report(), "without interleaving")

	for _, flags := range []string{" --max-regression 20%"} {
		args := twoBuilds + flags
		added := runCommand(t, truth, 1, args).elapsed - runCommand(t, truth, 1, args+" --sustain 0").elapsed
		assert.InDelta(t, 110, added.Seconds(), 10, args)
	}
}

func TestInterruptedLongRunHasAReport(t *testing.T) {
	t.Chdir(t.TempDir())
	const line = "raftbench run --out run --no-profiles --set target=sim --warmup 100ms --sustain 1h " + oneBuild
	o := runIn(t, groundTruth{Throughput: 100, Deterministic: true}, 2*time.Minute, line)
	assert.Equal(t, 130, o.code)
	assert.Regexp(t, `INCOMPLETE: The sustained check did not finish.* over time .* 1m\d+s 100 `, o.report())
	page, err := os.ReadFile("run/report.html")
	require.NoError(t, err)
	assert.Contains(t, string(page), "Throughput under sustained load")
}

func TestInterruptedCheckPassesNoGate(t *testing.T) {
	t.Chdir(t.TempDir())
	const line = "raftbench run --out run --set target=sim --warmup 100ms --max-regression 20% --sustain 1h " + twoBuilds
	o := runIn(t, groundTruth{Throughput: 100, Deterministic: true}, 2*time.Minute, line)
	assert.Equal(t, 130, o.code)
	assert.Regexp(t, `=> INCONCLUSIVE: .* has no result: it did not finish.* Repeat the full run`, o.report())
}

// The suggested command has the flag that a conclusion or a warning asks for.
func TestSuggestedCommandHasTheRemedy(t *testing.T) {
	o := runCommand(t, groundTruth{Throughput: 100}, 1, "quick --set op=put --set clients=64 --set rate=95")
	assert.Regexp(t, `Use a longer --duration.* Run longer trials .* --duration 1m40s`, o.report())

	slowing := func(age time.Duration) float64 { return 1 + age.Seconds()/5 }
	truth := groundTruth{Throughput: 100, Deterministic: true, Cold: "build=new", ColdSlowdown: slowing}
	o = runCommand(t, truth, 1, twoBuilds)
	assert.Regexp(t, `=> Inconclusive: build=new was still slowing down .* Run longer trials .* --warmup \d`, o.report())
}
