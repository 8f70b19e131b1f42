package page

import (
	"slices"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/results"
)

// Glossary explains the terms of a page about some runs.
func Glossary(reports ...*report.Report) doc.Fold {
	hasRaftkv := func(r *report.Report) bool {
		return slices.ContainsFunc(r.Run.MeasuredVariants(), (*results.Variant).IsRaftkv)
	}
	items := terms
	if slices.ContainsFunc(reports, hasRaftkv) {
		items = slices.Concat(terms, raftkvTerms)
	}
	return doc.Fold{Title: "Glossary", Blocks: []doc.Block{doc.Properties{Layout: doc.Definitions, Items: items}}}
}

var terms = []doc.Property{
	{Name: "variant", Value: "One combination of settings."},
	{Name: "trial", Value: "One measurement of one variant on a freshly started cluster."},
	{
		Name: "repetition",
		Value: "One trial of every variant, in random order, so that changes in the machine's speed affect all " +
			"variants alike. If the trials are interleaved, their clusters run at the same time and the load " +
			"switches between them many times per second.",
	},
	{
		Name: "95% CI, min–max",
		Value: "Values are geometric means over the repetitions, and percentiles cover the operations of all " +
			"trials. With up to five repetitions, their range usually replaces the 95% confidence interval (CI).",
	},
	{
		Name: "baseline",
		Value: "The variant that the others are compared with. A change is the ratio of the two values, and " +
			"its interval is paired by repetition.",
	},
	{
		Name: "significant",
		Value: "The confidence interval of the change excludes zero and extends beyond ±2%. All intervals " +
			"of a result hold simultaneously.",
	},
	{
		Name: "equivalent",
		Value: "The change is not significant, and its whole confidence interval lies within 10% of the " +
			"baseline.",
	},
	{
		Name: "inconclusive",
		Value: "The confidence interval includes both zero and a change of more than 10%, or there are too few " +
			"repetitions.",
	},
	{
		Name:  "A/A control",
		Value: "A second cluster with the baseline's settings. Any difference between the two is noise.",
	},
	{
		Name: "latency",
		Value: "The response time: from the moment an operation was scheduled to start until its response " +
			"arrived.",
	},
	{
		Name: "closed loop, open loop",
		Value: "In a closed loop, each client waits for a response before it sends its next request. A server " +
			"stall then delays only a few operations, so tail latency is underestimated (coordinated " +
			"omission). In an open loop, requests are scheduled at a fixed rate, and a stall counts in full.",
	},
	{
		Name: "p99",
		Value: "The latency that 99% of the operations did not exceed. It is omitted if fewer than ten operations " +
			"were slower, and “failed” if more than 1% of the operations failed.",
	},
	{
		Name: "downtime",
		Value: "The longest time in which requests were waiting or failing and none succeeded, around an event or, " +
			"without events, in the whole measurement window. Under a mixed load, each operation type has a " +
			"downtime of its own, and the longest one counts. It is “none” if the leader stayed, and the longest " +
			"wait, which follows in parentheses, was that of an ordinary request.",
	},
	{
		Name: "leader CPU",
		Value: "The leader's CPU time per operation, which a simulation converts to a standard core. The number " +
			"of the leader's cores divided by this is an upper bound on throughput.",
	},
}

// raftkvTerms are about what the lab measures or sets only in raftkv.
var raftkvTerms = []doc.Property{
	{
		Name: "stage",
		Value: "A part of the latency of a write or a get. The stages add up to the mean latency of all requests, " +
			"or to that of the slowest 1%. If some values are large, these are the slowest of the size that is ranked.",
	},
	{
		Name: "join MB/s, join keys/s",
		Value: "The values and the keys in the leader's store, divided by the time that a node without them took to " +
			"catch up. “At most” means that the node had not caught up when the measurement window ended.",
	},
	{
		Name:  "election timeout",
		Value: "How long a follower waits for its leader before it starts an election: election-ticks × tick.",
	},
}
