package slo_test

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/study/slo"
	"raftlab/bench/internal/testsupport/labtest"
	"raftlab/bench/internal/testsupport/runtest"
)

func newSearch(t *testing.T, source string) *study.Runner {
	t.Helper()
	e, _ := labtest.Expand(t, source, nil)
	objective, err := results.ParseSLO("p99<10ms")
	require.NoError(t, err)
	require.NoError(t, slo.Prepare(e, objective, false, false))
	m, err := experiment.Expand(e)
	require.NoError(t, err)
	run := study.NewRun(e, m)
	run.SLO = objective
	return study.NewRunner(all.For(run), run, e, m)
}

func TestPrepare(t *testing.T) {
	e, err := experiment.Parse([]byte("name: x\nvary: {clients: [1, 2], rate: [100, 200]}\nbaseline: {clients: 1}\n"+
		"measure: {duration: 500ms, repetitions: 5}\n"), "x.yaml", experiment.NewRegistry())
	require.NoError(t, err)
	e.InFile = nil // as in a built-in experiment, whose rates the user has not chosen
	objective, err := results.ParseSLO("p99<10ms")
	require.NoError(t, err)

	// The search has no fixed rates and no A/A control.
	require.NoError(t, slo.Prepare(e, objective, false, false))
	m, err := experiment.Expand(e)
	require.NoError(t, err)
	assert.Equal(t, []string{"clients"}, m.Axes)
	require.Len(t, m.Variants, 2)
	assert.Zero(t, m.Variants[0].Settings.Load.Rate, "a job without a rate is a closed loop")
	assert.Equal(t, 6*time.Second, e.Measure.Duration)
	assert.Equal(t, 32, objective.MaxTrials)

	// An explicit window and number of repetitions are kept.
	e.Measure.Duration = 500 * time.Millisecond
	e.Measure.Repetitions = 7
	objective.Metric = "max-latency-ns"
	require.NoError(t, slo.Prepare(e, objective, true, true))
	assert.Equal(t, 500*time.Millisecond, e.Measure.Duration)
	assert.Equal(t, 7, objective.MaxTrials)
}

func TestEstimateOfSearch(t *testing.T) {
	s := newSearch(t, "vary: {clients: [1, 2]}")
	trials, local := s.Estimate()
	assert.Equal(t, 66+2, trials)
	assert.InDelta(t, 290+100, local.Seconds(), 190)

	for i := range s.Matrix.Variants {
		s.Matrix.Variants[i].Settings.Cluster.Topology = cluster.Kubernetes
	}
	_, inPods := s.Estimate()
	assert.Greater(t, inPods-local, 66*3*time.Second, "each trial needs new pods")
}

// Each variant is searched on its own, in whole windows, until its rate is known.
func TestSearchFindsTheRateOfEachVariant(t *testing.T) {
	s := newSearch(t, "fixed: {topology: processes, op: put, clients: 64}\nvary: {batching: [greedy, none]}")
	maxRate := map[string]float64{"v01": 6000, "v02": 2000}
	l := labtest.Lab{Complete: func(j lab.Job, trial *results.Trial) {
		limit := maxRate[j.Variant.ID]
		trial.OpsPerS = cmp.Or(j.Rate, 1.5*limit)
		trial.Operations = uint64(trial.OpsPerS * trial.WindowS)
		latency := results.Latency{Count: trial.Operations, P99Ns: int64(time.Millisecond)}
		utilization := trial.OpsPerS / limit
		slowFraction := min(1, 0.01*utilization*utilization*utilization)
		trial.OverLimit = slices.Repeat([]uint64{uint64(slowFraction * float64(trial.Operations))}, len(s.Run.SLO.Limits()))
		if trial.OpsPerS > limit {
			latency.P99Ns = int64(time.Second)
		}
		trial.Response = runtest.Overall(latency)
	}}
	l.Run(t, s)

	sustained := l.Batches[len(l.Batches)-1]
	assert.Equal(t, lab.Sustained, sustained.Slicing)
	for _, j := range sustained.Jobs {
		assert.InEpsilon(t, 0.85*maxRate[j.Variant.ID], j.Rate, 0.1)
	}
	for _, b := range l.Batches[:len(l.Batches)-1] {
		assert.Equal(t, lab.Whole, b.Slicing)
		assert.Equal(t, lab.Policy{Limits: s.Run.SLO, BriefReadBack: true, ToleratesStalls: true}, b.Policy)
	}
	for _, trial := range s.Run.TrialsOf("", results.TrialSearch) {
		assert.GreaterOrEqual(t, trial.Clients, 64)
		if assert.Equal(t, trial.Rate > 0, trial.Met != nil) && trial.Met != nil {
			assert.Equal(t, trial.Rate <= maxRate[trial.Variant], *trial.Met)
		}
	}
	assert.Len(t, s.Run.Trials, s.Run.TrialsPlanned)
	require.Len(t, s.Run.SLO.Rates, 2)
	for _, found := range s.Run.SLO.Rates {
		assert.InEpsilon(t, maxRate[found.Variant], found.Rate.Center, 0.1)
	}
}
