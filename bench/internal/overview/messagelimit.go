package overview

import (
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

const limitSetting = "max-message-size"

// pointlessLimits implements [Part.Pointless].
func pointlessLimits(m *experiment.Matrix) string {
	if m.Variants[0].Settings.Cluster.Nodes == 1 {
		return "nodes=1 has no follower to send chunks to"
	}
	// The highest limit is chosen to hold all writes of this load.
	return keepsOwnLoad(m, "message-limit", "op", "workload", "clients", "rate", "think-time", "value-size",
		limitSetting, "chunk-size", "chunking", "peer-transport")
}

// presentLimits compares a stream with one RPC per chunk under each message-size limit.
func presentLimits(c comparison) finding {
	streams := c.with("peer-transport", "stream")
	rpcs := c.with("peer-transport", "unary")
	c.variants = slices.Concat(streams, rpcs)
	label := func(v *analysis.VariantSummary) string {
		return describeTransport(&v.Variant) + ", " + v.Variant.Config[limitSetting]
	}
	f := finding{
		setup: "Each chunk is as large as the limit allows. The leader sends the chunks on a stream (the default), " +
			"or makes one RPC per chunk (peer-transport=unary).",
		table:  c.table("transport, size limit", label, "MB/s", c.latency()),
		chart:  limitsChart(c),
		advice: c.advice(),
	}
	if len(streams) > 0 && c.recommendsDefault() && c.avoidsAll(rpcs) && !slices.ContainsFunc(streams, c.avoids) {
		f.advice = "Send the chunks on a stream, and keep gRPC's default limit of " +
			c.baseline.Variant.Config[limitSetting] + "."
		f.reason = "Unary RPCs wait a round trip after each chunk."
	}
	return f
}

// limitsChart has a line for each transport. It returns nil unless at least two limits have a value.
func limitsChart(c comparison) *chart.Chart {
	metric := results.MetricByKey(c.result.Metric)
	var lines []chart.Series
	var ticks []chart.Tick
	for _, measured := range c.Run.MeasuredVariants() { // in the order of their limits
		v := c.Variant(measured.ID)
		if !v.Worked() {
			continue
		}
		limit := measured.Config[limitSetting]
		ticks = append(ticks, chart.Tick{Value: analysis.LoadValue(limit), Label: limit})
		lines = chart.AddPoint(lines, describeTransport(measured), chart.Point{
			X:       analysis.LoadValue(limit),
			Y:       v.Metrics[metric.Key],
			Tooltip: phrase.Setting(limitSetting, limit) + ": " + value(v, metric.Key),
		})
	}
	if ticks = slices.Compact(ticks); len(ticks) < 2 {
		return nil
	}
	format := func(y float64) string { return phrase.Value(metric, y) }
	plot := &chart.Chart{
		X: chart.Exact(ticks[0].Value, ticks[len(ticks)-1].Value, true, ticks),
		Y: chart.Linear(chart.Highest(lines...)).Labeled("throughput (MB/s)", format),
	}
	plot.X.Title = limitSetting
	plot.AddSeries(lines...)
	return plot
}

// nameLimit names a variant in a sentence by what sets it apart from another: its limit, its transport or both.
func nameLimit(v, other *results.Variant) string {
	switch {
	case !v.DiffersIn("peer-transport", other):
		return v.Config[limitSetting]
	case !v.DiffersIn(limitSetting, other):
		return nameTransport(v)
	}
	return nameTransport(v) + " under a limit of " + v.Config[limitSetting]
}

// scopeOfLimit names the transport or the limit that two variants share, or returns "".
func scopeOfLimit(v, other *results.Variant) string {
	switch {
	case !v.DiffersIn("peer-transport", other):
		return "with " + nameTransport(v)
	case !v.DiffersIn(limitSetting, other):
		return "under a limit of " + v.Config[limitSetting]
	}
	return ""
}

// nameTransport names a variant's transport in a sentence.
func nameTransport(v *results.Variant) string {
	if v.LeaderSetting("peer-transport") == "unary" {
		return "one RPC per chunk"
	}
	return "the stream"
}

// describeTransport says in a label how a variant sends its chunks.
func describeTransport(v *results.Variant) string {
	return strings.TrimPrefix(nameTransport(v), "the ")
}
