package report

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
)

// figure is a standalone SVG image with line charts or bars. The template "figure" draws it.
type figure struct {
	Title, Caption string
	Width, Height  int
	Panels         []panel
	Bars           []figureBar
}

// panel is a chart within a figure. X and Y are the position of its top left corner.
type panel struct {
	*chart
	X, Y int
	Keys []panelKey
}

// panelKey is an entry of a panel's legend. Y is relative to the panel.
type panelKey struct {
	legendEntry
	Y int
}

// figureBar is one row of a bar chart. A row without a Value is a heading.
type figureBar struct {
	Y                 int
	Name, Value       string
	Class             string
	End, Lo, Hi, Text string // horizontal positions; Text is that of the value
}

// The layout of a figure, in pixels. figure.gohtml uses the same values.
const (
	figureWidth   = 960
	figureHeader  = 68 // title and caption
	panelsPerRow  = 2
	panelHeading  = 20
	panelPlot     = 288
	figureRow     = 22 // of a legend or a bar chart
	figureBarLeft = 430.0
	figureBarEnd  = 850.0
)

// errNothingToDraw is returned for a run that lacks the results for a figure.
var errNothingToDraw = errors.New("the run has no results to draw")

// WriteCurvesSVG draws the run's curves as a standalone image, with one chart for each setting and
// link. It fails if the run has no curve.
func (r *Report) WriteCurvesSVG(w io.Writer, title string) error {
	var groups [][]*analysis.Curve
	curves := r.terminalCurves()
	for i := range curves {
		c := &curves[i]
		sharesChart := func(group []*analysis.Curve) bool {
			return group[0].Setting == c.Setting && r.describeLink(group[0]) == r.describeLink(c)
		}
		if j := slices.IndexFunc(groups, sharesChart); j >= 0 {
			groups[j] = append(groups[j], c)
		} else {
			groups = append(groups, []*analysis.Curve{c})
		}
	}
	if len(groups) == 0 {
		return errNothingToDraw
	}

	f := r.newFigure(title)
	for row := range slices.Chunk(groups, panelsPerRow) {
		top := f.Height + panelHeading
		for i, group := range row {
			p := panel{chart: r.sharedCurveChart(group), X: i * figureWidth / panelsPerRow, Y: top}
			for j, entry := range p.Legend {
				p.Keys = append(p.Keys, panelKey{legendEntry: entry, Y: panelPlot + figureRow/2 + j*figureRow})
			}
			f.Panels = append(f.Panels, p)
			f.Height = max(f.Height, top+panelPlot+len(p.Keys)*figureRow+figureRow/2)
		}
	}
	f.Caption = joinNonEmpty(" ", f.Caption, f.Panels[0].Caption)
	return templates.ExecuteTemplate(w, "figure", f)
}

func (r *Report) newFigure(title string) *figure {
	env := r.Run.Environment
	caption := fmt.Sprintf("Measured on %s (%s) at commit %s.",
		humanize.Plural(env.Cores, "core"), env.CPU, shortCommit(env))
	return &figure{Title: title, Caption: caption, Width: figureWidth, Height: figureHeader}
}

// describeLink describes the network between the nodes of a curve.
func (r *Report) describeLink(c *analysis.Curve) string {
	config := r.variant(c.Points[0].Variant).Variant.Config
	delay, err := time.ParseDuration(config["link-delay"])
	if err != nil || delay == 0 {
		return "Loopback"
	}
	link := "Simulated link: " + humanize.Latency(2*delay) + " round trip"
	if bandwidth := config["link-bandwidth"]; bandwidth != "" && bandwidth != "0" {
		link += ", " + bandwidth
	}
	return link
}

// sharedCurveChart plots the primary metric of curves over the same setting.
func (r *Report) sharedCurveChart(curves []*analysis.Curve) *chart {
	metric := columnOf(curves[0].Metrics[0])
	longest := slices.MaxFunc(curves, func(a, b *analysis.Curve) int { return cmp.Compare(len(a.Points), len(b.Points)) })
	var all []series
	top := 0.0
	for _, c := range curves {
		name := ""
		if variant := &r.variant(c.Points[0].Variant).Variant; c.Conditions["peer-transport"] != "" {
			transfer, _ := describeTransfer(variant)
			name = capitalize(transfer) + ", " + formatValueSize(variant)
		} else if len(curves) > 1 {
			name = r.formatConditions(c.Conditions)
		}
		for _, p := range c.Points {
			if plottedValue(&p, metric.Key) <= 0 {
				continue
			}
			e := p.Metrics[metric.Key]
			all = addPoint(all, name, point{x: p.X, y: e, tooltip: p.Value + ": " + formatWithUnit(metric, e)})
			_, hi := extent(e)
			top = max(top, hi)
		}
	}

	x := curveAxis(longest)
	y := zeroBasedAxis(top, metric.Unit)
	out := &chart{
		Title:   r.describeLink(longest),
		Caption: errorBarCaption(all),
		XTitle:  x.title(longest.Setting),
		XTicks:  curveTicks(longest, x),
	}
	out.setYAxis(y, axisTitle(metric), metric.format)
	out.addSeries(all, x, y)
	return out
}

// WriteBarsSVG draws the primary metric of each measured variant as a bar in a standalone image.
// Variants that are compared with each other share a scale. It fails if there are no variants.
func (r *Report) WriteBarsSVG(w io.Writer, title string) error {
	list := r.measuredVariants(false)
	if len(list.Groups) == 0 {
		return errNothingToDraw
	}
	metric := &list.Columns[0]
	f := r.newFigure(title)
	f.Caption += " Error bars: " + r.rangeHeading(metric.Key) + ". The baseline is gray."
	if len(list.Groups) > 1 {
		f.Caption += " Scales differ by group."
	}
	add := func(bar figureBar) {
		bar.Y = f.Height + figureRow/2
		f.Bars = append(f.Bars, bar)
		f.Height += figureRow
	}

	for _, group := range list.Groups {
		if group.Title != "" {
			add(figureBar{Name: group.Title})
		}
		top := 0.0
		for _, row := range group.Rows {
			_, hi := extent(row.Metrics[metric.Key])
			top = max(top, hi)
		}
		position := func(value float64) string {
			return formatPixel(figureBarLeft + max(0, value)/cmp.Or(top, 1)*(figureBarEnd-figureBarLeft))
		}
		for _, row := range group.Rows {
			e := row.Metrics[metric.Key]
			lo, hi := extent(e)
			bar := figureBar{Name: row.Name, Value: formatWithUnit(metric, e), Class: "c1"}
			bar.End, bar.Lo, bar.Hi, bar.Text = position(e.Center), position(lo), position(hi), position(hi)
			if row.Variant.Baseline {
				bar.Class = "baseline"
			}
			if !row.Worked() {
				bar = figureBar{Name: row.Name, Value: "failed", Text: position(0)}
			}
			add(bar)
		}
		f.Height += figureRow / 2
	}
	return templates.ExecuteTemplate(w, "figure", f)
}
