package overview

import (
	"fmt"
	"math"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// pointlessBatching implements [Part.Pointless].
func pointlessBatching(m *experiment.Matrix) string {
	if !slices.Contains(m.Axes, "batching") {
		return "batching=" + m.Variants[0].Settings.Get("batching") + " leaves no strategies to compare"
	}
	canBatch := func(v experiment.Variant) bool {
		return v.Settings.Uses("batch-count") && v.Settings.Node.BatchCount != 1
	}
	if !slices.ContainsFunc(m.Variants, canBatch) {
		return "batch-count=1 leaves nothing to batch"
	}
	// The strategies are compared by the throughput of puts.
	return keepsOwnLoad(m, "batching", "op", "workload", "rate", "think-time")
}

// presentBatching compares the batching strategies under each load. The chart shows the first.
func presentBatching(r *report.Report) finding {
	const cpu = results.MetricLeaderCPU
	f := finding{
		setup: "The leader proposes each put alone (none), or all that are queued (greedy). It can also wait for more, " +
			"either for a fixed time (linger) or if that saves an fsync (adaptive). The experiment " +
			`"batching" also compares them on disks.`,
	}
	for _, c := range comparisonsOf(r) {
		load := phrase.Clients(c.baseline.Variant.Config["clients"])
		if len(r.Summary.Results) > 1 {
			load = r.Heading(c.result)
			f.table.AddRow(load)
		}
		t := c.table("strategy", nameWithDefault, "ops/s", tableColumn{heading: "CPU per put", metric: cpu})
		f.table.Columns = t.Columns
		f.table.Rows = append(f.table.Rows, t.Rows...)
		f.advice = phrase.Join(" ", f.advice, "With "+load+": "+c.advice())
		if f.chart == nil {
			f.chart = c.bars("throughput with "+load+" (ops/s)", nameWithDefault)
		}
		none := c.with("batching", "none")
		if c.avoidsAll(none) && none[0].Metrics[cpu].Center > c.baseline.Metrics[cpu].Center {
			f.reason = fmt.Sprintf("Without batching, each put from %s cost the leader %s of CPU time instead of %s.",
				load, value(none[0], cpu), value(c.baseline, cpu))
		}
	}
	return f
}

// pointlessAppendSizes implements [Part.Pointless].
func pointlessAppendSizes(m *experiment.Matrix) string {
	s := &m.Variants[0].Settings
	switch {
	case s.Get("storage") != "wal":
		return "storage=" + s.Get("storage") + " has no disk to wait for"
	case s.Cluster.Nodes == 1:
		return "nodes=1 has no follower to send appends to"
	}
	// The sizes of the appends are chosen for these values, these clients, and a disk that they wait for.
	return keepsOwnLoad(m, "batching", "op", "workload", "clients", "rate", "think-time", "value-size", "sync",
		"append-size", "append-count", "packing", "inflight-messages")
}

// presentAppendSizes compares limits on the entries per append with the default.
func presentAppendSizes(c comparison) finding {
	f := finding{
		setup: "An append is the message that carries log entries to a follower. Except in the default, each put is " +
			"one entry, append-size limits the entries, and one append is in flight (packing=entry inflight-messages=1).",
		table: c.table("appends", describeAppends, "ops/s",
			tableColumn{heading: "writes per fsync", metric: results.MetricWritesPerFsync}),
		chart:  c.bars("throughput (ops/s)", describeAppends),
		advice: c.advice(),
	}
	// The variants are in ascending order, so larger appends win if those to avoid come first.
	n := slices.IndexFunc(c.variants, func(v *analysis.VariantSummary) bool { return !c.avoids(v) })
	if n > 0 && c.recommendsDefault() && !slices.ContainsFunc(c.variants[n:], c.avoids) {
		f.advice = fmt.Sprintf("Keep the default's large, pipelined appends: with one append in flight, %s per append "+
			"cannot keep up with %s.",
			describeAppends(c.variants[n-1]), phrase.Clients(c.baseline.Variant.Config["clients"]))
		f.reason = "Each such append waits for one fsync, so throughput grows with the entries in it."
	}
	return f
}

// describeAppends gives the measured length of a variant's appends, as in "16 entries". The default packs
// many puts into an entry, so it is described by its limit.
func describeAppends(v *analysis.VariantSummary) string {
	if v.Variant.Baseline {
		return "up to " + v.Variant.Config["append-size"] + " (default)"
	}
	if entries := math.Round(v.Metrics[results.MetricEntriesPerAppend].Center); entries != 1 {
		return fmt.Sprintf("%.0f entries", entries)
	}
	return "1 entry"
}
