package plot

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/results"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// minFsyncScaleNs is the least that the height of a lane stands for, so that noise looks like noise.
const minFsyncScaleNs = 10e6

// latencyOverTime plots the latency of trials that have time series. Below it, it shows what the nodes
// did in the trial with the highest latency. It returns nil if no operation has completed.
func latencyOverTime(trials []*results.Trial, x chart.Axis) *chart.Chart {
	var medians, tails, maxima []chart.Series
	for _, t := range trials {
		s := newTrialSeries(t)
		medians = append(medians, s.p50)
		tails = append(tails, s.p99)
		maxima = append(maxima, s.max)
	}
	if len(chart.Points(maxima)) == 0 {
		return nil
	}
	c := lineChart("Latency over time", x, slices.Concat(maxima, tails, medians), "latency", humanize.Latency[float64])
	for i, lines := range [][]chart.Series{medians, tails, maxima} {
		if len(chart.Points(lines)) > 0 {
			name := []string{"p50", "p99", "max"}[i]
			c.Legend = append(c.Legend, chart.Key{Text: name, Sample: chart.PlainLine, Style: chart.Color(i)})
		}
	}

	worst := slices.MaxFunc(trials, func(a, b *results.Trial) int {
		return cmp.Compare(slowestInterval(a).MaxNs, slowestInterval(b).MaxNs)
	})
	addActivity(c, worst.Activity)
	addEvents(c, worst)
	c.Rules = eventRules(xslices.Without(trials, worst))
	if len(trials) > 1 && len(c.Lanes)+len(c.Callouts) > 0 {
		c.AddCaption(fmt.Sprintf("The lines show all repetitions. The lanes and markers show repetition %d, "+
			"which had the highest peak.", worst.Repetition))
	}
	return c
}

// slowestInterval returns the interval of a trial's window in which its slowest request ended.
func slowestInterval(t *results.Trial) results.Point {
	return slices.MaxFunc(t.SeriesInWindow(), func(a, b results.Point) int { return cmp.Compare(a.MaxNs, b.MaxNs) })
}

// addActivity gives a chart a lane for each node that has something to show.
func addActivity(c *chart.Chart, nodes []results.NodeActivity) {
	nodes = xslices.Filter(nodes, func(a results.NodeActivity) bool { return len(a.Spans()) > 0 })
	for _, a := range nodes {
		c.Lanes = append(c.Lanes, chart.Lane{Label: laneLabel(a.Node)})
	}
	slowest, slowestNode := slowestFsync(nodes)
	if slowest.DurationNs > 0 {
		c.Takeaway = fmt.Sprintf("The slowest fsync took %s, from %.1f s on node %d.",
			formatSpanDuration(slowest), slowest.OffsetS, slowestNode)
	}

	fullHeightNs := max(minFsyncScaleNs, float64(slowest.DurationNs))
	for _, kind := range activityKinds(fullHeightNs) {
		isShown := false
		for i := range nodes {
			for _, s := range kind.spans(&nodes[i]) {
				isShown = true
				c.Lanes[i].Marks = append(c.Lanes[i].Marks, kind.mark(s, fullHeightNs))
			}
		}
		if isShown {
			c.Legend = append(c.Legend, kind.legendKey())
		}
	}
}

// slowestFsync returns the longest fsync of any node, or the zero Span if there was none.
func slowestFsync(nodes []results.NodeActivity) (slowest results.Span, node uint64) {
	for _, a := range nodes {
		for _, s := range a.Fsyncs {
			if s.DurationNs > slowest.DurationNs {
				slowest, node = s, a.Node
			}
		}
	}
	return slowest, node
}

// activityKind says how a lane shows one of the things that a node does.
type activityKind struct {
	name, key string // in a tooltip, and in the legend if that differs
	shape     chart.Shape
	style     chart.Style
	spans     func(*results.NodeActivity) []results.Span
}

// activityKinds returns the kinds in the order in which they are drawn. An fsync of fullHeightNs fills its lane.
func activityKinds(fullHeightNs float64) []activityKind {
	return []activityKind{
		{
			name: "not observed", shape: chart.Shade, style: chart.Rest,
			spans: func(a *results.NodeActivity) []results.Span { return a.Unobserved },
		},
		{
			name: "saving a snapshot", shape: chart.LowerHalf, style: chart.Color(1).Strong(),
			spans: func(a *results.NodeActivity) []results.Span { return a.SnapshotsSaved },
		},
		{
			name: "sending a snapshot", shape: chart.UpperHalf, style: chart.Color(0).Strong(),
			spans: func(a *results.NodeActivity) []results.Span { return a.SnapshotsSent },
		},
		{
			name: "fsync", key: "slowest fsync (full height: " + humanize.Latency(fullHeightNs) + ")",
			shape: chart.Column, style: chart.Color(3),
			spans: func(a *results.NodeActivity) []results.Span { return a.Fsyncs },
		},
		{
			name: "GC pause", key: "garbage collection", shape: chart.Underline, style: chart.Color(5),
			spans: func(a *results.NodeActivity) []results.Span { return a.GarbageCollections },
		},
	}
}

func (k activityKind) mark(s results.Span, fullHeightNs float64) chart.Mark {
	span := chart.Span{From: s.OffsetS, To: s.EndS(), Height: float64(s.DurationNs) / fullHeightNs}
	span.Tooltip = fmt.Sprintf("%.2f s: %s, %s", s.OffsetS, k.name, formatSpanDuration(s))
	return chart.Mark{Span: span, Shape: k.shape, Style: k.style}
}

func (k activityKind) legendKey() chart.Key {
	key := chart.Key{Text: cmp.Or(k.key, k.name), Sample: chart.Band, Style: k.style}
	if k.shape == chart.Column || k.shape == chart.Underline {
		key.Sample = chart.Solid
	}
	return key
}

func laneLabel(node uint64) string {
	if node == 0 {
		return "all nodes"
	}
	return fmt.Sprint("node ", node)
}

func formatSpanDuration(s results.Span) string {
	if s.Unfinished {
		return "at least " + humanize.Latency(s.DurationNs)
	}
	return humanize.Latency(s.DurationNs)
}
