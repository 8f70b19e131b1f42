package overview

import (
	"fmt"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
)

// entrySize is the number of bytes that the experiment append-size-short allows for each entry of an append.
const entrySize = 305

// The two ways in which that experiment sends appends.
var (
	pipelined  = param.InflightMessages.With("256")
	oneAtATime = param.InflightMessages.With("1")
)

// pointlessAppendSizes implements [Part.Pointless].
func pointlessAppendSizes(m *experiment.Matrix) string {
	if storage := param.Storage.With(m.Variants[0].Spec().Node.Storage); storage != param.StorageWAL {
		return storage.Flag() + " has no disk to wait for"
	}
	// The sizes of the appends are chosen for these entries, these clients, and a disk that they wait for.
	return keepsOwnLoad(m, "batching", "op", "workload", "clients", "rate", "think-time", "key-size", "value-size",
		"sync", "append-size", "append-count", "packing", "inflight-messages")
}

// presentAppendSizes compares limits on the entries per append, with and without pipelining.
func presentAppendSizes(c comparison) finding {
	label := func(v *answer.VariantSummary) string {
		return describePipelining(&v.Variant) + ", " + describeEntries(&v.Variant)
	}
	perFsync := tableColumn{heading: "writes per fsync", metric: results.MetricWritesPerFsync}
	f := finding{
		setup: "An append carries log entries to a follower, here with one put per entry. The leader sends appends " +
			"without waiting for responses (pipelined, the default), or one at a time (inflight-messages=1).",
		tables:       []doc.Table{c.table("appends, size limit", label, "ops/s", c.latency(), perFsync)},
		chart:        c.lines("Throughput by append size", param.AppendSize.Name, describePipelining, describeEntries),
		advice:       c.advice(),
		diagramLabel: label,
		aside: "On a slow disk, also try batching=adaptive. It raises throughput if clients write without pausing, " +
			`but can raise p99 by half. To measure it, use "raftbench run batching".`,
	}
	with, without := c.declared(pipelined), c.declared(oneAtATime)
	if with == nil || without == nil || !c.recommendsDefault() || !c.result.Avoids(without.Variant) {
		return f
	}
	if !hasGroupCommit(&c.baseline.Variant) { // each append then needs an fsync, even if it is pipelined
		return f
	}
	f.advice = "If the log has group commit, keep the appends pipelined."
	f.reason = "Small appends then share an fsync. Sent one at a time, each waits for its own."
	if lossWith, lossWithout := describeDecrease(with), describeDecrease(without); lossWith != "" && lossWithout != "" {
		f.summary = fmt.Sprintf("On a slow disk with group commit, pipeline the appends. From %s to %d, throughput "+
			"falls by %s, or by %s without pipelining.", describeEntries(c.Run.Variant(with.Baseline)),
			maxEntries(c.Run.Variant(with.Variant)), lossWith, lossWithout)
	}
	return f
}

// describePipelining says in a label how a variant sends its appends.
func describePipelining(v *results.Variant) string {
	if v.Has(oneAtATime) {
		return "one at a time"
	}
	return "pipelined"
}

// maxEntries returns the number of entries that fit into an append of a variant.
func maxEntries(v *results.Variant) int { return int(param.AppendSize.In(v.Config).Mean()) / entrySize }

// describeEntries names the size limit of a variant's appends, as in "16 entries".
func describeEntries(v *results.Variant) string {
	if n := maxEntries(v); n != 1 {
		return fmt.Sprintf("%d entries", n)
	}
	return "1 entry"
}
