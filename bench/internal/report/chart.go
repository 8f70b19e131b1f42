package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/aclements/go-moremath/scale"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// panel is a chart: geometry in pixels of its own view box, and its description for screen readers. The template
// only draws it.
type panel struct {
	ID, Title, Desc string
	W, H            int
	XTicks, YTicks  []tick
	XLabel, YLabel  string
	Lines           []shape
	Marks           []mark
	Names           []name // of series, beside their ends
	Note            string
}

type (
	tick struct{ At, Label string }
	name struct{ X, Y, Text string }
	// shape is a path; Title is its tooltip, like that of a mark.
	shape struct{ Class, D, Title string }
	mark  struct{ Class, X, Y, Title string }
)

// Where a chart plots. page.gohtml has the same places. The names of its series are on the right.
const (
	chartLeft, chartRight = 66.0, 400.0
	chartTop, chartBottom = 12.0, 250.0
	nameGap               = 17.0
	nameWidth             = 8 // of a character
	colours               = 6
	fewestPoints          = 5 // a chart of four says no more than a table
)

// axis maps values to pixels.
type axis struct {
	scale.Quantitative
	from, to float64
}

var fewTicks = scale.TickOptions{Max: 6}

// newAxis covers some values. It is logarithmic if they differ by more than a factor of ten.
func newAxis(lo, hi, from, to float64) axis {
	lo = min(lo, hi) // without values it is infinite
	var s scale.Quantitative = &scale.Linear{Min: lo, Max: hi, Clamp: true}
	if hi > 10*lo && lo > 0 {
		s = &scale.Log{Min: lo, Max: hi, Base: 10, Clamp: true}
	}
	s.Nice(fewTicks)
	return axis{s, from, to}
}

// extent returns the range that an axis must cover to show an estimate with its whole error bar.
func extent(e stats.Estimate) (lo, hi float64) {
	if e.Hi <= e.Lo {
		return e.Center, e.Center
	}
	return min(e.Lo, e.Center), max(e.Hi, e.Center)
}

func (a axis) at(v float64) float64 { return a.from + a.Map(v)*(a.to-a.from) }

// labels returns round values with their places.
func (a axis) labels(format func(float64) string) []tick {
	var out []tick
	values, _ := a.Ticks(fewTicks)
	for _, v := range values {
		out = append(out, tick{px(a.at(v)), format(v)})
	}
	return out
}

// px writes a coordinate, short.
func px(v float64) string { return strconv.FormatFloat(math.Round(100*v)/100, 'f', -1, 64) }

// series is a line of a chart. One with a class is drawn in its style, without marks and a name.
type series struct {
	name, class string
	points      []point
}

type point struct {
	x      float64
	y      stats.Estimate
	title  string
	hollow bool
}

// chart returns latency over the rate for a run with an objective, else the deciding figure over clients or value
// size. It is nil in runs that compare settings: their table has dots.
func (d *Report) chart() *panel {
	p := d.loadChart()
	if d.Run.SLO != nil {
		p = d.objectiveChart(d.Run.SLO)
	}
	if p == nil || len(p.Marks) < fewestPoints || len(p.Names) > colours {
		return nil
	}
	return p
}

// loadChart has a line for each answer of an experiment on load alone, else it is nil.
func (d *Report) loadChart() *panel {
	load := analysis.LoadAxis(d.Run)
	if load == "" || len(d.Summary.Results) == 0 {
		return nil
	}
	c := columnOf(d.Summary.Results[0].Metric)
	var all []series
	var loads []float64
	for _, a := range d.Summary.Results {
		for _, id := range a.Variants {
			v := d.variant(id)
			if y := v.Metrics[c.Key]; !v.Failed && y.Center > 0 {
				title := fmt.Sprintf("%s: %s %s", d.name(v), analysis.ShowEstimate(&c.Metric, y), span(y, c.format))
				at := analysis.Number(v.Variant.Params[load])
				all, loads = addPoint(all, d.conditions(a.Conditions), point{x: at, y: y, title: title}), append(loads, at)
			}
		}
	}
	all = slices.DeleteFunc(all, func(s series) bool { return len(s.points) < 2 }) // the table has them
	if len(all) == 0 {
		return nil
	}
	x := axis{&scale.Log{Min: slices.Min(loads), Max: slices.Max(loads), Base: 2}, chartLeft, chartRight}
	p := draw(x, all, c.format)
	p.XLabel, p.YLabel = load, c.Title
	for _, value := range valuesOf(d.Run.MeasuredVariants(), load) {
		p.XTicks = append(p.XTicks, tick{px(x.at(analysis.Number(value))), value})
	}
	return p
}

// objectiveChart has a mark for each trial of a search, hollow where the objective was missed, and a line at its
// limit.
func (d *Report) objectiveChart(o *results.SLO) *panel {
	most := 0.0
	var all []series
	for _, t := range d.Run.TrialsOf("", results.TrialSearch) {
		if ns := o.Latency(t.Response); t.Met != nil && ns > 0 {
			title := fmt.Sprintf("%s ops/s: %s", count(t.Rate), columnOf(o.Metric).format(ns))
			mark := point{x: t.Rate, y: stats.Estimate{Center: ns}, title: title, hollow: !*t.Met}
			all, most = addPoint(all, d.name(d.variant(t.Variant)), mark), max(most, t.Rate)
		}
	}
	limit := stats.Estimate{Center: float64(o.LimitNs)}
	x := newAxis(0, most, chartLeft, chartRight)
	p := draw(x, append(all, series{class: "rule", points: []point{{x: 0, y: limit}, {x: most, y: limit}}}), latency)
	p.XTicks, p.XLabel, p.YLabel = x.labels(count), "operations per second", "response time"
	p.Note += "Each mark is one measurement at a fixed rate: filled if it met " + o.String() + ", the dashed line, " +
		"hollow if not."
	return p
}

func addPoint(all []series, name string, p point) []series {
	i := slices.IndexFunc(all, func(s series) bool { return s.name == name })
	if i < 0 {
		return append(all, series{name: name, points: []point{p}})
	}
	all[i].points = append(all[i].points, p)
	return all
}

// draw makes a chart of series. Those without points are left out.
func draw(x axis, all []series, format func(float64) string) *panel {
	p := &panel{ID: "chart", W: chartRight + nameGap, H: chartBottom + 26}
	all = slices.DeleteFunc(all, func(s series) bool { return len(s.points) == 0 })
	lo, hi := math.Inf(1), 0.0
	for _, s := range all {
		slices.SortStableFunc(s.points, func(a, b point) int { return cmp.Compare(a.x, b.x) })
		for _, pt := range s.points {
			if pt.y.Center >= float64(results.FailedLatencyNs) {
				p.Note = "Failed operations are at the top. "
				continue
			}
			from, to := extent(pt.y)
			lo = min(lo, from)
			hi = max(hi, to)
		}
	}
	if hi <= 10*lo { // else the axis is logarithmic
		lo = 0
	}
	y := newAxis(lo, hi, chartBottom, chartTop)
	p.YTicks = y.labels(format)
	end := func(s series) float64 { return s.points[len(s.points)-1].y.Center }
	slices.SortStableFunc(all, func(a, b series) int { return cmp.Compare(end(b), end(a)) })
	below, words := 0.0, []string{} // the names so far, and the descriptions of marks
	for _, s := range all {
		class, op, path := s.class, "M", ""
		if class == "" {
			class = fmt.Sprintf("c%d", len(p.Names)%colours+1)
		}
		for _, pt := range s.points {
			left, top := px(x.at(pt.x)), y.at(pt.y.Center)
			path += op + left + " " + px(top)
			op = "L"
			if pt.y.Hi > pt.y.Lo {
				p.Lines = append(p.Lines, shape{"wh " + class, fmt.Sprintf("M%s %sV%s", left, px(y.at(pt.y.Hi)), px(y.at(pt.y.Lo))), ""})
			}
			if pt.title != "" {
				p.Marks = append(p.Marks, mark{class + map[bool]string{true: " hollow"}[pt.hollow], left, px(top), pt.title})
				words = append(words, pt.title)
			}
		}
		p.Lines = append(p.Lines, shape{"ln " + class, path, s.name})
		if s.class != "" {
			continue
		}
		last := y.at(end(s))
		below = max(last, below+nameGap)
		p.Names = append(p.Names, name{px(chartRight + 17), px(below), s.name})
		from := px(x.at(s.points[len(s.points)-1].x))
		p.Lines = append(p.Lines, shape{"wh dash " + class, fmt.Sprintf("M%s %sL%v %s", from, px(last), chartRight+14, px(below)), ""})
		p.W, p.H = max(p.W, int(chartRight)+25+nameWidth*len(s.name)), max(p.H, int(below+nameGap))
	}
	p.Desc = strings.Join(words, "; ")
	return p
}

// timeline draws throughput and response times of a variant's windows, a line a repetition; nil without a time series.
func (d *Report) timeline(variant string) []*panel {
	var rates, times []series
	var events []shape
	x := newAxis(0, d.Run.Experiment.DurationS, chartLeft, chartRight)
	for _, t := range d.Run.TrialsOf(variant, results.TrialMeasured) {
		window := analysis.Window(t)
		if len(window) < fewestPoints {
			continue
		}
		class := map[bool]string{true: "c1", false: "c1 thin"}[t.Outcome == results.OutcomeOK]
		ops, p50, p99 := series{class: class}, series{class: class}, series{class: "dash c2"}
		length := window[1].OffsetS
		for _, p := range window {
			add := func(s *series, y float64) {
				s.points = append(s.points, point{x: p.OffsetS + length/2, y: stats.Estimate{Center: y}})
			}
			add(&ops, float64(p.Operations)/length)
			if p.P50Ns > 0 {
				add(&p50, float64(p.P50Ns))
				add(&p99, float64(p.P99Ns))
			}
		}
		rates, times = append(rates, ops), append(times, p50, p99)
		for _, e := range t.Events {
			title := fmt.Sprintf("repetition %d: %s at %.2f s", t.Repetition, e.Description, e.OffsetS)
			events = append(events, shape{"rule", fmt.Sprintf("M%s %vV%v", px(x.at(e.OffsetS)), chartTop, chartBottom), title})
		}
	}
	if len(rates) == 0 {
		return nil
	}
	panels := []*panel{draw(x, rates, count), draw(x, times, latency)}
	for i, title := range []string{"Operations per second, over time", "Response time, over time: p50 and, dashed, p99"} {
		p := panels[i]
		p.ID, p.Title, p.XTicks, p.Lines = fmt.Sprint("time-", variant, "-", i), title, x.labels(seconds), append(p.Lines, events...)
	}
	panels[0].Note = "One line per repetition. Lines that slope or lie apart: the window was not steady."
	return panels
}
