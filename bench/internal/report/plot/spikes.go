package plot

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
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
	peak := slowestInterval(worst)
	c.Takeaway = fmt.Sprintf("The peak latency was %s, between %.1f s and %.1f s.",
		phrase.Slowest(peak.MaxNs), peak.OffsetS, peak.OffsetS+worst.Series[1].OffsetS)
	addActivity(c, worst.Activity)
	addEvents(c, worst)
	c.Rules = eventRules(slices.DeleteFunc(slices.Clone(trials), func(t *results.Trial) bool { return t == worst }))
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
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(a results.NodeActivity) bool { return len(a.Spans()) == 0 })
	var slowest results.Span
	var slowestNode uint64
	for _, a := range nodes {
		c.Lanes = append(c.Lanes, chart.Lane{Label: laneLabel(a.Node)})
		for _, s := range a.Fsyncs {
			if s.DurationNs > slowest.DurationNs {
				slowest, slowestNode = s, a.Node
			}
		}
	}
	if slowest.DurationNs > 0 {
		c.Takeaway += fmt.Sprintf(" The slowest fsync took %s, from %.1f s on node %d.",
			formatSpanDuration(slowest), slowest.OffsetS, slowestNode)
	}
	scale := max(minFsyncScaleNs, float64(slowest.DurationNs))

	for _, kind := range []struct {
		name, key string // in a tooltip, and in the legend if that differs
		shape     chart.Shape
		style     chart.Style
		spans     func(*results.NodeActivity) []results.Span
	}{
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
			name: "fsync", key: "slowest fsync (full height: " + humanize.Latency(scale) + ")",
			shape: chart.Column, style: chart.Color(3),
			spans: func(a *results.NodeActivity) []results.Span { return a.Fsyncs },
		},
		{
			name: "GC pause", key: "garbage collection", shape: chart.Underline, style: chart.Color(5),
			spans: func(a *results.NodeActivity) []results.Span { return a.GarbageCollections },
		},
	} {
		isShown := false
		for i := range nodes {
			for _, s := range kind.spans(&nodes[i]) {
				isShown = true
				span := chart.Span{From: s.OffsetS, To: s.EndS(), Height: float64(s.DurationNs) / scale}
				span.Tooltip = fmt.Sprintf("%.2f s: %s, %s", s.OffsetS, kind.name, formatSpanDuration(s))
				c.Lanes[i].Marks = append(c.Lanes[i].Marks, chart.Mark{Span: span, Shape: kind.shape, Style: kind.style})
			}
		}
		if isShown {
			key := chart.Key{Text: cmp.Or(kind.key, kind.name), Sample: chart.Band, Style: kind.style}
			if kind.shape == chart.Column || kind.shape == chart.Underline {
				key.Sample = chart.Solid
			}
			c.Legend = append(c.Legend, key)
		}
	}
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
