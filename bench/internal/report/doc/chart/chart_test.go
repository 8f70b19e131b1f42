package chart

import (
	"encoding/xml"
	"fmt"
	"html/template"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
)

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
		for _, a := range []Axis{Linear(hi), Log(lo, hi), Fit(lo, hi)} {
			require.LessOrEqual(t, a.At(0), lo*(1+epsilon))
			require.GreaterOrEqual(t, a.At(1), hi*(1-epsilon))
			r := a.Labeled("", humanize.Count).place(bottom, top, 0)
			require.LessOrEqual(t, r.pixel(lo), bottom+epsilon)
			require.LessOrEqual(t, r.pixel(hi), r.pixel(lo)+epsilon)
			require.GreaterOrEqual(t, r.pixel(hi), top-epsilon)

			ticks := r.ticks(minYTickGap)
			require.NotEmpty(t, ticks)
			require.LessOrEqual(t, len(ticks), 12)
			for i := 1; i < len(ticks); i++ {
				gap := r.pixel(ticks[i-1].Value) - r.pixel(ticks[i].Value)
				require.GreaterOrEqual(t, gap, 11.0, "the labels of %v and %v overlap", ticks[i-1], ticks[i])
			}
		}
	})
}

// wellFormed checks that a drawing parses, which it would not if it failed to escape "<&>".
func wellFormed[T string | template.HTML](t *testing.T, markup T) string {
	t.Helper()
	require.NoError(t, xml.Unmarshal([]byte(markup), new(struct{})))
	assert.NotContains(t, markup, "NaN")
	return string(markup)
}

// everyMark has axes on which one unit is one tenth of the plot.
func everyMark() *Chart {
	c := &Chart{
		Title: "<&>", Takeaway: "<&>", Caption: "<&>",
		X:        Linear(10).Labeled("<&>", humanize.Count),
		Y:        Linear(10).Labeled("<&>", humanize.Count),
		Bins:     []Span{{From: 0, To: 5, Height: 5, Tooltip: "<&>"}},
		Outages:  []Span{{From: 5, To: 5}},
		Callouts: []Rule{{X: 5, Label: "<&>"}, {X: 5, Label: "<&>"}},
		Rules:    []Rule{{X: 10}},
	}
	c.AddSeries(Series{Name: "<&>", Band: true, Points: []Point{
		{X: 0, Y: stats.Estimate{Center: 0}},
		{X: 5, XHi: 10, Y: stats.Estimate{Center: 5, Hi: 10}, Tooltip: "<&>", Label: "<&>", Hollow: true},
	}})
	return c
}

func TestPlot(t *testing.T) {
	c := everyMark()
	wellFormed(t, c.HTML())
	var paths []string
	for _, p := range newPlot(c).Paths {
		paths = append(paths, p.Class+": "+p.D)
	}
	assert.Equal(t, []string{
		"solid c1: M84.5 240V131H264.5V240Z",
		"band outage: M265 240V22H266V240Z", // at least one pixel wide
		"rule: M265 240V22L298.5 18",        // moved away from the other label
		"rule: M265 240V22L265 18",
		"band c1: M265 240L84 240L84 240L265 22Z",
		"whisker c1: M265 22V240",
		"line c1: M84 240L265 131",
		"whisker c1: M84 131H446",
		"rule: M446 22V240",
	}, paths)
	want := marker{Class: "c1 hollow", Shape: markerShapes[Color(0)], X: "265", Y: "131", Title: "<&>"}
	assert.Equal(t, []marker{want}, newPlot(c).Markers)
}

func TestSeriesDifferInMoreThanColor(t *testing.T) {
	shapes := map[string]bool{}
	for i := range MaxSeries {
		shapes[markerShapes[Color(i)]] = true
	}
	assert.Len(t, shapes, MaxSeries)
	assert.NotContains(t, shapes, "")
}

func TestChosenTicksDoNotOverlap(t *testing.T) {
	x := Exact(1, 1024, true, []Tick{{1, "1KiB"}, {1.1, "1.1KiB"}, {32, "32KiB"}, {1024, "1MiB"}})
	x.Title = "size"
	p := newPlot(&Chart{X: x, Y: everyMark().Y})
	assert.Equal(t, []placedTick{{"96", "1KiB"}, {"265", "32KiB"}, {"434", "1MiB"}}, p.XTicks)
	assert.Equal(t, "size, log scale", p.XTitle)
}

func TestStackedBars(t *testing.T) {
	c := &Chart{X: Linear(4).Labeled("", humanize.Count), Bars: []Bar{{
		Label:    "<&>",
		Segments: []Segment{{Name: "queue", Length: 0.4}, {Name: "commit", Length: 3.4}, {Name: "apply", Length: 0.2}},
	}}}
	wellFormed(t, c.HTML())
	var segments []string
	for _, s := range newStacks(c).Bars[0].Segments {
		segments = append(segments, fmt.Sprint(s.Left, "+", s.Width, " ", s.FitsWide, s.FitsPhone))
	}
	assert.Equal(t, []string{"0+10 true false", "10+85 true true", "95+5 false false"}, segments)
}

func drawImage(t *testing.T, img Image) string {
	t.Helper()
	var b strings.Builder
	require.NoError(t, img.WriteSVG(&b))
	return wellFormed(t, b.String())
}

func TestImageHasThePlotOfThePage(t *testing.T) {
	c := everyMark()
	c.Takeaway, c.Caption = "the takeaway", "the caption"
	c.Legend = append(c.Legend, Key{Text: "an event", Symbol: "7"}, Key{Text: "an outage", Sample: Band, Style: Outage})
	svg := drawImage(t, Image{Title: "<&>", Subtitle: "<&>", Footer: "<&>", Charts: []*Chart{c}})
	assert.Contains(t, svg, execute("plot", &figure{Chart: c, Plot: newPlot(c)}))
	for _, text := range []string{"the takeaway", "the caption", "7", "an event", "an outage"} {
		assert.Contains(t, svg, ">"+text+"</text>")
	}
	assert.Equal(t, 2, strings.Count(svg, `class="band outage"`), "in the plot and in the legend")
}

func TestImageOfBars(t *testing.T) {
	bars := func(label string) Image {
		return Image{Charts: []*Chart{{X: Linear(4).Labeled("ops/s", humanize.Count), Bars: []Bar{
			{Label: label, Text: "two", Segments: []Segment{{Style: Rest, Length: 2}}, Lo: 1, Hi: 4},
			{Label: "<&>", Text: "failed"},
		}}}}
	}
	svg := drawImage(t, bars("short"))
	assert.Regexp(t, `class="bar rest" d="M68 [\d.]+H426.4"`, svg, "half of the axis")
	assert.Regexp(t, `class="range" d="M247.2 [\d.]+H784.8"`, svg)
	for _, text := range []string{"short", "two", "failed", "4", "ops/s"} {
		assert.Contains(t, svg, ">"+text+"</text>")
	}
	assert.Contains(t, drawImage(t, bars(strings.Repeat("long ", 50))), `class="bar rest" d="M392 `, "labels wrap")
}

func TestImageWrapsALongSubtitle(t *testing.T) {
	assert.Contains(t, drawImage(t, Image{Subtitle: strings.Repeat("x", 120) + ", keys=100"}), ">keys=100<")
}
