package analysis

import (
	"bufio"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// realPairs are the throughputs of two trials of one block, of one and the same
// variant, as `make aa` measured them.
func realPairs(t *testing.T) [][2]float64 {
	t.Helper()
	f, err := os.Open("testdata/aa-trials.txt")
	require.NoError(t, err)
	defer func() {
		assert.NoError(t, f.Close())
	}()
	var pairs [][2]float64
	for lines := bufio.NewScanner(f); lines.Scan(); {
		var p [2]float64
		if line := lines.Text(); line[0] != '#' {
			_, err := fmt.Sscan(line, &p[0], &p[1])
			require.NoError(t, err, "%q", line)
			pairs = append(pairs, p)
		}
	}
	require.GreaterOrEqual(t, len(pairs), 100, "%d pairs", len(pairs))
	return pairs
}

// TestAASynthetic: a thousand runs are put together from real trials of one variant,
// block by block, with an A/A arm. Whatever looks like a difference between the two
// is none: the raw 95 % interval excludes 1 in 3 to 7 % of them, and at most 5 % are
// called better or worse, or a regression. So it is with the 4 and 6 blocks that
// experiments have, as with many.
func TestAASynthetic(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds: left out by -short")
	}
	const runs = 1000
	pairs := realPairs(t)
	for _, repetitions := range []int{4, 6, 10, 20} {
		random := rand.New(rand.NewPCG(15, uint64(repetitions)))
		pair := func() (float64, float64) {
			p := pairs[random.IntN(len(pairs))]
			i := random.IntN(2) // which one was first tells nothing
			return p[i], p[1-i]
		}
		excludes := func(e stats.Estimate) bool { return e.Lo > 1 || e.Hi < 1 }
		excluded, verdicts, regressions := 0, 0, 0
		for range runs {
			figures := map[string][]float64{}
			for range repetitions {
				a, b := pair()
				c, d := pair()
				figures["v01"], figures["v02"], figures["v03"] = append(figures["v01"], a), append(figures["v02"], b), append(figures["v03"], a*d/c)
			}
			variants := []results.Variant{
				variant("v01", "server-bin=a", results.RoleMeasured, "", ""), variant("v02", "server-bin=b", results.RoleMeasured, "v01", ""),
				variant("v03", "server-bin=a/arm=aa", results.RoleAA, "v01", ""),
			}
			run := synthetic(nil, variants, figures)
			s := Summarize(run).Variants[1]
			if excludes(s.Ratio) {
				excluded++
			}
			if s.Verdict == stats.Better || s.Verdict == stats.Worse {
				verdicts++
			}
			c := compare(run, 0.001)
			if c.Status == GateRegression {
				regressions++
			}
		}
		t.Logf("%d blocks: %d of %d intervals exclude 1; %d are called better or worse; the gate finds %d regressions",
			repetitions, excluded, runs, verdicts, regressions)
		if excluded < 3*runs/100 || excluded > 7*runs/100 {
			t.Errorf("%d blocks: %d of %d intervals exclude 1", repetitions, excluded, runs)
		}
		if verdicts > 5*runs/100 || regressions > 5*runs/100 {
			t.Errorf("%d blocks: %d of %d are called better or worse, %d regressions", repetitions, verdicts, runs, regressions)
		}
	}
}

// TestGateHolds simulates runs with --max-regression 2%, in which one trial of 20 loses up to half. Equal builds
// pass in 85 % of them, builds that are 3 % slower in 1 % at most, and in 5 % those with one start of ten half as fast.
func TestGateHolds(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds: left out by -short")
	}
	const most = 0.02
	runs := simulatedGates(400)
	for _, tt := range []struct {
		speed      float64 // of the new build
		slow       float64 // part of its starts that are half as fast
		atLeast    int     // percent of the runs with this result
		want, none GateStatus
	}{{1, 0, 85, GatePassed, GateRegression}, {0.97, 0, 95, GateRegression, GatePassed}, {1, 0.1, 50, GateRegression, GatePassed}} {
		random, gates := rand.New(rand.NewPCG(2, 7)), map[GateStatus]int{}
		trial := func() float64 {
			x := math.Exp(0.03 * random.NormFloat64())
			if random.Float64() < 0.05 {
				x *= 1 - random.Float64()/2
			}
			return 1000 * x
		}
		for range runs {
			var old, changed []float64
			result := GateInconclusive
			for _, look := range stats.InterimAnalyses(140) {
				for len(old) < look.Repetitions && result == GateInconclusive {
					old, changed = append(old, trial()), append(changed, tt.speed*trial())
					if random.Float64() < tt.slow {
						changed[len(old)-1] /= 2
					}
				}
				if result == GateInconclusive {
					run := &results.Run{Experiment: results.ExperimentInfo{Confidence: look.Confidence, MaxRegression: most}}
					r := &GateResult{MaxRegression: most}
					row := Comparison{Metric: "ops/s"}
					newSummarizer(run).applyGate(&row, changed, old)
					r.judgeStarts(&row, stats.CountOutliers(changed, old))
					if row.Gate != GatePassed || !r.TooFewStarts {
						result = row.Gate
					}
				}
			}
			gates[result]++
		}
		t.Logf("%v times as fast, %v slow starts: %v", tt.speed, tt.slow, gates)
		assert.GreaterOrEqual(t, gates[tt.want], tt.atLeast*runs/100, "%v times as fast", tt.speed)
		assert.LessOrEqual(t, gates[tt.none], runs/100+int(0.4*tt.slow*float64(runs)), "%v times as fast", tt.speed)
	}
}

// TestRankingHolds: of runs put together from real trials, with sixteen settings that change nothing, at most one
// in 20 names a difference.
func TestRankingHolds(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds: left out by -short")
	}
	const runs, settings = 1000, 16
	pairs := realPairs(t)
	for _, repetitions := range []int{8, 16} {
		random, wrong := rand.New(rand.NewPCG(4, uint64(repetitions))), 0
		for range runs {
			values, base := make([][]float64, settings), []float64{}
			trial := func() float64 { return pairs[random.IntN(len(pairs))][random.IntN(2)] }
			for range repetitions {
				base = append(base, math.Sqrt(trial()*trial())) // with the A/A arm
				for i := range values {
					values[i] = append(values[i], trial())
				}
			}
			if slices.ContainsFunc(stats.PairedRatios(values, base, confidence), stats.Estimate.Significant) {
				wrong++
			}
		}
		t.Logf("%d blocks: %d of %d runs name a false difference", repetitions, wrong, runs)
		assert.LessOrEqual(t, wrong, runs/20, "%d blocks", repetitions)
	}
}
