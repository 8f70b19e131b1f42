package main

import (
	"fmt"
	"regexp"
	"slices"

	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// line is a curve of throughput by chunk size, with the labels of some of its points.
type line struct {
	selector string // see [excerpt.Where]
	labels   []lineLabel
}

// lineLabel is a text at the point of a chunk size.
type lineLabel struct {
	chunkSize, text    string
	isBelow, isCeiling bool
}

func transportsImage(e excerpt) (*chart.Image, error) {
	return linesImage(e,
		line{selector: "peer-transport=stream", labels: []lineLabel{
			{chunkSize: "256KiB", text: "Chunks on a stream"},
		}},
		line{selector: "peer-transport=unary", labels: []lineLabel{
			{chunkSize: "256KiB", text: "One RPC per chunk:\neach waits for a round trip", isBelow: true},
			{chunkSize: "256KiB", text: "simulated ceiling", isCeiling: true},
		}},
	)
}

func cliffImage(e excerpt) (*chart.Image, error) {
	const cliff = "Generated code (codec=proto):\nabove 32 KiB, grpc-go's buffer pool\nzeroes 1 MiB for each message"
	return linesImage(e,
		line{selector: "codec=zero-copy", labels: []lineLabel{
			{chunkSize: "256KiB", text: "raftkv's own pool (codec=zero-copy)"},
		}},
		line{selector: "codec=proto", labels: []lineLabel{
			{chunkSize: "64KiB", text: cliff, isBelow: true},
		}},
	)
}

// linesImage draws lines that have the same chunk sizes, and any ceilings as dashed lines. It fails unless
// each line selects one curve, which has the points that it labels.
func linesImage(e excerpt, lines ...line) (*chart.Image, error) {
	const headroom = 1.08 // for a label above the highest point
	metric := results.MetricByKey(results.MetricBytesPerSecond)
	c := &chart.Chart{}
	img := &chart.Image{Lines: c}
	var ceilingNote string
	for i, l := range lines {
		selected, err := e.Where(l.selector)
		if err != nil {
			return nil, err
		}
		group := &selected.groups[0]
		if len(selected.groups) > 1 || group.curve == nil {
			return nil, fmt.Errorf("%s does not select one curve", l.selector)
		}
		measured, ceiling := group.series(metric, chart.Color(i))
		if len(ceiling.Points) > 0 {
			c.AddSeries(ceiling)
			ceilingNote = "Solid: measured on an emulated link."
		}
		c.AddSeries(measured)
		c.X = plot.CurveAxis(group.curve)
		for _, label := range l.labels {
			s := measured
			if label.isCeiling {
				s = ceiling
			}
			at := "chunk-size=" + label.chunkSize
			j := slices.IndexFunc(group.rows, func(row variantRow) bool { return row.matches(at) })
			if j < 0 || j >= len(s.Points) {
				return nil, fmt.Errorf("%s has no point at %s for the label %q", l.selector, at, label.text)
			}
			img.Annotations = append(img.Annotations,
				chart.Annotation{At: s.Points[j], Text: label.text, Style: s.Style, Below: label.isBelow})
		}
	}

	c.X.Title = "Chunk size"
	for i, tick := range c.X.Ticks {
		c.X.Ticks[i].Label = spaceUnit(tick.Label)
	}
	c.Y = chart.Linear(headroom * chart.Highest(c.Series...))
	c.Y.Format = func(y float64) string { return phrase.WithUnit(metric, stats.Estimate{Center: y}) }
	img.Footer = footer(e.r, ceilingNote, plot.ErrorBarCaption(c.Series))
	return img, nil
}

// series returns a point for each row of a curve, and one for each ceiling.
func (g *variantGroup) series(metric *results.Metric, style chart.Style) (measured, ceiling chart.Series) {
	measured.Style = style
	ceiling.Style = style.Dashed()
	for _, row := range g.rows {
		p := g.curve.Point(row.Variant.ID)
		y := row.Metrics[metric.Key]
		tooltip := p.Value + ": " + phrase.WithUnit(metric, y)
		measured.Points = append(measured.Points, chart.Point{X: p.X, Y: y, Tooltip: tooltip})
		if row.ceiling != nil {
			y = stats.Estimate{Center: row.ceiling.Metrics[metric.Key].Center}
			ceiling.Points = append(ceiling.Points, chart.Point{X: p.X, Y: y})
		}
	}
	return measured, ceiling
}

var numberWithUnit = regexp.MustCompile(`^([\d.]+)([\pL/]+)$`)

// spaceUnit separates the label of a tick from its unit, as in prose: "4MiB" becomes "4 MiB".
func spaceUnit(value string) string { return numberWithUnit.ReplaceAllString(value, "$1 $2") }
