package advice_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/advice"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/internal/humanize"
)

var (
	base   = runtest.Quiet
	double = runtest.Scaled(2, runtest.Quiet)
	slower = runtest.Scaled(0.7, runtest.Quiet)
)

// analyze returns the report of a run and its first result. No study has worded it yet.
func analyze(run *results.Run) (*report.Report, *answer.Result) {
	run = runtest.Planned(run)
	r := &report.Report{Run: run, Summary: runtest.Summarize(run), Answer: *runtest.Decide(run)}
	return r, &r.Answer.Results[0]
}

// compare is like analyze for throughputs by variant name. The first name in alphabetical order is the baseline.
func compare(byName runtest.Throughputs) (*report.Report, *answer.Result) {
	return analyze(runtest.Comparison(byName))
}

func TestRecommend(t *testing.T) {
	for want, byName := range map[string]runtest.Throughputs{
		"Keep codec=a. With b, throughput is 50% lower.":                          {"codec=a": double, "codec=b": base},
		"Use codec=b. It has 2.0x the throughput of a.":                           {"codec=a": base, "codec=b": double},
		"Use conns=2. Its throughput is 2.0x as high as with 1.":                  {"conns=1": base, "conns=2": double},
		"Keep codec=a: nothing beats it by 10%. With b, throughput is within 1%.": {"codec=a": base, "codec=b": base},
		"Keep codec=a. With none, throughput is 30% lower.":                       {"codec=a": base, "codec=none": slower},
	} {
		assert.Equal(t, want, advice.Recommend(compare(byName)))
	}
}

func TestRecommendTheOnlyVariantThatWorks(t *testing.T) {
	run := runtest.FailVariant(runtest.Comparison(runtest.Throughputs{"codec=a": base, "codec=b": base}), "v02", "crash")
	assert.Equal(t, "Keep codec=a: no other variant handles this load.", advice.Recommend(analyze(run)))
}

// By chance, the intervals can prove that a variant is good, but leave open whether its equal, the default, is.
func TestDefaultIsNotReplacedByItsEqual(t *testing.T) {
	r, result := compare(runtest.Throughputs{"codec=a": base, "codec=b": base, "codec=c": slower})
	result.Rows[0].Judgment = answer.Judgment{Advice: answer.Undecided, Reason: answer.ReasonImprecise}
	result.Best = "v02"
	require.True(t, result.Recommends("v02"))
	assert.Equal(t, "v01", advice.Choice(r, result))
}

func TestDefaultIsKeptIfNothingBeatsIt(t *testing.T) {
	r, result := compare(runtest.Throughputs{"codec=a": base, "codec=b": runtest.MayGain, "codec=c": slower})
	assert.Equal(t, "Keep codec=a: nothing was shown to beat it. With c, throughput is 30% lower.",
		advice.Recommend(r, result))

	r.Run.Variants[0].Baseline = false // the first of some values is no default
	assert.Empty(t, advice.Choice(r, result))
	assert.Equal(t, "Avoid codec=c. Its throughput is 30% lower than with a.", advice.AdviseAgainst(r, result))
}

func TestKeepIsOnlyForWhatTheUserHas(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{"codec=a": double, "codec=b": base})
	run.Variants[0].IsReference = true
	assert.Equal(t, "Use codec=a. With b, throughput is 50% lower.", advice.Recommend(analyze(run)))
}

func TestEquivalentVariantWithClearlyLessCPUTime(t *testing.T) {
	for name, tt := range map[string]struct {
		opsPerS, cpu [3][]float64 // of the variants a, b and c; the CPU time is per operation
		choice, why  string
	}{
		"both beat the baseline": {
			opsPerS: [3][]float64{base, double, double}, cpu: [3][]float64{slower, double, runtest.Scaled(0.8, base)},
			choice: "v03", why: "It needs 60% less of the leader's CPU time than codec=b.",
		},
		"one is the baseline": {
			opsPerS: [3][]float64{base, base, base}, cpu: [3][]float64{double, base, slower},
			choice: "v03", why: "It needs 65% less of the leader's CPU time than codec=a.",
		},
		"a small saving": {
			opsPerS: [3][]float64{base, base, base}, cpu: [3][]float64{base, runtest.Scaled(0.95, base), base}, choice: "v01",
		},
		"an uncertain saving": {
			opsPerS: [3][]float64{base, base, base}, cpu: [3][]float64{base, runtest.MayLose, base}, choice: "v01",
		},
		"a slower variant": {
			opsPerS: [3][]float64{double, base, double}, cpu: [3][]float64{double, slower, double}, choice: "v01",
		},
	} {
		run := runtest.Comparison(
			runtest.Throughputs{"codec=a": tt.opsPerS[0], "codec=b": tt.opsPerS[1], "codec=c": tt.opsPerS[2]})
		for i, cpu := range tt.cpu {
			for n, trial := range runtest.TrialsOf(run, results.VariantID(i)) {
				trial.WindowS = 1
				trial.Stages = &results.Stages{Leader: 1}
				trial.Processes = map[string]results.Process{"node1": {CPUS: 1e-7 * cpu[n] * trial.OpsPerS}}
			}
		}
		r, result := analyze(run)
		assert.Equal(t, tt.choice, advice.Choice(r, result), name)
		assert.Equal(t, tt.why, advice.StateCPUSaving(r, result), name)
	}
}

func TestStateInconclusive(t *testing.T) {
	assert.Equal(t, "Inconclusive: with conns=2, throughput may be up to 15% lower or 15% higher than with 1.",
		advice.StateInconclusive(compare(runtest.Throughputs{"conns=1": base, "conns=2": runtest.MayGain})))
	assert.Equal(t, "With conns=2, throughput is 2.0x as high as with 1 (one trial). "+
		"Advice needs at least 4 valid repetitions.",
		advice.StateInconclusive(compare(runtest.Throughputs{"conns=1": base[:1], "conns=2": double[:1]})))
}

func TestWhyUndecided(t *testing.T) {
	for want, other := range map[string][]float64{
		"the intervals are too wide to rank the variants":                              runtest.MayGain,
		"a confidence interval needs at least 4 valid repetitions, and this run has 2": base[:2],
	} {
		assert.Equal(t, want, advice.WhyUndecided(compare(runtest.Throughputs{"conns=1": base, "conns=2": other})))
	}
}

func TestTradeOffBetweenGuaranteesStatesTheirCost(t *testing.T) {
	r, result := compare(runtest.Throughputs{"nodes=3": base, "nodes=5": slower})
	assert.Equal(t, "Trade-off: throughput is 1k ops/s with nodes=3 and 700 ops/s with 5 (-30%).",
		advice.StateTradeOff(r, result))
}

func TestAGuaranteeWithoutACostIsNoTradeOff(t *testing.T) {
	assert.Equal(t, "Throughput is 1k ops/s with tls=off and 1k ops/s with tls=on (equivalent).",
		advice.StateTradeOff(compare(runtest.Throughputs{"tls=off": base, "tls=on": base})))

	run := runtest.Of(runtest.Throughputs{
		"clients=1/tls=off": base, "clients=1/tls=on": base, "clients=2/tls=off": double, "clients=2/tls=on": double,
	})
	run.Variants[0].Baseline, run.Variants[2].Baseline = true, true
	r, _ := analyze(run)
	assert.Regexp(t, "^With tls=on, throughput is within 1% ", advice.StateTradeOff(r, r.Answer.Combined))
}

func TestNameEachNamesASettingOnce(t *testing.T) {
	for variants, want := range map[string][]string{
		"codec=a codec=b":                 {"codec=a", "b"},
		"tls=off tls=on":                  {"tls=off", "tls=on"},
		"codec=a/conns=1 codec=a/conns=2": {"conns=1", "2"},
		"codec=a/conns=1 codec=b/conns=2": {"codec=a conns=1", "codec=b conns=2"},
	} {
		first, second, _ := strings.Cut(variants, " ")
		r, _ := compare(runtest.Throughputs{first: base, second: base})
		assert.Equal(t, want, advice.NameEach(r, "v01", "v02"))
	}
}

func TestListNamesSharedSettingsOnce(t *testing.T) {
	key := func(codec, conns string) param.Key {
		return param.Key{param.NewField("codec", codec), param.NewField("conns", conns)}
	}
	list := func(keys ...param.Key) string { return advice.List(keys, humanize.List) }
	assert.Equal(t, "codec=a conns=1 and 2", list(key("a", "1"), key("a", "2")))
	assert.Equal(t, "codec=a conns=1 and codec=b conns=2", list(key("a", "1"), key("b", "2")))
	assert.Equal(t, "the baseline and codec=a conns=1", list(nil, key("a", "1")))
}

func TestExplainUnexercised(t *testing.T) {
	const counter = "batch_count_reached"
	observed := results.EvidenceOf(counter).Observed
	explain := func(kind answer.Kind, isLargeEnough bool) []string {
		r, result := compare(runtest.Throughputs{"batch-count=16": base, "batch-count=64": base})
		result.Kind = kind
		result.Unexercised = []answer.Unexercised{
			{Variants: []string{"v01", "v02"}, Setting: "batch-count", Lacks: counter, IsLargeEnough: isLargeEnough},
		}
		return advice.ExplainUnexercised(r, result)
	}
	assert.Equal(t, []string{"No advice on batch-count: " + observed + "."}, explain(answer.NotExercised, false))
	assert.Equal(t, []string{"No advice on batch-count=64: " + observed + "."}, explain(answer.UseGood, false))
	assert.Equal(t, []string{"With this load, batch-count=16 is large enough: " + observed + "."},
		explain(answer.UseGood, true))
}

func TestAnotherStoreIsNotNamedByTheDefaultsOfRaftkv(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{"calls=batched/target=raftkv": base, "target=etcd": base})
	run.Variants[1].Config["calls"] = "unary"
	r, _ := analyze(run)
	assert.Equal(t, "etcd", advice.NameEach(r, "v02", "v01")[0])
}
