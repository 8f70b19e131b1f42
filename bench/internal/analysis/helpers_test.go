package analysis_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
)

// throughputs holds the ops/s of each variant in each repetition. NaN stands for an invalid trial.
type throughputs map[string][]float64

// Throughputs of six repetitions.
var (
	quiet = []float64{1000, 1002, 998, 1001, 999, 1000}
	noisy = []float64{1000, 1300, 800, 1100, 900, 1050}
)

func scaled(factor float64, values []float64) []float64 {
	var products []float64
	for _, x := range values {
		products = append(products, factor*x)
	}
	return products
}

// newVariant returns a measured variant whose Params come from its name, such as "a=1/b=2".
func newVariant(id, name, baselineID string, echoIDs ...string) results.Variant {
	v := results.Variant{
		ID:         id,
		Name:       name,
		Role:       results.RoleMeasured,
		BaselineID: baselineID,
		EchoIDs:    echoIDs,
		Params:     map[string]string{},
	}
	for setting := range strings.SplitSeq(name, "/") {
		if key, value, ok := strings.Cut(setting, "="); ok {
			v.Params[key] = value
		}
	}
	return v
}

func newBaseline(id, name string, echoIDs ...string) results.Variant {
	v := newVariant(id, name, "", echoIDs...)
	v.Baseline = true
	return v
}

func withRole(role string, v results.Variant) results.Variant {
	v.Role = role
	return v
}

func newTrial(variant string, repetition int, opsPerS float64) results.Trial {
	return results.Trial{
		Variant:    variant,
		Repetition: repetition,
		Kind:       results.TrialMeasured,
		Outcome:    results.OutcomeOK,
		Operations: uint64(opsPerS),
		OpsPerS:    opsPerS,
	}
}

// newRun returns a run of the variants, with throughputs by variant ID.
func newRun(variants []results.Variant, byID throughputs) *results.Run {
	run := &results.Run{
		Schema:     results.Schema,
		Variants:   variants,
		Experiment: results.ExperimentInfo{Name: "synthetic", Metric: "ops/s", Margin: 0.02, Repetitions: 5},
	}
	for _, v := range variants {
		for _, axis := range slices.Sorted(maps.Keys(v.Params)) {
			if !slices.Contains(run.Experiment.Axes, axis) {
				run.Experiment.Axes = append(run.Experiment.Axes, axis)
			}
		}
		for i, opsPerS := range byID[v.ID] {
			t := newTrial(v.ID, i+1, 0)
			if math.IsNaN(opsPerS) {
				t.Downgrade(results.OutcomeInvalid, "broken")
			} else {
				t = newTrial(v.ID, i+1, opsPerS)
				t.Response = overall(results.Latency{P50Ns: int64(1e9 / opsPerS), P99Ns: int64(2e9 / opsPerS)})
			}
			run.Trials = append(run.Trials, t)
		}
	}
	return run
}

func overall(l results.Latency) map[string]results.Latency {
	return map[string]results.Latency{results.AllOperations: l}
}

// runOf returns a complete run without a baseline, from throughputs by variant name. The variants
// get the IDs v01, v02 and so on, in the order of their names.
func runOf(byName throughputs) *results.Run {
	var variants []results.Variant
	byID := throughputs{}
	for i, name := range slices.Sorted(maps.Keys(byName)) {
		v := newVariant(fmt.Sprintf("v%02d", i+1), name, "")
		v.Config = map[string]string{"value-size": "256"}
		variants = append(variants, v)
		byID[v.ID] = byName[name]
	}
	run := newRun(variants, byID)
	run.Complete = true
	return run
}

// comparisonOf is like runOf, but makes the first variant the baseline of the others.
func comparisonOf(byName throughputs) *results.Run {
	run := runOf(byName)
	run.Variants[0].Baseline = true
	for i := 1; i < len(run.Variants); i++ {
		run.Variants[i].BaselineID = "v01"
	}
	return run
}

// rankingOf returns a run with the baseline "v00" and variants that change one setting each. Their
// names are also their IDs.
func rankingOf(byID throughputs, names ...string) *results.Run {
	variants := []results.Variant{newBaseline("v00", "")}
	for _, name := range names {
		variants = append(variants, newVariant(name, name, "v00"))
	}
	run := newRun(variants, byID)
	run.Experiment.OneAtATime = true
	return run
}

// twoBuilds merges two runs with the same loads into one that compares an old and a new build. It
// appends "-old" and "-new" to the variant IDs.
func twoBuilds(before, after *results.Run) *results.Run {
	run := &results.Run{Complete: true, Experiment: before.Experiment}
	run.Experiment.Axes = append([]string{results.ServerBinKey}, run.Experiment.Axes...)
	run.Experiment.Repetitions = 6
	add := func(build string, from *results.Run) {
		for _, v := range from.Variants {
			v.Params = maps.Clone(v.Params)
			v.Params[results.ServerBinKey] = build
			v.Baseline = build == "old"
			if !v.Baseline {
				v.BaselineID = v.ID + "-old"
			}
			v.ID += "-" + build
			run.Variants = append(run.Variants, v)
		}
		for _, t := range from.Trials {
			t.Variant += "-" + build
			run.Trials = append(run.Trials, t)
		}
	}
	add("old", before)
	add("new", after)
	return run
}

// gate turns a run into a regression gate and evaluates it.
func gate(run *results.Run, maxRegression float64) *analysis.GateResult {
	run.Experiment.MaxRegression = maxRegression
	return analysis.EvaluateGate(run)
}

// trialsOf returns the measured trials of a variant, or of all variants if id is empty.
func trialsOf(run *results.Run, id string) []*results.Trial {
	return run.TrialsOf(id, results.TrialMeasured)
}

// failVariant makes all trials of a variant fail.
func failVariant(run *results.Run, id, problem string) {
	for _, t := range trialsOf(run, id) {
		t.Downgrade(results.OutcomeFailed, problem)
	}
}

// setErrors gives a trial successful operations of about 1 ms each, and some that failed.
func setErrors(t *results.Trial, succeeded, failed int) {
	h := load.NewHistogram()
	for i := range succeeded {
		h.Record(time.Millisecond+time.Duration(i), 1)
	}
	t.Operations = uint64(succeeded)
	t.Errors = uint64(failed)
	l := results.NewLatency(h, t.Errors)
	t.Response = overall(l)
	t.Service = overall(l)
}

// document is the content of results.json.
type document struct {
	Conclusion string
	Failures   []string
	Results    []wordedResult
	Warnings   []struct{ Text string }
}

type wordedResult struct {
	analysis.Result
	Conclusion  string
	Explanation string
}

// describe analyzes a run and returns its results as users read them.
func describe(t *testing.T, run *results.Run) document {
	t.Helper()
	var encoded bytes.Buffer
	require.NoError(t, report.WriteJSON(&encoded, []*report.Report{{Run: run, Summary: analysis.Summarize(run)}}))
	var doc document
	require.NoError(t, json.Unmarshal(encoded.Bytes(), &doc))
	return doc
}

// firstResult returns the first result of a run, with its conclusion.
func firstResult(t *testing.T, run *results.Run) wordedResult {
	t.Helper()
	doc := describe(t, run)
	require.NotEmpty(t, doc.Results)
	return doc.Results[0]
}

// simulations returns how many simulations a test runs per case: the default, or the value of an
// environment variable if that is larger.
func simulations(variable string, byDefault int) int {
	requested, _ := strconv.Atoi(os.Getenv(variable)) // 0 if it is not set
	return max(byDefault, requested)
}
