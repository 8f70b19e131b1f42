package labsim

import (
	"bytes"
	"context"
	"math"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/raftbench"
	"raftlab/internal/timer"
)

// tunedSettings are those of target=tuned, whose old build gives a guarantee that the new one lacks.
type tunedSettings struct {
	Build  string `setting:"build" values:"old,new" try:"new" guarantee:"true" usage:"the program"`
	Cache  string `setting:"cache" values:"off,small,large" try:"large" source:"--cache" usage:"memory for values"`
	Shards int    `setting:"shards" min:"1" max:"64" try:"4" source:"SHARDS" usage:"parts of the store"`
}

func init() { register("tuned", &tunedSettings{"old", "off", 1}) }

// runIn runs a command line in the current directory, and interrupts it after the timeout.
func runIn(t *testing.T, truth groundTruth, timeout time.Duration, line string) (o outcome) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		current = &simulation{groundTruth: truth, random: rand.New(rand.NewPCG(1, 0)), begin: begin}
		ctx, cancel := context.WithCancel(timer.WithFakeTime(t.Context()))
		defer cancel()
		defer time.AfterFunc(timeout, cancel).Stop()
		var stdout, stderr bytes.Buffer
		o.code = raftbench.Run(ctx, strings.Fields(line), &stdout, &stderr, systems...)
		o.stdout = stdout.String()
		o.stderr = stderr.String()
		o.elapsed = time.Since(begin)
		assert.Zero(t, current.running, "stores were left running")
	})
	t.Logf("%s: exit %d after %v\n%s\n%s", line, o.code, o.elapsed, o.stderr, o.stdout)
	return o
}

const (
	tuneBudget  = 30 * time.Second
	tuneCommand = "raftbench tune --out run --seed 1 --budget 30s --sustain 0 --warmup 100ms " +
		"--set target=tuned --set clients=4 "
)

// together is a pair of settings that each cost 9%, and together gain 67%.
var together = map[string]float64{
	"cache=large":          math.Log(0.91),
	"shards=4":             math.Log(0.91),
	"cache=large shards=4": math.Log(1.67 / 0.91 / 0.91),
}

func TestTune(t *testing.T) {
	bothHelp := map[string]float64{"cache=large": math.Log(1.5), "shards=4": math.Log(1.25)}
	for _, c := range someInShortMode([]struct {
		name   string
		truth  groundTruth
		args   string
		code   int
		report string // a regular expression that the report must match
	}{
		{
			name:  "a pair that helps only together",
			truth: groundTruth{Effects: together},
			report: `=> Use cache=large shards=4: \+6\d% throughput \(95% CI \[.*` +
				`Flags of tuned.*: --cache=large Environment of tuned.*: SHARDS=4 .* ops/s `,
		},
		{
			name:   "a change that does not matter",
			truth:  groundTruth{Effects: map[string]float64{"shards=4": math.Log(1.25)}},
			report: `=> Use shards=4: \+2\d% throughput`,
		},
		{
			name:  "a guarantee",
			truth: groundTruth{Effects: map[string]float64{"build=new": 1}},
			report: `=> Nothing better was found; a gain above \d% is unlikely among the 4 configurations ` +
				`that the search measured\. [^O].* a guarantee: build`,
		},
		{
			name:   "a pair that is never tried",
			truth:  groundTruth{Effects: map[string]float64{"cache=large": -1, "shards=4": -1, "cache=large shards=4": 2.5}},
			report: `is unlikely among the 3 configurations that the search measured\. Other combinations`,
		},
		{
			name:   "a lost write",
			truth:  groundTruth{Effects: bothHelp, LosesWrites: "cache=large"},
			report: `=> Use shards=4: .* stopped changing cache\. .* ! cache=large is excluded: consistency violation: `,
		},
		{
			name:   "a value that does not start",
			truth:  groundTruth{Effects: bothHelp, FailsToStart: "shards=4"},
			report: `=> Use cache=large: .* ! shards=4 is excluded: .*it broke`,
		},
		{
			name:   "a setting to keep",
			truth:  groundTruth{Effects: bothHelp},
			args:   "--keep cache",
			report: `=> Use shards=4: \+2\d% throughput`,
		},
		{
			name:   "other candidates and a poor start",
			truth:  groundTruth{Effects: map[string]float64{"cache=small": -0.3, "cache=large": -0.3, "shards=8": 0.2}},
			args:   "--set cache=small --vary shards=8",
			report: `=> Use shards=8 cache=off: \+6\d% throughput`,
		},
		{
			name:   "latency at a rate",
			truth:  groundTruth{PutDelay: map[string]time.Duration{"cache=off": 40 * time.Millisecond}},
			args:   "--metric p99 --set rate=30 --duration 600ms --keep shards",
			report: `=> Use cache=large: -\d\d% p99 latency \(95% CI \[-\d\d%, -\d\d%\]\).* p99 rests on \d+ requests`,
		},
		{
			name:   "an SLO that the start misses",
			truth:  groundTruth{Effects: bothHelp},
			args:   "--slo p99<25ms --duration 400ms",
			report: `=> Use cache=large shards=4: it meets the SLO p99<25ms, which the starting .* with \+8\d% throughput`,
		},
		{
			// The gets of the mix become much faster, and its few puts slower.
			name: "an SLO that the fastest configuration misses",
			truth: groundTruth{
				Effects:  map[string]float64{"cache=large": math.Log(2), "shards=4": math.Log(1.25)},
				PutDelay: map[string]time.Duration{"cache=large": 70 * time.Millisecond},
			},
			args:   "--slo p99<60ms --duration 500ms --set op=mixed --set read-ratio=0.9 --set keys=10",
			report: `=> Use shards=4: \+2\d% throughput .* within the SLO p99<60ms`,
		},
		{
			name:   "an SLO that nothing meets",
			truth:  groundTruth{Effects: bothHelp},
			args:   "--slo p99<1ms --duration 400ms",
			code:   3,
			report: `=> No configuration was confirmed to meet the SLO p99<1ms with clients=4`,
		},
	}) {
		t.Run(c.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			c.truth.Throughput = 100
			c.truth.Deterministic = true
			c.truth.Spread = 0.005
			o := runIn(t, c.truth, time.Hour, tuneCommand+c.args)
			assert.Equal(t, c.code, o.code)
			assert.Regexp(t, c.report, o.report())
			assert.Less(t, o.elapsed, tuneBudget*5/4)
		})
	}
}

// The recorded run shows the same result in every format, and the command that it prints agrees.
func TestTuneRecord(t *testing.T) {
	t.Chdir(t.TempDir())
	truth := groundTruth{Throughput: 100, Deterministic: true, Effects: together}
	tuned := runIn(t, truth, time.Hour, tuneCommand)
	assert.Contains(t, tuned.stderr, "confirming the result on ")
	assert.Equal(t, tuned.stdout, runIn(t, truth, time.Hour, "raftbench report run").stdout)
	assert.Contains(t, runIn(t, truth, time.Hour, "raftbench report run --format json").stdout, `"option": "SHARDS=4"`)
	page, err := os.ReadFile("run/report.html")
	require.NoError(t, err)
	assert.Contains(t, string(page), "<code>--cache=large</code>")

	const check = "raftbench run run/check.yaml"
	assert.Contains(t, tuned.stdout, check+"\n")
	checked := runIn(t, truth, time.Hour, check+" --no-profiles --warmup 100ms --repetitions 4")
	assert.Regexp(t, `=> Use cache=large shards=4: .*\+6\d%`, checked.report())
}

func TestTuneInterrupted(t *testing.T) {
	truth := groundTruth{Throughput: 100, Deterministic: true, Effects: map[string]float64{"cache=large": 0.5}}
	for after, report := range map[time.Duration]string{
		time.Second:    "=> UNCONFIRMED: .* nothing is known yet",
		tuneBudget / 3: "=> UNCONFIRMED: .* The best configuration so far is cache=large",
	} {
		t.Chdir(t.TempDir())
		o := runIn(t, truth, after, tuneCommand)
		assert.Equal(t, 130, o.code)
		assert.Regexp(t, report, o.report())
		assert.NotContains(t, o.stdout, "Flags of")
		assert.FileExists(t, "run/report.html")
		run, err := results.ReadRun("run")
		require.NoError(t, err)
		assert.Equal(t, results.TuningUnconfirmed, run.Tuning.Verdict)
	}
}

// The error tells the user to repeat the command with a larger budget, which needs an empty directory.
func TestTuneShortBudgetLeavesNoRun(t *testing.T) {
	t.Chdir(t.TempDir())
	o := runIn(t, groundTruth{Throughput: 100}, time.Hour, tuneCommand+"--budget 1s")
	require.Equal(t, 2, o.code)
	entries, err := os.ReadDir("run")
	require.NoError(t, err)
	assert.Empty(t, entries)
}

func TestTuneErrors(t *testing.T) {
	for _, c := range []struct {
		truth   groundTruth
		args    string
		code    int
		message string
	}{
		{truth: groundTruth{ErrorRate: 0.1}, code: 1, message: "the starting configuration failed: .*operations failed"},
		{args: "--budget 1s", code: 2, message: "budget=1s is too short"},
		{args: "--endpoints 127.0.0.1:1", code: 2, message: "cannot use --endpoints"},
		{args: "--vary build=new", code: 2, message: "--vary build: build affects a guarantee"},
		{args: "--vary keys=1,2", code: 2, message: "--vary keys: tune changes only the settings of the servers"},
		{args: "--vary shards=1", code: 2, message: "1 is the starting value"},
		{args: "--vary shards=100", code: 2, message: "--vary shards: .*64"},
		{args: "--vary shards=2 --keep shards", code: 2, message: "conflicts with --keep shards"},
		{args: "--keep shard", code: 2, message: `unknown setting "shard" \(did you mean shards\?\)`},
		{args: "--keep cache,shards", code: 2, message: "no setting left to tune"},
		{args: "--metric p99", code: 2, message: "--metric p99 requires a fixed rate"},
		{args: "--metric downtime", code: 2, message: "--metric downtime cannot be tuned"},
		{args: "--metric ops/s --set rate=10", code: 2, message: "is fixed by the rate"},
		{args: "--slo p99<1s --set rate=10", code: 2, message: "rate cannot be set together with --slo"},
	} {
		t.Chdir(t.TempDir())
		c.truth.Throughput = 100
		o := runIn(t, c.truth, time.Hour, tuneCommand+c.args)
		assert.Equal(t, c.code, o.code, c.args)
		assert.Regexp(t, c.message, o.stderr)
		assert.Empty(t, o.stdout)
	}
}
