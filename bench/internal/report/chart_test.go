package report

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// pixels returns the numbers in an SVG path or coordinate.
func pixels(t require.TestingT, path string) []float64 {
	var numbers []float64
	for _, s := range regexp.MustCompile(`-?[\d.]+`).FindAllString(path, -1) {
		x, err := strconv.ParseFloat(s, 64)
		require.NoError(t, err)
		numbers = append(numbers, x)
	}
	return numbers
}

// parseCount parses a formatted count, such as 400, 20k or 1.5M.
func parseCount(t *testing.T, label string) float64 {
	t.Helper()
	x, err := strconv.ParseFloat(strings.NewReplacer("k", "e3", "M", "e6").Replace(label), 64)
	require.NoError(t, err)
	return x
}

// expectedPixel interpolates the position of a value between the first and last tick of an axis.
func expectedPixel(t *testing.T, ticks []tick, value float64) float64 {
	t.Helper()
	first := ticks[0]
	last := ticks[len(ticks)-1]
	lo := parseCount(t, first.Label)
	hi := parseCount(t, last.Label)
	fraction := (value - lo) / (hi - lo)
	if isLog := lo > 0 && parseCount(t, ticks[1].Label)/lo >= 2 && hi > 10*lo; isLog {
		fraction = math.Log(value/lo) / math.Log(hi/lo)
	}
	from := pixels(t, first.At)[0]
	return from + fraction*(pixels(t, last.At)[0]-from)
}

// A load sweep gets a chart, with each marker at the position of its value.
func TestLoadChart(t *testing.T) {
	r := topologyReport()
	r.Run.Experiment.GroupBy = []string{"topology", "target", "calls", "op"}
	r.reanalyze()
	c := r.mainChart()
	require.NotNil(t, c)
	assert.Equal(t, "clients, log scale", c.XTitle)
	assert.Len(t, c.Legend, 6)
	assert.Len(t, c.Markers, 18)
	assert.Contains(t, c.YTitle, "log scale")
	for _, m := range c.Markers {
		_, values, _ := strings.Cut(m.Title, ": ")
		want := expectedPixel(t, c.YTicks, parseCount(t, strings.Fields(values)[0]))
		assert.InDelta(t, want, pixels(t, m.Y)[0], 2, m.Title)
	}
	assert.Contains(t, renderHTML(t, r), "<h3>Throughput by clients</h3>")

	for i := range r.Run.Variants {
		r.Run.Variants[i].Baseline = i%2 > 0
	}
	for _, result := range analysis.Summarize(r.Run).Results {
		assert.True(t, slices.IsSorted(result.Variants), "a baseline must not reorder the loads: %v", result.Variants)
	}

	// If the number of clients depends on the value size, the size is the x axis.
	r.Run.Experiment.Axes = append(r.Run.Experiment.Axes, "value-size")
	sizeByClients := map[string]string{"1": "64KiB", "16": "256", "256": "1MiB"}
	for _, v := range r.Run.Variants {
		v.Params["value-size"] = sizeByClients[v.Params["clients"]]
	}
	c = r.mainChart()
	require.NotNil(t, c)
	assert.Equal(t, "value-size, log scale", c.XTitle)
	assert.Len(t, c.Legend, 6)

	assert.Nil(t, chunkSizeReport().mainChart(), "a comparison of settings has no x axis")
}

// A comparison of settings gets a dot plot, with the best variant first and one axis per group.
func TestDotPlot(t *testing.T) {
	r := chunkSizeReport()
	groups := r.measuredVariants(true).Groups
	require.Len(t, groups, 2)
	assert.Equal(t, "link-delay=0s link-bandwidth=0 (unlimited)", groups[0].Title)
	assert.Len(t, r.referenceVariants().Groups, 1)

	for _, group := range groups {
		previous := math.Inf(1)
		for i, row := range group.Rows {
			if row.Failed {
				assert.Nil(t, row.Dot, "a failed variant has no dot")
				assert.Len(t, group.Rows, i+1, "a failed variant comes last")
				continue
			}
			value := row.Metrics[results.MetricThroughput].Center
			assert.LessOrEqual(t, value, previous, "%s is better than the previous row", row.Name)
			assert.InDelta(t, expectedPixel(t, group.Ticks, value), pixels(t, row.Dot.At)[0], 1, row.Name)
			previous = value
		}
	}
}

func TestOneVariantPerResultIsRecommended(t *testing.T) {
	r := chunkSizeReport()
	for i, group := range r.measuredVariants(true).Groups {
		recommended := slices.DeleteFunc(group.Rows, func(row variantRow) bool { return !row.Recommended })
		require.Len(t, recommended, 1)
		assert.Equal(t, r.Summary.Results[i].Best, recommended[0].Variant.ID)
	}
}

// The page highlights a variant as the best only if it also beats the runner-up.
func TestBestNeedsSignificantLead(t *testing.T) {
	r := chunkSizeReport() // the two fastest variants are 2% apart, and trials have 3% noise
	assert.NotContains(t, renderHTML(t, r), `<tr class="best">`)
	for _, trial := range r.Run.TrialsOf("v09", results.TrialMeasured) {
		trial.OpsPerS *= 1.5
	}
	r.reanalyze()
	assert.Equal(t, 1, strings.Count(renderHTML(t, r), `<tr class="best">`))
}

// An axis covers its values, runs in the right direction, and has ticks whose labels don't overlap.
func TestAxis(t *testing.T) {
	const (
		bottom  = 200
		top     = 20
		epsilon = 1e-6
	)
	rapid.Check(t, func(t *rapid.T) {
		lo := rapid.Float64Range(1e-3, 1e9).Draw(t, "lo")
		hi := lo * rapid.Float64Range(1, 1e7).Draw(t, "factor")
		for _, a := range []axis{
			newAxis(0, hi, bottom, top), newAxis(lo, hi, bottom, top), newLogAxis(lo, hi, bottom, top, minYTickGap),
		} {
			require.LessOrEqual(t, a.Unmap(0), lo*(1+epsilon))
			require.GreaterOrEqual(t, a.Unmap(1), hi*(1-epsilon))
			require.LessOrEqual(t, a.pixel(lo), bottom+epsilon)
			require.LessOrEqual(t, a.pixel(hi), a.pixel(lo)+epsilon)
			require.GreaterOrEqual(t, a.pixel(hi), top-epsilon)

			ticks := a.ticks(humanize.Count)
			require.NotEmpty(t, ticks)
			require.LessOrEqual(t, len(ticks), 12)
			for i := 1; i < len(ticks); i++ {
				gap := pixels(t, ticks[i-1].At)[0] - pixels(t, ticks[i].At)[0]
				require.GreaterOrEqual(t, gap, 11.0, "the labels of %v and %v overlap", ticks[i-1], ticks[i])
			}
		}
	})
}

// A search over six variants shows each rate, the latency measured at it, and a chart with the
// limit.
func TestSearchOfSixVariants(t *testing.T) {
	b := newRunBuilder(5, results.ExperimentInfo{
		Name: "search", Question: "Which rate?", Axes: []string{"clients"}, Metric: results.MetricP99, Repetitions: 3, DurationS: 1,
	})
	b.run.SLO = &results.SLO{Metric: results.MetricP99, LimitNs: 10e6}
	for i := range 6 {
		v := b.addMeasured(1000, 1e6, fmt.Sprintf("clients=%d", i+1))
		b.run.SLO.Rates = append(b.run.SLO.Rates, results.SearchResult{
			Variant:           v.ID,
			Outcome:           results.SearchFound,
			Rate:              stats.Estimate{Center: 2500, Lo: 2400, Hi: 2600, N: 3},
			ClosedLoopOpsPerS: 4e3,
		})
	}
	b.addTrials()
	b.run.Trials = b.run.Trials[:18] // three per variant
	for i := range b.run.Trials {
		trial := &b.run.Trials[i]
		trial.Kind = results.TrialSearch
		trial.Rate = 1e3 * float64(trial.Repetition)
		trial.Met = new(trial.Repetition < 3)
		trial.Response[results.AllOperations] = results.Latency{Count: 1000, P99Ns: int64(trial.Repetition) * 4e6}
	}

	r := newReport(b.run)
	c := r.mainChart()
	require.NotNil(t, c)
	assert.Len(t, c.Markers, 18)
	assert.Len(t, c.Legend, 6)
	assert.True(t, slices.ContainsFunc(c.Paths, func(p svgPath) bool { return p.Class == "line rule" }), "no limit")
	assert.Contains(t, renderText(t, r), "1         2.5k  2.4k–2.6k  0 ns  8 ms?\n")
}

// An error bar that extends below the lowest median is drawn in full, on linear and log axes.
func TestErrorBarsAreNotClipped(t *testing.T) {
	for _, highest := range []float64{120, 5000} {
		estimates := []stats.Estimate{
			{Center: 100, Lo: 20, Hi: 110},
			{Center: highest, Lo: highest - 5, Hi: highest + 5},
		}
		var group variantGroup
		var line series
		for i, e := range estimates {
			summary := &analysis.VariantSummary{Metrics: map[string]stats.Estimate{results.MetricThroughput: e}}
			group.Rows = append(group.Rows, variantRow{VariantSummary: summary})
			line.points = append(line.points, point{x: float64(i), y: e})
		}
		group.addDotPlot(columnOf(results.MetricThroughput))
		assert.InDelta(t, expectedPixel(t, group.Ticks, 20), pixels(t, group.Rows[1].Dot.Lo)[0], 1, "dots to %v", highest)

		c := newChart(newAxis(0, 1, plotLeft, plotRight), []series{line}, "y", humanize.Count)
		assert.InDelta(t, expectedPixel(t, c.YTicks, 20), pixels(t, c.Paths[0].D)[2], 1, "chart to %v", highest)
	}
}
