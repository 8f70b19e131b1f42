package analysis

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// synthetic makes a run from the throughput of each variant in each block.
func synthetic(answerBy []string, variants []results.Variant, ops map[string][]float64) *results.Run {
	run := &results.Run{
		Schema: results.Schema, Variants: variants,
		Experiment: results.ExperimentInfo{Name: "synthetic", Metric: "ops/s", Margin: 0.02, GroupBy: answerBy, Repetitions: 5},
	}
	for _, v := range variants {
		for _, key := range slices.Sorted(maps.Keys(v.Params)) {
			if !slices.Contains(run.Experiment.Axes, key) {
				run.Experiment.Axes = append(run.Experiment.Axes, key)
			}
		}
	}
	for _, v := range variants {
		for i, x := range ops[v.ID] {
			t := results.Trial{Variant: v.ID, Repetition: i + 1, Kind: results.TrialMeasured, Outcome: results.OutcomeOK}
			if math.IsNaN(x) {
				t.Outcome, t.Problem = results.OutcomeInvalid, "broken"
			} else {
				t.Operations, t.OpsPerS = uint64(x), x
				t.Response = map[string]results.Latency{"all": {P50Ns: int64(1e9 / x), P99Ns: int64(2e9 / x)}}
			}
			run.Trials = append(run.Trials, t)
		}
	}
	return run
}

func variant(id, name, role, against, ceiling string) results.Variant {
	v := results.Variant{ID: id, Name: name, Role: role, BaselineID: against, Params: map[string]string{}}
	if ceiling != "" {
		v.EchoIDs = strings.Split(ceiling, ",")
	}
	for part := range strings.SplitSeq(name, "/") {
		if key, value, ok := strings.Cut(part, "="); ok {
			v.Params[key] = value
		}
	}
	return v
}

func TestSummarize(t *testing.T) {
	variants := []results.Variant{
		variant("v01", "chunking=raft", results.RoleMeasured, "", "v05"),
		variant("v02", "chunking=fragment", results.RoleMeasured, "v01", "v05"),
		variant("v03", "chunking=bounded", results.RoleMeasured, "v01", "v05"),
		variant("v04", "chunking=none", results.RoleMeasured, "v01", "v05"),
		variant("v05", "target=echo", results.RoleEcho, "", ""),
		variant("v06", "chunking=raft/arm=aa", results.RoleAA, "v01", "v05"),
	}
	variants[0].Baseline = true
	run := synthetic(nil, variants, map[string][]float64{
		"v01": {100, 101, 99, 100, 100},
		"v02": {200, 203, 198, 200, 201},
		"v03": {201, 202, 199, 201, 200},
		"v05": {400, 404, 396, 400, 400},
		"v06": {101, 100, 100, 99, 100},
	})
	run.Trials = append(run.Trials,
		results.Trial{Variant: "v04", Repetition: 1, Kind: results.TrialMeasured, Outcome: results.OutcomeFailed, Problem: "message too large"},
		// Profile trials count for nothing.
		results.Trial{Variant: "v01", Repetition: 0, Kind: results.TrialProfile, Outcome: results.OutcomeOK, Operations: 1, OpsPerS: 1},
	)
	s := Summarize(run)
	by := map[string]VariantSummary{}
	for _, v := range s.Variants {
		by[v.Variant.ID] = v
	}
	if v := by["v01"]; v.Metrics["ops/s"].Center != 100 || v.Trials != 5 || v.Metrics["ops/s"].Lo != 99 || v.Metrics["ops/s"].Hi != 101 || v.Verdict != "" {
		t.Errorf("baseline: %+v", v)
	}
	if v := by["v02"]; v.Verdict != "better" || math.Abs(v.Ratio.Center-2) > 0.02 ||
		math.Abs(v.Metrics["echo-fraction"].Center-0.5) > 0.005 {
		t.Errorf("twice as fast: %+v", v)
	}
	v := by["v06"]
	assert.Equal(t, stats.Equivalent, v.Verdict, "A/A: %+v", v)
	if v := by["v04"]; !v.Failed || v.Error != "message too large" || v.Trials != 0 || v.Verdict != "" {
		t.Errorf("failed: %+v", v)
	}
	require.Equal(t, 1, len(s.Results), "%d answers", len(s.Results))
	a := s.Results[0]
	require.Equal(t, "v03", a.Best)
	require.Equal(t, 0.95, a.Confidence, "best are %v with %v", a.Best, a.Confidence)
	const want = "Use chunking bounded: 201 ops/s, 2.0 times chunking raft (2.0 to 2.0). Also better: chunking fragment (2.0 times)." +
		" But chunking bounded is not significantly better than chunking fragment."
	assert.EqualValues(t, want, a.Sentence, "sentence %q", a.Sentence)
}

// TestSummarizeOpenLoop: where operations are sent by a clock p99 decides, unless
// the experiment says otherwise.
func TestSummarizeOpenLoop(t *testing.T) {
	for _, tt := range []struct {
		metric, rates string
		by            []string
		want          []string // metric and best by answer
	}{
		{results.MetricAuto, "500 0", []string{"rate"}, []string{"p99-latency-ns v02", "ops/s v03"}},
		{results.MetricAuto, "500 500", []string{"rate"}, []string{"p99-latency-ns v02"}},
		{"ops/s", "500 0", []string{"rate"}, []string{"ops/s v01", "ops/s v03"}},
	} {
		var variants []results.Variant
		for i, rate := range strings.Fields(tt.rates) {
			for _, arm := range []string{"a", "b"} {
				v := variant(fmt.Sprintf("v%02d", len(variants)+1), fmt.Sprintf("rate=%s/arm=%s%d", rate, arm, i), results.RoleMeasured, "", "")
				v.Config = map[string]string{"rate": rate}
				variants = append(variants, v)
			}
		}
		run := synthetic(tt.by, variants, map[string][]float64{
			"v01": {500, 500, 500, 500}, "v02": {490, 490, 490, 490}, "v03": {450, 451, 449, 450}, "v04": {200, 201, 199, 200},
		})
		run.Experiment.Metric = tt.metric
		for i := range run.Trials {
			// The second of each pair is the quicker one.
			tr := &run.Trials[i]
			l := tr.Response["all"]
			l.P99Ns = map[string]int64{"v01": 8e6, "v02": 4e6, "v03": 8e6, "v04": 5e6}[tr.Variant] + int64(tr.Repetition)
			tr.Response["all"] = l
		}
		var got []string
		for _, a := range Summarize(run).Results {
			got = append(got, a.Metric+" "+a.Best)
		}
		diff := cmp.Diff(tt.want, got)
		assert.Equal(t, "", diff, "%+v (-want +got):\n%s", tt, diff)
	}
}
