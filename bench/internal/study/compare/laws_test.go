package compare_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/export"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/bench/internal/testsupport/studytest"
)

// The tests in this file check laws of the advice on synthetic trials. Package labsim has those of
// the measurements, and package overview the law that all formats agree.

// drawSpeeds returns the throughputs of two to six values of a setting, on a machine that drifts.
// Each value has its own noise, of at most maxNoise on the log scale.
func drawSpeeds(t *rapid.T, maxNoise float64) runtest.Throughputs {
	random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1))
	levels := rapid.SliceOfN(rapid.SampledFrom([]float64{200, 700, 900, 950, 1000}), 2, 6).Draw(t, "levels")
	speeds := runtest.Throughputs{}
	for i, level := range levels {
		noise := maxNoise * rapid.SampledFrom([]float64{0, 0.1, 1}).Draw(t, "noise")
		name := fmt.Sprint("conns=", i+1)
		for _, drift := range runtest.Noisy {
			speeds[name] = append(speeds[name], level*drift/1000*math.Exp(noise*random.NormFloat64()))
		}
	}
	return speeds
}

// drawConditions returns a function that makes a comparison of some throughputs, by a random metric
// and topology.
func drawConditions(t *rapid.T) func(runtest.Throughputs) *results.Run {
	metric := rapid.SampledFrom([]string{results.MetricThroughput, results.MetricP50}).Draw(t, "metric")
	topology := rapid.SampledFrom([]string{"multi-process", "simulated"}).Draw(t, "topology")
	return func(speeds runtest.Throughputs) *results.Run {
		run := runtest.WithMetric(metric, runtest.Comparison(speeds))
		for i := range run.Variants {
			run.Variants[i].Config["topology"] = topology
		}
		return run
	}
}

// readAdvice returns the values that the table of a report calls good, beginning with its choice, and those to avoid.
func readAdvice(r *report.Report) (good, avoid []string) {
	for _, row := range r.Findings.Tables[0].Rows {
		switch word, _, _ := strings.Cut(row.Verdict, " ("); word {
		case "use", "keep":
			good = slices.Insert(good, 0, row.Key.Values())
		case "as good":
			good = append(good, row.Key.Values())
		case "avoid":
			avoid = append(avoid, row.Key.Values())
		}
	}
	return good, avoid
}

// A conclusion names the setting once, fits into two lines, and tells to use what the table does.
func TestConclusionIsBriefAndAgreesWithTheTable(t *testing.T) {
	choice := regexp.MustCompile(`^(?:Use|Keep) conns=(\d+)`)
	rapid.Check(t, func(t *rapid.T) {
		r := studytest.Report(drawConditions(t)(drawSpeeds(t, 0.15)))
		conclusion := r.Conclusions()[0].Text
		require.Equal(t, 1, strings.Count(conclusion, "conns"), conclusion)
		require.LessOrEqual(t, len(conclusion), 2*(80-len("  => ")), conclusion)
		good, _ := readAdvice(r)
		require.Equal(t, len(good) > 0, choice.MatchString(conclusion), conclusion)
		if len(good) > 0 {
			require.Equal(t, good[0], choice.FindStringSubmatch(conclusion)[1], conclusion)
		}
	})
}

// A clear winner is 1.5 times as fast as any other variant, with at most 3% of noise. A copy of it
// leaves all losers named. It leaves the winner recommended too if the two can be shown to be
// equivalent, which takes less noise.
func TestCopyOfWinnerWithdrawsNoAdvice(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		speeds := drawSpeeds(t, 0.03)
		newRun := drawConditions(t)
		winner := rapid.SampledFrom(slices.Sorted(maps.Keys(speeds))).Draw(t, "winner")
		speeds[winner] = runtest.Scaled(1.5, runtest.Noisy)
		goodBefore, avoidBefore := readAdvice(studytest.Report(newRun(speeds)))
		require.Equal(t, []string{strings.TrimPrefix(winner, "conns=")}, goodBefore)

		scatter := rapid.SampledFrom([]float64{0, 0.01, 0.15}).Draw(t, "scatter of the copy")
		for i, speed := range speeds[winner] {
			speeds["conns=9"] = append(speeds["conns=9"], speed*math.Exp(scatter*float64(1-i%2*2)))
		}
		r := studytest.Report(newRun(speeds))
		conclusion := r.Conclusions()[0].Text
		good, avoid := readAdvice(r)
		require.Equal(t, avoidBefore, avoid, conclusion)
		if scatter <= 0.01 {
			require.ElementsMatch(t, append(goodBefore, "9"), good, conclusion)
		}
	})
}

// The table must not call a comparison inconclusive from which the conclusion advises.
func TestTableHasTheBoundOfTheAdvice(t *testing.T) {
	run := runtest.Comparison(runtest.Throughputs{"codec=a": runtest.Quiet, "codec=b": runtest.Scaled(2, runtest.Quiet)})
	runtest.EditTrials(run, "v01", func(t *results.Trial) { t.Warnings.Add(warning.FollowerBehind.New()) })
	r := studytest.Report(run)
	text := strings.Join(strings.Fields(page.Digest(r).Text()), " ")
	require.Regexp(t, `Use codec=b\. It has at least 2.0x the .* b 2k .* 2.0x or better .* use`, text)

	// No format gives it an interval.
	var document, encoded, table strings.Builder
	require.NoError(t, page.Full(r).WriteHTML(&document))
	require.NotContains(t, text+document.String(), "[2.0x")
	require.NoError(t, export.WriteCSV(&table, []*report.Report{r}))
	require.Contains(t, table.String(), ",100,or better,better,")
	require.NoError(t, export.WriteJSON(&encoded, []*report.Report{r}))
	var decoded struct{ Results []answer.Result }
	require.NoError(t, json.Unmarshal([]byte(encoded.String()), &decoded))
	require.False(t, decoded.Results[0].Pair.Ratio.HasInterval())
}

// The column of changes shows only the primary metric, so the advice gives any other reason.
func TestAdviceGivesTheLossThatTheTableHides(t *testing.T) {
	half, twice := runtest.Scaled(0.5, runtest.Quiet), runtest.Scaled(2, runtest.Quiet)
	run := runtest.Comparison(runtest.Throughputs{"a=w": runtest.Quiet, "a=x": half, "a=y": runtest.Quiet, "a=z": twice})
	r := studytest.Report(runtest.WithTails(run, half, half, runtest.Quiet, twice))
	var advice []string
	for _, row := range r.Findings.Tables[0].Rows {
		advice = append(advice, row.Verdict)
	}
	assert.Equal(t, []string{"trade-off", "avoid", "avoid (p99 2.0x)", "trade-off (p99 4.0x)"}, advice)
}
