package overview

import (
	"fmt"
	"math"
	"slices"

	"raftlab/bench/internal/answer"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/param"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// pointlessBatching implements [Part.Pointless].
func pointlessBatching(m *experiment.Matrix) string {
	if !slices.Contains(m.Axes, param.Batching.Name) {
		return param.Batching.In(m.Variants[0].Config).Flag() + " leaves no strategies to compare"
	}
	canBatch := func(v experiment.Variant) bool {
		return v.Settings.Uses(param.BatchCount.Name) && v.Settings.Node.BatchCount != 1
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
		setup: "The leader proposes each put alone (none), proposes all queued puts together (greedy), waits a " +
			"fixed time for more puts (linger), or waits only when that saves an fsync (adaptive).",
	}
	tables := doc.Section{Attached: true}
	for _, c := range comparisonsOf(r) {
		load := param.Clients.In(c.baseline.Variant.Config).Label()
		if len(r.Answer.Results) > 1 {
			load = r.Heading(c.result)
		}
		t := c.table("with "+load, nameWithDefault, "ops/s", c.latency(), tableColumn{heading: "CPU per put", metric: cpu})
		tables.Blocks = append(tables.Blocks, t)
		f.advice = phrase.Join(" ", f.advice, "With "+load+": "+c.advice())
		if f.chart == nil {
			f.chart = c.bars("throughput with "+load+" (ops/s)", nameWithDefault)
		}
		none := c.with(param.BatchingNone)
		if c.avoidsAll(none) && none[0].Metrics[cpu].Center > c.baseline.Metrics[cpu].Center {
			f.reason = fmt.Sprintf("Batching cut the leader's CPU time per put from %s to %s with %s.",
				value(none[0], cpu), value(c.baseline, cpu), load)
		}
	}
	f.table = tables
	return f
}

// pointlessAppendSizes implements [Part.Pointless].
func pointlessAppendSizes(m *experiment.Matrix) string {
	v := &m.Variants[0]
	switch storage := param.Storage.With(v.Settings.Node.Storage); {
	case storage != param.StorageWAL:
		return storage.Flag() + " has no disk to wait for"
	case v.Settings.Cluster.Nodes == 1:
		return "nodes=1 has no follower to send appends to"
	}
	// The sizes of the appends are chosen for these values, these clients, and a disk that they wait for.
	return keepsOwnLoad(m, "batching", "op", "workload", "clients", "rate", "think-time", "value-size", "sync",
		"append-size", "append-count", "packing", "inflight-messages")
}

// presentAppendSizes compares limits on the entries per append with the default.
func presentAppendSizes(c comparison) finding {
	f := finding{
		setup: "An append carries log entries to a follower. The default sends large appends without waiting for " +
			"responses. The other rows send one small append at a time (inflight-messages=1), with one put per entry " +
			"(packing=entry).",
		table: c.table("appends", describeAppends, "ops/s", c.latency(),
			tableColumn{heading: "writes per fsync", metric: results.MetricWritesPerFsync}),
		chart:  c.bars("throughput (ops/s)", describeAppends),
		advice: c.advice(),
		aside: "On a slow disk, also try batching=adaptive. It raises throughput if clients write without pausing, " +
			`but can raise p99 by half. To measure it, use "raftbench run batching".`,
	}
	// The variants are in ascending order, so larger appends win if those to avoid come first.
	n := slices.IndexFunc(c.variants, func(v *answer.VariantSummary) bool { return !c.avoids(v) })
	if n > 0 && c.recommendsDefault() && !slices.ContainsFunc(c.variants[n:], c.avoids) {
		f.advice = fmt.Sprintf("Keep the default's large, pipelined appends. Sent one at a time, appends of %s "+
			"cannot keep up with %s, because each append waits for an fsync.",
			describeAppends(c.variants[n-1]), param.Clients.In(c.baseline.Variant.Config).Label())
	}
	return f
}

// describeAppends gives the measured length of a variant's appends, as in "16 entries". The default packs
// many puts into an entry, so it is described by its limit.
func describeAppends(v *answer.VariantSummary) string {
	if v.Variant.Baseline {
		return "up to " + v.Variant.ValueOf(param.AppendSize.Name) + " (default)"
	}
	if entries := math.Round(v.Metrics[results.MetricEntriesPerAppend].Center); entries != 1 {
		return fmt.Sprintf("%.0f entries", entries)
	}
	return "1 entry"
}
