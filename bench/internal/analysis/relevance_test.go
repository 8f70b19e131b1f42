package analysis_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
)

// withEffect compares a baseline with a variant that is faster by the given factor.
func withEffect(factor float64) *results.Run {
	return runtest.Comparison(runtest.Throughputs{"a=1": runtest.Quiet, "a=2": runtest.Scaled(factor, runtest.Quiet)})
}

// assertWeighed checks that a run has a warning or else an observation of a kind, and that weighing it has
// changed no result.
func assertWeighed(t *testing.T, run *results.Run, kind results.WarningKind, isWarning bool) {
	t.Helper()
	summary := analysis.Summarize(run)
	assert.Equal(t, isWarning, summary.Warnings.Has(kind), "warnings: %s", summary.Warnings)
	assert.Equal(t, !isWarning, summary.Observations.Has(kind), "observations: %s", summary.Observations)

	a := analysis.New(run)
	a.KeepsWarnings = true
	unweighed := a.Summarize()
	assert.True(t, unweighed.Warnings.Has(kind))
	assert.Equal(t, unweighed.Results, summary.Results)
}

func TestControlWarnsOnlyIfItCouldChangeAVerdict(t *testing.T) {
	for kind, control := range map[results.WarningKind][]float64{
		results.WarnControlInconclusive: runtest.MayGain,
		results.WarnControlDiffers:      runtest.Scaled(1.15, runtest.Quiet),
	} {
		for name, tt := range map[string]struct {
			factor    float64
			isWarning bool
		}{
			"large gain": {factor: 1.49},
			"large loss": {factor: 0.16},
			"small gain": {factor: 1.12, isWarning: true},
			"small loss": {factor: 0.95, isWarning: true},
			"no effect":  {factor: 1, isWarning: true},
		} {
			t.Run(string(kind)+"/"+name, func(t *testing.T) {
				assertWeighed(t, runtest.WithControl(withEffect(tt.factor), "v01", control), kind, tt.isWarning)
			})
		}
	}
}

// Both variants beat the baseline by far, but the advice also rests on the lead of one over the other.
func TestControlWarnsAboutANarrowLead(t *testing.T) {
	for best, isWarning := range map[float64]bool{2.1: true, 4: false} {
		run := runtest.Comparison(runtest.Throughputs{
			"a=x": runtest.Quiet, "a=y": runtest.Scaled(2, runtest.Quiet), "a=z": runtest.Scaled(best, runtest.Quiet),
		})
		assertWeighed(t, runtest.WithControl(run, "v01", runtest.MayGain), results.WarnControlInconclusive, isWarning)
	}
}

func TestControlWarnsAboutEquivalentWinners(t *testing.T) {
	for last, isWarning := range map[float64]bool{2: true, 4: false} {
		run := runtest.Comparison(runtest.Throughputs{
			"a=1": runtest.Quiet, "a=2": runtest.Scaled(2, runtest.Quiet), "a=3": runtest.Scaled(last, runtest.Quiet),
		})
		assertWeighed(t, runtest.WithControl(run, "v01", runtest.MayGain), results.WarnControlInconclusive, isWarning)
	}
}

// An inconclusive comparison claims nothing that noise could change, and its interval shows the noise.
func TestControlWarnsAboutAnInconclusiveComparisonOnlyIfThereIsNoOther(t *testing.T) {
	for other, isWarning := range map[float64]bool{1: true, 0.2: false} {
		run := runtest.Comparison(runtest.Throughputs{
			"a=x": runtest.Quiet, "a=y": runtest.Noisy, "a=z": runtest.Scaled(other, runtest.Noisy),
		})
		assertWeighed(t, runtest.WithControl(run, "v01", runtest.MayGain), results.WarnControlInconclusive, isWarning)
	}
}

// The loss is far beyond the control's noise, but the reader must learn why the gain has no verdict.
func TestControlWarnsIfItWithholdsAVerdict(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{
		"a=x": runtest.Quiet, "a=y": runtest.Scaled(1.2, runtest.Quiet), "a=z": runtest.Scaled(0.1, runtest.Quiet),
	})
	runtest.WithControl(run, "v01", runtest.Scaled(1.3, runtest.Quiet))
	assertWeighed(t, run, results.WarnControlDiffers, true)
}

// The warning is about the control beside the doubtful verdict, although another one is noisier.
func TestWarningNamesTheControlThatMatters(t *testing.T) {
	run := runtest.New([]results.Variant{
		runtest.Baseline("v01", "clients=1/a=1"), runtest.Variant("v02", "clients=1/a=2", "v01"),
		runtest.Baseline("v03", "clients=2/a=1"), runtest.Variant("v04", "clients=2/a=2", "v03"),
	}, runtest.Throughputs{
		"v01": runtest.Quiet, "v02": runtest.Scaled(3, runtest.Quiet), "v03": runtest.Quiet, "v04": runtest.Quiet,
	})
	runtest.WithControl(run, "v01", runtest.MayLose)
	runtest.WithControl(run, "v03", runtest.MayGain)
	summary := analysis.Summarize(run)
	require.Len(t, summary.Warnings, 1)
	assert.Contains(t, summary.Warnings[0].Variants, "v03")
	require.Len(t, summary.Observations, 1)
	assert.Contains(t, summary.Observations[0].Variants, "v01")
}

func TestRecordedNoiseWarnsOnlyIfItCouldChangeAConclusion(t *testing.T) {
	for _, kind := range []results.WarningKind{
		results.WarnSteal, results.WarnBusyMachine, results.WarnDrift,
	} {
		evidence := stats.Estimate{Center: 0.2}
		if kind == results.WarnDrift {
			evidence = stats.Estimate{Center: 1.2, Lo: 1.15, Hi: 1.25, Confidence: stats.Confidence}
		}
		for name, tt := range map[string]struct {
			run       *results.Run
			isWarning bool
		}{
			"large effect":   {run: withEffect(2)},
			"small effect":   {run: withEffect(1.2), isWarning: true},
			"equivalence":    {run: withEffect(1), isWarning: true},
			"tail latency":   {run: runtest.WithMetric(results.MetricP99, withEffect(2)), isWarning: true},
			"absolute value": {run: runtest.OneLoad(runtest.Quiet), isWarning: true},
			"failed variant": {run: runtest.FailVariant(withEffect(2), "v02", "timeouts"), isWarning: true},
		} {
			t.Run(string(kind)+"/"+name, func(t *testing.T) {
				tt.run.Warnings.Add(results.Warning{Kind: kind, Estimate: evidence})
				assertWeighed(t, tt.run, kind, tt.isWarning)
			})
		}
	}
}

func TestLagWarnsOnlyIfItCouldChangeAVerdict(t *testing.T) {
	for factor, isWarning := range map[float64]bool{1.2: true, 3: false} {
		run := runtest.WithMetric(results.MetricP99, withEffect(factor))
		runtest.EditTrials(run, "v02", func(t *results.Trial) { t.LagFraction = 0.3 })
		assertWeighed(t, run, results.WarnLag, isWarning)
	}
}

func TestOtherWarningsStayBesideAnyEffect(t *testing.T) {
	for _, kind := range []results.WarningKind{
		results.WarnErrors, results.WarnElection,
	} {
		run := withEffect(10)
		run.Warnings.Add(kind.New())
		assertWeighed(t, run, kind, true)
	}
}

func TestFewRepetitionsWarnOnlyIfVariantsAreCompared(t *testing.T) {
	for setting, isWarning := range map[string]bool{"linger": true, "link-delay": false} {
		run := runtest.Comparison(runtest.Throughputs{setting + "=1ms": {900, 910}, setting + "=5ms": {500, 510}})
		run.Warnings.Add(results.WarnFewRepetitions.New("needed", 4, "repetitions", 2))
		assert.Equal(t, isWarning, analysis.Summarize(run).Warnings.Has(results.WarnFewRepetitions), setting)
	}
}

func TestBusyMachineConcernsOnlyVariantsThatDependOnIt(t *testing.T) {
	for cores, isWarning := range map[string]bool{"0": false, "2": true} {
		run := runtest.New([]results.Variant{
			runtest.Baseline("v01", "clients=1/a=1"), runtest.Variant("v02", "clients=1/a=2", "v01"),
			runtest.Baseline("v03", "clients=2/a=1"), runtest.Variant("v04", "clients=2/a=2", "v03"),
		}, runtest.Throughputs{
			"v01": runtest.Quiet, "v02": runtest.Scaled(3, runtest.Quiet), "v03": runtest.Quiet, "v04": runtest.Quiet,
		})
		for _, id := range []string{"v03", "v04"} {
			run.Variant(id).Config = map[string]string{"topology": "simulated", "cores": cores}
		}
		run.Warnings.Add(results.Warning{Kind: results.WarnBusyMachine, Estimate: stats.Estimate{Center: 0.2}})
		assertWeighed(t, run, results.WarnBusyMachine, isWarning)
	}
}
