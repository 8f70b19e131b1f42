package labsim

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/internal/testutil"
)

// slowPuts returns a store whose puts take the given time with each build, and complete in bursts.
func slowPuts(oldBuild, newBuild time.Duration) groundTruth {
	delays := map[string]time.Duration{"build=old": oldBuild, "build=new": newBuild}
	return groundTruth{Throughput: 1e5, Deterministic: true, PutDelay: delays}
}

func TestSlowVariantIsMeasured(t *testing.T) {
	for _, args := range testutil.FewIfShort(t, []string{
		"--set build=new",
		"--vary build=old,new",
		"--vary build=old,new --slices long",
		"--vary build=old,new --slices off",
		"--set build=new --vary target=sim,other",
	}) {
		run := record(t, slowPuts(70*time.Millisecond, 2600*time.Millisecond), "--clients 2 "+args)
		assert.Len(t, current.stores, len(run.Trials), args)
		for _, trial := range run.Trials {
			assert.Equal(t, results.OutcomeOK, trial.Outcome, args)
			assert.False(t, trial.Warnings.Has(warning.ShortWindow), args)
			if run.Variant(trial.Variant).Setting("build") == "old" {
				assert.Zero(t, trial.AdaptedWindowS, args)
				continue
			}
			assert.InEpsilon(t, 2/2.6, trial.OpsPerS, 0.001, args)
			if trial.ShortSlices == nil {
				assert.GreaterOrEqual(t, trial.WindowS, 20.0, args)
			}
		}
	}
}

// The window of 1 s holds no response, and that of 6 s two for each client, which bounds the loss.
func TestShortWindowGivesAtMostABound(t *testing.T) {
	testutil.SkipIfShort(t)
	truth := slowPuts(70*time.Millisecond, 2600*time.Millisecond)
	rows := []string{"old,new -d 6s", "new,old -d 6s", "old,new -d 1s", "new,old -d 1s"}
	for _, flags := range rows {
		args := "--clients 2 --slices off --repetitions 4 --vary build=" + flags
		o := runCommand(t, truth, 1, args)
		want := `=> (Use|Keep) build=old\. (With new, .*|It has) at least `
		if strings.HasSuffix(flags, "1s") {
			want = `=> Inconclusive: `
		}
		assert.Regexp(t, want+`.*shorter than 4 times the latency.* Run longer trials .* --duration 27s`, o.report())
		assert.NotContains(t, o.report(), "failed")
	}
}

// A short window explains one operation per client, and no more. That of 1 s holds no response of a build
// that takes 2.6 s, and that of 6 s two for each client, as it does if the build takes 2.2 s.
func TestGateWithAShortWindow(t *testing.T) {
	const fast, slow, slower = 50 * time.Millisecond, 2200 * time.Millisecond, 2600 * time.Millisecond
	for _, tt := range testutil.FewIfShort(t, []struct {
		before, after time.Duration
		flags         string
		want          answer.GateStatus
	}{
		{before: fast, after: slower, flags: "-d 6s", want: answer.GateRegression},
		{before: fast, after: slower, flags: "-d 1s", want: answer.GateRegression},
		{before: fast, after: slower, flags: "-d 9s --metric p50", want: answer.GateRegression},
		{before: fast, after: slower, flags: "-d 1s --metric p50", want: answer.GateInconclusive}, // it has no median
		{before: slow, after: slower, flags: "-d 6s", want: answer.GateInconclusive},
		{before: slow, after: slower, flags: "-d 6s --metric p50", want: answer.GateInconclusive},
		{before: slower, after: slower, flags: "-d 1s", want: answer.GateInconclusive},
		{before: slower, after: fast, flags: "-d 6s", want: answer.GateInconclusive},
	}) {
		args := "--clients 2 --slices off --repetitions 4 --vary build=old,new --max-regression 5% " + tt.flags
		o := runCommand(t, slowPuts(tt.before, tt.after), 1, args)
		assert.Equal(t, tt.want, o.results[0].Gate, "%+v\n%s", tt, o.stdout)
		assert.NotContains(t, o.report(), "REGRESSION: not comparable")
		if tt.want == answer.GateRegression { // the figure is a bound if nothing has completed
			assert.Equal(t, strings.HasPrefix(tt.flags, "-d 1s"), strings.Contains(o.report(), " or worse"), o.stdout)
		}
	}
}

// The gets complete, but each put takes longer than the window. No output may have a rate, or a cost per
// operation, which rests on the same count.
func TestWindowShorterThanAPutHasNoRates(t *testing.T) {
	testutil.SkipIfShort(t)
	truth := groundTruth{Throughput: 500, PutDelay: map[string]time.Duration{"build=old": 2 * time.Second}}
	const load = "--op mixed --read-ratio 0.99 --keys 32 --clients 64 --warmup 500ms -d 500ms --slices off "
	for _, args := range []string{"--set build=old", "--vary build=old,new --repetitions 4"} {
		o := runCommand(t, truth, 1, load+args)
		assert.Contains(t, o.report(),
			"the window is too short for the slowest or the rarest operations, so its throughput is unknown")
		assert.NotRegexp(t, `=> (Use|Keep)| 0 (ops|MB)/s`, o.report())
		metrics := o.results[0].Variants[0].Metrics
		assert.Contains(t, metrics, "get-"+results.MetricP50, args)
		for key := range metrics {
			assert.NotRegexp(t, `/(s|op|MB)$`, key, args)
		}
	}
}

// The store stalls from its start, or only for the length of the window.
func TestStallIsNotAShortWindow(t *testing.T) {
	for flags, truth := range map[string]groundTruth{
		"":                      {Throughput: 0.001, Deterministic: true},
		"--warmup 5100ms -d 1s": {Throughput: 100, Deterministic: true, PeriodicStall: 2 * time.Second},
	} {
		o := runCommand(t, truth, 1, "--clients 2 "+flags)
		assert.Equal(t, 1, o.code)
		assert.Contains(t, o.stderr, "no operation was acknowledged")
	}
}

func TestSlowBuildsOfAGateGetTheSameDurations(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, slices := range []string{"off", "long"} {
		truth := slowPuts(410*time.Millisecond, 290*time.Millisecond)
		run := record(t, truth, twoBuilds+" --max-regression 5% --repetitions 4 --slices "+slices)
		for _, trial := range run.Trials {
			first := run.Trials[2*(trial.Repetition-1)]
			assert.Greater(t, trial.AdaptedWindowS, 2.9)
			assert.InDelta(t, first.AdaptedWindowS, trial.AdaptedWindowS, 1e-9)
			if slices == "off" {
				assert.InDelta(t, first.LoadS, trial.LoadS, 1e-9)
			}
		}
	}
}

// Each window of the new build has three bursts in one half, and four in the other.
func TestBurstsAreNotDrift(t *testing.T) {
	testutil.SkipIfShort(t)
	truth := slowPuts(290*time.Millisecond, 2600*time.Millisecond)
	o := runCommand(t, truth, 1, twoBuilds+" --slices off")
	assert.Equal(t, answer.KeepBaseline, o.results[0].Results[0].Kind, o.stdout)
	assert.False(t, o.results[0].Warnings.Has(warning.Drift), o.stdout)
}

// Pauses leave few operations per client, which means neither a slow store nor a stalled one.
func TestThinkTimeIsNotLatency(t *testing.T) {
	testutil.SkipIfShort(t)
	truth := slowPuts(10*time.Millisecond, 10*time.Millisecond)
	run := record(t, truth, "--clients 200 --think-time 1s -d 2s --repetitions 1 --vary build=old,new")
	for _, trial := range run.Trials {
		assert.Equal(t, results.OutcomeOK, trial.Outcome)
		assert.False(t, trial.Warnings.Has(warning.ShortWindow))
		assert.Nil(t, trial.ShortSlices)
		assert.InEpsilon(t, 200/1.01, trial.OpsPerS, 0.15)
	}

	o := runCommand(t, truth, 1, "--clients 1 --think-time 1m -d 100ms --repetitions 4 --vary build=old,new")
	assert.Contains(t, o.stderr, "too short for think-time=1m")
}
