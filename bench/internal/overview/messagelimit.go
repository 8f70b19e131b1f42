package overview

import (
	"slices"
	"strings"

	"raftlab/bench/internal/answer"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/param"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// limitOf returns a variant's message-size limit, such as 4MiB.
func limitOf(v *results.Variant) string { return v.ValueOf(param.MaxMessageSize.Name) }

// pointlessLimits implements [Part.Pointless].
func pointlessLimits(m *experiment.Matrix) string {
	if m.Variants[0].Settings.Cluster.Nodes == 1 {
		return "nodes=1 has no follower to send chunks to"
	}
	// The highest limit is chosen to hold all writes of this load.
	return keepsOwnLoad(m, "message-limit", "op", "workload", "clients", "rate", "think-time", "value-size",
		"max-message-size", "chunk-size", "chunking", "peer-transport")
}

// presentLimits compares a stream with one RPC per chunk under each message-size limit.
func presentLimits(c comparison) finding {
	streams := c.with(param.TransportStream)
	rpcs := c.with(param.TransportUnary)
	c.variants = slices.Concat(streams, rpcs)
	label := func(v *answer.VariantSummary) string {
		return describeTransport(&v.Variant) + ", " + limitOf(&v.Variant)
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
			limitOf(&c.baseline.Variant) + "."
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
		limit := param.MaxMessageSize.In(measured.Config)
		ticks = append(ticks, chart.Tick{Value: limit.Mean(), Label: limit.Value})
		lines = chart.AddPoint(lines, describeTransport(measured), chart.Point{
			X:       limit.Mean(),
			Y:       v.Metrics[metric.Key],
			Tooltip: limit.Flag() + ": " + value(v, metric.Key),
		})
	}
	if ticks = slices.Compact(ticks); len(ticks) < 2 {
		return nil
	}
	plot := &chart.Chart{
		X: chart.Exact(ticks[0].Value, ticks[len(ticks)-1].Value, true, ticks),
		Y: chart.Linear(chart.Highest(lines...)).Labeled("throughput (MB/s)", phrase.Formatter(metric)),
	}
	plot.X.Title = param.MaxMessageSize.Name
	plot.AddSeries(lines...)
	return plot
}

// nameLimit names a variant in a sentence by what sets it apart from another: its limit, its transport or both.
func nameLimit(v, other *results.Variant) string {
	switch {
	case !v.DiffersIn(param.PeerTransport.Name, other):
		return limitOf(v)
	case !v.DiffersIn(param.MaxMessageSize.Name, other):
		return nameTransport(v)
	}
	return nameTransport(v) + " under a limit of " + limitOf(v)
}

// scopeOfLimit names the transport or the limit that two variants share, or returns "".
func scopeOfLimit(v, other *results.Variant) string {
	switch {
	case !v.DiffersIn(param.PeerTransport.Name, other):
		return "with " + nameTransport(v)
	case !v.DiffersIn(param.MaxMessageSize.Name, other):
		return "under a limit of " + limitOf(v)
	}
	return ""
}

// nameTransport names a variant's transport in a sentence.
func nameTransport(v *results.Variant) string {
	if v.LeaderHas(param.TransportUnary) {
		return "one RPC per chunk"
	}
	return "the stream"
}

// describeTransport says in a label how a variant sends its chunks.
func describeTransport(v *results.Variant) string {
	return strings.TrimPrefix(nameTransport(v), "the ")
}
