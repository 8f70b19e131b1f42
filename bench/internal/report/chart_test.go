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
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// pixels returns the numbers of a path, or of a coordinate.
func pixels(t *testing.T, path string) []float64 {
	t.Helper()
	var out []float64
	for _, s := range regexp.MustCompile(`-?[\d.]+`).FindAllString(path, -1) {
		x, err := strconv.ParseFloat(s, 64)
		require.NoError(t, err)
		out = append(out, x)
	}
	return out
}

// quantity reads a figure as it is written: 400, 20k, 1.5M, 20 ms.
func quantity(t *testing.T, label string) float64 {
	t.Helper()
	for _, unit := range []struct {
		suffix string
		factor float64
	}{{" ns", 1}, {" µs", 1e3}, {" ms", 1e6}, {" s", 1e9}, {"k", 1e3}, {"M", 1e6}, {"", 1}} {
		if s, ok := strings.CutSuffix(label, unit.suffix); ok {
			x, err := strconv.ParseFloat(s, 64)
			require.NoError(t, err)
			return x * unit.factor
		}
	}
	return 0
}

// between is the pixel of a value by the first and the last tick of its axis.
func between(t *testing.T, ticks []tick, value float64) float64 {
	t.Helper()
	first, last := ticks[0], ticks[len(ticks)-1]
	a, b := quantity(t, first.Label), quantity(t, last.Label)
	from, to := pixels(t, first.At)[0], pixels(t, last.At)[0]
	if a > 0 && b/a >= 10 && quantity(t, ticks[1].Label)/a >= 10 {
		a, b, value = math.Log(a), math.Log(b), math.Log(value)
	}
	return from + (value-a)*(to-from)/(b-a)
}

// Runs over a load have a chart, with each mark where its axis has the figure.
func TestChart(t *testing.T) {
	d := quickLike()
	d.Run.Experiment.GroupBy = []string{"topology", "target", "calls", "op"}
	d.Summary = analysis.Summarize(d.Run)
	p := d.chart()
	if p == nil || p.XLabel != "clients" || len(p.Names) != 6 || len(p.Marks) != 18 {
		t.Fatalf("not 6 lines of 3 over clients: %+v", p)
	}
	for i := range d.Run.Variants {
		d.Run.Variants[i].Baseline = i%2 > 0
	}
	for _, a := range analysis.Summarize(d.Run).Results {
		assert.True(t, slices.IsSorted(a.Variants), "loads are out of order: %v", a.Variants)
	}
	for _, m := range p.Marks {
		_, figures, _ := strings.Cut(m.Title, ": ")
		want := between(t, p.YTicks, quantity(t, strings.Fields(figures)[0]))
		got := pixels(t, m.Y)[0]
		assert.True(t, math.Abs(got-want) <= 2, "%s: drawn at %.1f, want %.1f", m.Title, got, want)
	}
	d.Run.Experiment.Axes = append(d.Run.Experiment.Axes, "value-size")
	for i, size := range []string{"64KiB", "256", "1MiB"} { // with clients of their own
		for j := range d.Summary.Variants {
			if v := d.Summary.Variants[j].Variant; v.Params["clients"] == []string{"1", "16", "256"}[i] {
				v.Params["value-size"] = size
			}
		}
	}
	if p := d.chart(); p == nil || p.XLabel != "value-size" || len(p.Names) != 6 {
		t.Errorf("not 6 lines over the value size: %+v", p)
	}
	d = chunkLike()
	if p := d.chart(); p != nil {
		t.Errorf("settings are compared over %s", p.XLabel)
	}
}

// Runs that compare settings have dots in their table, the best first, on the axis of
// their group.
func TestDots(t *testing.T) {
	d := chunkLike()
	table, references := d.variants(true), d.references()
	if len(table.Groups) != 2 || len(references.Groups) != 1 || table.Groups[0].Title != "link-delay 0s · link-bandwidth unlimited" {
		t.Fatalf("%d groups, %d of references, the first %q", len(table.Groups), len(references.Groups), table.Groups[0].Title)
	}
	for _, g := range table.Groups {
		last := math.Inf(1)
		for _, r := range g.Rows {
			if d.variant(r.Variant.ID).Failed {
				if r.Dot != nil || r.Variant.ID != g.Rows[len(g.Rows)-1].Variant.ID {
					t.Errorf("%s cannot do the work, and is not last without a dot", r.Variant.ID)
				}
				continue
			}
			value := d.variant(r.Variant.ID).Metrics["ops/s"].Center
			assert.LessOrEqual(t, value, last, "%s is better than the row before", r.Variant.ID)
			last = value
			at, want := pixels(t, r.Dot.At)[0], between(t, g.Ticks, value)
			assert.True(t, math.Abs(at-want) <= 1, "%s: drawn at %.1f, want %.1f", r.Variant.ID, at, want)
		}
	}
}

// One variant of each answer is marked, as the one to use.
func TestMarkOfTheBest(t *testing.T) {
	d := chunkLike()
	table := d.variants(true)
	for i, g := range table.Groups {
		marked := slices.DeleteFunc(slices.Clone(g.Rows), func(r variantRow) bool { return !r.Advised })
		require.Len(t, marked, 1)
		assert.Equal(t, d.Summary.Results[i].Best, marked[0].Variant.ID)
	}
}

func TestAxis(t *testing.T) {
	pixel := func(l tick) float64 { y, _ := strconv.ParseFloat(l.At, 64); return y }
	rapid.Check(t, func(t *rapid.T) {
		lo := rapid.Float64Range(1e-3, 1e9).Draw(t, "lo")
		hi := lo * rapid.Float64Range(1, 1e7).Draw(t, "factor")
		for _, s := range []axis{newAxis(0, hi, 200, 20), newAxis(lo, hi, 200, 20)} {
			for _, v := range []float64{lo, hi} {
				y := s.at(v)
				require.GreaterOrEqual(t, y, 20-1e-6, "%+v: %v is at %v, off the chart", s, v, y)
				require.LessOrEqual(t, y, 200+1e-6, "%+v: %v is at %v, off the chart", s, v, y)
				require.False(t, math.IsNaN(y), "%+v: %v is at %v, off the chart", s, v, y)
			}
			require.GreaterOrEqual(t, s.at(lo), s.at(hi)-1e-6, "%+v is upside down", s)
			ticks := s.labels(count)
			require.GreaterOrEqual(t, len(ticks), 1, "%+v has %d ticks", s, len(ticks))
			require.LessOrEqual(t, len(ticks), 8, "%+v has %d ticks", s, len(ticks))
			for i := 1; i < len(ticks); i++ {
				if gap := pixel(ticks[i-1]) - pixel(ticks[i]); gap < 11 {
					t.Fatalf("%+v: ticks %v and %v are %v apart, labels would overlap", s, ticks[i-1], ticks[i], gap)
				}
			}
		}
	})
}

func TestUnits(t *testing.T) {
	for got, want := range map[string]string{
		count(0): "0", count(812): "812", count(12345): "12.3k", count(999.6): "1k", count(999600): "1M", count(1.4e6): "1.4M", count(3.14159): "3.14", count(100): "100",
		latency(812e3): "812 µs", latency(950): "950 ns", latency(1.25e6): "1.25 ms", latency(999.9e3): "1 ms", latency(2.5e9): "2.5 s", latency(0): "0 ns",
		percent(0.634): "63 %", percent(0.004): "0.4 %", percent(1): "100 %", percent(0.95): "95 %",
		memory(3 << 20): "3 MiB", seconds(0.4): "0.4 s", seconds(131): "2 min 11 s", seconds(120): "2 min", columnOf(results.MetricBytesPerSecond).format(45.2e6): "45.2",
		analysis.SettingValue("link-bandwidth", "0"): "unlimited", analysis.SettingValue("rate", "0"): "closed loop", analysis.SettingValue("clients", "0"): "0",
	} {
		assert.Equal(t, want, got)
	}
}

// A search over six variants, as many as quick has, shows the rates, the latencies measured there
// and a chart with the limit.
func TestObjectiveOfSixVariants(t *testing.T) {
	m := newMaker(5, results.ExperimentInfo{Name: "search", Question: "Which rate?", Axes: []string{"clients"}, Metric: "p99-latency-ns", Repetitions: 3, DurationS: 1})
	m.run.SLO = &results.SLO{Metric: "p99-latency-ns", LimitNs: 10e6}
	for i := range 6 {
		v := m.variant(results.RoleMeasured, 1000, 1e6, fmt.Sprintf("clients=%d", i+1))
		m.run.SLO.Rates = append(m.run.SLO.Rates, results.SearchResult{
			Variant: v.ID, Outcome: results.SearchFound, Rate: stats.Estimate{Center: 2500, Lo: 2400, Hi: 2600, N: 3}, ClosedLoopOpsPerS: 4e3,
		})
	}
	m.trials()
	m.run.Trials = m.run.Trials[:18] // three of each
	for i := range m.run.Trials {
		trial := &m.run.Trials[i]
		trial.Kind, trial.Rate, trial.Met = results.TrialSearch, 1e3*float64(trial.Repetition), new(trial.Repetition < 3)
		trial.Response["all"] = results.Latency{Count: 1000, P99Ns: int64(trial.Repetition) * 4e6}
	}
	d := m.data()
	if p := d.chart(); p == nil || len(p.Marks) != 18 || len(p.Names) != 6 || !slices.ContainsFunc(p.Lines, func(s shape) bool { return s.Class == "ln rule" }) {
		t.Errorf("no chart of six variants with the limit: %+v", p)
	}
	text := render(t, d.text)
	require.Contains(t, text, "1         2.5k  2.4k–2.6k  0 ns  8 ms?\n", "the measured p99 is missing:\n%s", text)
}

// The page marks a variant as the best only if it beats the runner-up too.
func TestBestNeedsALead(t *testing.T) {
	d := chunkLike() // the two fastest variants are 2% apart, and trials have 3% of noise
	assert.NotContains(t, render(t, d.WriteHTML), `<tr class="best">`)
	for _, trial := range d.Run.TrialsOf("v09", results.TrialMeasured) {
		trial.OpsPerS *= 1.5
	}
	d.Summary = analysis.Summarize(d.Run)
	assert.Equal(t, 1, strings.Count(render(t, d.WriteHTML), `<tr class="best">`))
}

// An error bar that reaches below the lowest median is drawn to its end, on linear and logarithmic axes.
func TestErrorBarsAreNotClipped(t *testing.T) {
	for _, highest := range []float64{120, 5000} {
		estimates := []stats.Estimate{{Center: 100, Lo: 20, Hi: 110}, {Center: highest, Lo: highest - 5, Hi: highest + 5}}
		var group variantGroup
		var line series
		for i, e := range estimates {
			summary := &analysis.VariantSummary{Metrics: map[string]stats.Estimate{"ops/s": e}}
			group.Rows = append(group.Rows, variantRow{VariantSummary: summary})
			line.points = append(line.points, point{x: float64(i), y: e})
		}
		group.addDots(columnOf("ops/s"))
		assert.InDelta(t, between(t, group.Ticks, 20), pixels(t, group.Rows[1].Dot.Lo)[0], 1, "dots up to %v", highest)

		chart := draw(newAxis(0, 1, chartLeft, chartRight), []series{line}, count)
		assert.InDelta(t, between(t, chart.YTicks, 20), pixels(t, chart.Lines[0].D)[2], 1, "chart up to %v", highest)
	}
}
