package overview

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
)

// limitOf returns a variant's message-size limit, such as 4MiB.
func limitOf(v *results.Variant) string { return v.ValueOf(param.MaxMessageSize.Name) }

// pointlessLimits implements [Part.Pointless].
func pointlessLimits(m *experiment.Matrix) string {
	if m.Variants[0].Spec().Cluster.Nodes == 1 {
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
		tables:       []doc.Table{c.table("transport, size limit", label, "MB/s", c.latency())},
		chart:        c.lines("Throughput by size limit", param.MaxMessageSize.Name, describeTransport, limitOf),
		advice:       c.advice(),
		diagramLabel: label,
	}
	if len(streams) > 0 && c.recommendsDefault() && c.avoidsAll(rpcs) && !slices.ContainsFunc(streams, c.avoids) {
		f.advice = "Send the chunks on a stream, and keep gRPC's default limit of " +
			limitOf(&c.baseline.Variant) + "."
		f.reason = "Unary RPCs wait a round trip after each chunk."
		f.summary = summarizeLimits(c)
	}
	return f
}

// summarizeLimits recommends the stream, and says what a low limit costs each transport. It returns "" unless
// both are known. The cost for unary RPCs grows with the round trip.
func summarizeLimits(c comparison) string {
	stream, rpcs := c.declared(param.TransportStream), c.declared(param.TransportUnary)
	lossOfStream, lossOfRPCs := describeDecrease(stream), describeDecrease(rpcs)
	if lossOfStream == "" || lossOfRPCs == "" {
		return ""
	}
	text := fmt.Sprintf("Stream the chunks. From a limit of %s to %s, throughput falls by %s, or by %s with unary RPCs",
		limitOf(c.Run.Variant(stream.Baseline)), limitOf(c.Run.Variant(stream.Variant)), lossOfStream, lossOfRPCs)
	return phrase.Join(" over a round trip of ", text, formatRoundTrip(&c.baseline.Variant)) + "."
}

// describeTransport says in a label how a variant sends its chunks.
func describeTransport(v *results.Variant) string {
	if v.LeaderHas(param.TransportUnary) {
		return "one RPC per chunk"
	}
	return "stream"
}
