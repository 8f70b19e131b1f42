package analysis

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// TestWithFailed checks percentiles against a sorted list with the failed operations at its
// end.
func TestWithFailed(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		answered := rapid.SliceOfN(rapid.Int64Range(1, int64(time.Second)), 1, 400).Draw(t, "answered")
		failed := rapid.IntRange(0, 400).Draw(t, "failed")
		h := load.NewHistogram()
		for _, ns := range answered {
			h.Record(time.Duration(ns), 1)
		}
		l := results.NewLatency(h, uint64(failed))
		all := slices.Concat(answered, slices.Repeat([]int64{results.FailedLatencyNs}, failed))
		slices.Sort(all)
		for _, q := range []struct {
			permille int
			got      int64
		}{{500, l.P50Ns}, {900, l.P90Ns}, {990, l.P99Ns}, {999, l.P999Ns}, {1000, l.MaxNs}} {
			rank := (q.permille*len(all) + 999) / 1000 // rounded up
			want := all[rank-1]
			if diff := q.got - want; diff < 0 || diff > want/1000 && q.got != results.FailedLatencyNs || (want == results.FailedLatencyNs) != (q.got == results.FailedLatencyNs) {
				t.Fatalf("percentile %d/1000 of %d and %d that failed is %d, want %d", q.permille, len(answered), failed, q.got, want)
			}
		}
		if l.Count != uint64(len(answered)) || l.MeanNs > float64(time.Second)*1.001 {
			t.Fatalf("count and mean are not of what was answered: %+v", l)
		}
	})
	assert.Equal(t, (results.Latency{}), results.NewLatency(load.NewHistogram(), 7), "nothing answered")
}

// givenUp makes a run of two variants at a rate, of which the second answers in a tenth
// of the time, and fails in as much of its operations as is said, by block.
func givenUp(share []float64) *results.Run {
	variants := []results.Variant{variant("v01", "attempt-timeout=0s", results.RoleMeasured, "", ""), variant("v02", "attempt-timeout=5ms", results.RoleMeasured, "v01", "")}
	variants[0].Baseline = true
	for i := range variants {
		variants[i].Config = map[string]string{"rate": "5000"}
	}
	random := rand.New(rand.NewPCG(21, 22))
	run := &results.Run{ID: "a", Complete: true, Variants: variants, Experiment: results.ExperimentInfo{
		Metric: results.MetricAuto, Margin: 0.05, Axes: []string{"attempt-timeout"}, GroupBy: []string{},
	}}
	for repetition, failed := range share {
		for i, v := range variants {
			h := load.NewHistogram()
			const operations = 2000
			answered := operations - i*int(failed*operations)
			for range answered {
				h.Record(time.Duration((1+random.Float64())*[]float64{50e6, 5e6}[i]), 1)
			}
			t := results.Trial{
				Variant: v.ID, Repetition: repetition + 1, Kind: results.TrialMeasured, Outcome: results.OutcomeOK,
				Operations: uint64(answered), Errors: uint64(operations - answered), OpsPerS: float64(answered),
			}
			t.Response = map[string]results.Latency{"all": results.NewLatency(h, t.Errors)}
			run.Trials = append(run.Trials, t)
		}
	}
	return run
}

// TestGivingUpIsNoWin: failing the slow operations improves the percentiles of the rest, and
// must not win.
func TestGivingUpIsNoWin(t *testing.T) {
	for _, tt := range []struct {
		name     string
		share    []float64
		gate     string
		sentence string
	}{
		{
			"nothing fails",
			[]float64{0, 0, 0, 0},
			"better/passed",
			"Use attempt-timeout 5ms: p99 9.95 ms, 90 % less than attempt-timeout 0s (90 to 90 %).",
		},
		{
			"less than p99 leaves out",
			[]float64{0.005, 0.005, 0.005, 0.005},
			"better/regression 0.5 % failed",
			"Use attempt-timeout 5ms: p99 9.98 ms, 90 % less than attempt-timeout 0s (90 to 90 %).",
		},
		{
			"more",
			[]float64{0.02, 0.03, 0.02, 0.03},
			"too many operations fail/regression 2.5 % failed",
			"Keep attempt-timeout 0s: too many operations fail with attempt-timeout 5ms.",
		},
		{
			"in half the blocks",
			[]float64{0.03, 0, 0.03, 0},
			"too many operations fail/inconclusive failed", // 1.5 % of all
			"Keep attempt-timeout 0s: too many operations fail with attempt-timeout 5ms.",
		},
	} {
		run := givenUp(tt.share)
		s := Summarize(run)
		assert.Equal(t, tt.sentence, s.Results[0].Sentence, tt.name)
		c := compare(run, 0.05)
		r := c.Rows[0]
		v := s.Variants[1].Comparison
		got := string(v.Verdict) + v.Problem + "/" + string(r.Gate)
		if r.Problem != "" {
			got += " " + strings.Replace(r.Problem, "too many operations failed for a p99 latency", "failed", 1)
		}
		assert.Equal(t, tt.gate, got, "%s: compare says %s", tt.name, got)
	}
}

// TestFewFail: a variant is no advice if more than one operation of a hundred fails, as fast as the others are.
func TestFewFail(t *testing.T) {
	run := arms("a", map[string][]float64{"a=1": quiet, "a=2": scaled(1.5, quiet)})
	run.Variants[0].Baseline = true
	for i := range run.Trials {
		if tr := &run.Trials[i]; tr.Variant == "v02" {
			tr.Errors = tr.Operations / 30
		}
	}
	assert.Equal(t, "Keep a 1: 3.2 % of the operations fail with a 2.", Summarize(run).Results[0].Sentence)
}

// Two that both fail are not the same, though their figures are.
func TestBothFail(t *testing.T) {
	run := givenUp([]float64{0.05, 0.05, 0.05, 0.05})
	for i := range run.Trials {
		if tr := &run.Trials[i]; tr.Variant == "v01" {
			failing(tr, 1000, 100)
		}
	}
	s := Summarize(run)
	v := s.Variants[1]
	require.Equal(t, stats.Verdict(""), v.Verdict, "verdict %s, ratio %+v", v.Verdict, v.Ratio)
	require.Equal(t, (stats.Estimate{}), v.Ratio, "verdict %s, ratio %+v", v.Verdict, v.Ratio)
	const want = "No variant has a p99 latency: too many operations failed."
	assert.EqualValues(t, want, s.Results[0].Sentence)
	c := compare(run, 0.05)
	r := c.Rows[0]
	require.Equal(t, GateInconclusive, r.Gate, "compare: %+v", r)
	require.Equal(t, "too many operations failed for a p99 latency", r.Problem, "compare: %+v", r)
}

// failing gives a trial operations of 1 ms and up, each 1 ns slower than the last, and
// some that failed.
func failing(t *results.Trial, operations, failed int) {
	h := load.NewHistogram()
	for i := range operations {
		h.Record(time.Millisecond+time.Duration(i), 1)
	}
	t.Operations, t.Errors = uint64(operations), uint64(failed)
	l := results.NewLatency(h, t.Errors)
	t.Response, t.Service = map[string]results.Latency{"all": l}, map[string]results.Latency{"all": l}
}
