package overview

import (
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/findings"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
)

// pointlessBatching implements [Part.Pointless].
func pointlessBatching(m *experiment.Matrix) string {
	if !slices.Contains(m.Axes, param.Batching.Name) {
		return param.Batching.In(m.Variants[0].Config).Flag() + " leaves no strategies to compare"
	}
	canBatch := func(v experiment.Variant) bool {
		return v.Uses(param.BatchCount.Name) && v.Spec().Node.BatchCount != 1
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
		summary: summarizeBatching(r),
	}
	for _, c := range comparisonsOf(r) {
		load := param.Clients.In(c.baseline.Variant.Config).Label()
		if len(r.Answer.Results) > 1 {
			load = r.Heading(c.result)
		}
		f.tables = append(f.tables, c.table("batching, "+load, nameWithDefault, "ops/s", c.latency(),
			tableColumn{heading: "CPU per put", metric: cpu}))
		f.advice = phrase.Join(" ", f.advice, "With "+load+": "+c.advice())
		if f.chart == nil {
			f.chart = c.bars("Throughput with "+load, "throughput (ops/s)", nameWithDefault)
		}
		none := c.with(param.BatchingNone)
		if c.avoidsAll(none) && none[0].Metrics[cpu].Center > c.baseline.Metrics[cpu].Center {
			f.reason = fmt.Sprintf("Batching cut the leader's CPU time per put from %s to %s with %s.",
				value(none[0], cpu), value(c.baseline, cpu), load)
		}
	}
	return f
}

// summarizeBatching gives the choice for all loads, if there is one, and says what it costs not to batch and to
// linger. A conclusion alone would quote only the larger loss. It returns "" if neither is known.
func summarizeBatching(r *report.Report) string {
	result := r.Answer.Combined
	if result == nil {
		return ""
	}
	var losses string
	for _, row := range result.Rows {
		losses = phrase.Join(" ", losses, describeBatchingLoss(r, result, &row))
	}
	if losses == "" {
		return ""
	}
	baseline := r.Run.Variant(result.Baseline)
	text := losses
	switch {
	case result.Kind == answer.KeepBaseline:
		text = "Keep " + baseline.Field(param.Batching.Name).Flag() + ". " + losses
	case result.Kind != answer.AvoidLosers || result.Avoids(result.Baseline):
		text += " " + findings.Conclude(r, result)
	}
	if waitsOnlyForCPU(baseline) { // with slow fsyncs, lingering can win, and not batching can be free
		return "If the CPU is the only limit, " + strings.ToLower(text[:1]) + text[1:]
	}
	return text
}

// describeBatchingLoss says how much throughput a row loses against the baseline, by not batching or by
// lingering. It returns "" for any other row, and if the loss is unknown.
func describeBatchingLoss(r *report.Report, result *answer.Result, row *answer.Row) string {
	loss := describeDecrease(row.Comparison)
	if loss == "" || !results.IsThroughput(row.Comparison.Metric) {
		return ""
	}
	v := r.Run.Variant(row.Comparison.Variant) // it has the load with the largest difference
	text := "throughput falls by " + loss + " with " + param.Clients.In(v.Config).Label() + "."
	switch {
	case v.Has(param.BatchingNone):
		return "Without batching, " + text
	case v.Has(param.BatchingLinger) && result.Avoids(row.Variant) && row.Comparison.Matters():
		return "With " + v.Field(param.Linger.Name).Flag() + ", " + text
	}
	return ""
}
