package overview

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
)

// pointlessChunking implements [Part.Pointless].
func pointlessChunking(m *experiment.Matrix) string {
	if reason := pointlessStrategies(m); reason != "" {
		return reason
	}
	// The loads are chosen to exceed the limit, each in its own way.
	return keepsOwnLoad(m, "chunking", "op", "workload", "clients", "rate", "think-time", "value-size", "max-message-size")
}

// pointlessStrategies says why chunking strategies cannot be compared under any load, or returns "".
func pointlessStrategies(m *experiment.Matrix) string {
	s := m.Variants[0].Spec()
	switch {
	case !slices.Contains(m.Axes, param.Chunking.Name):
		return param.Chunking.With(s.Node.Chunking).Flag() + " leaves no strategies to compare"
	case s.Cluster.Nodes == 1:
		return "nodes=1 has no follower to send chunks to"
	}
	return ""
}

// presentChunking shows which strategies work if messages exceed the limit.
func presentChunking(r *report.Report) finding {
	f := finding{
		setup: "The leader can split an append that gRPC has rejected (reactive), or build appends that fit (raft). " +
			"It can also cut a large value into several messages (fragment) or log entries (paced).",
		tables: []doc.Table{chunkingTable(r)},
	}
	isDefaultSafe, stallsUnsplit := true, false
	for _, measured := range r.Run.MeasuredVariants() {
		v := r.Variant(measured.ID)
		f.reason = cmp.Or(f.reason, describeRemedy(r, v))
		stallsUnsplit = stallsUnsplit || stalls(v) && measured.Has(param.ChunkingNone)
		if measured.Baseline {
			isDefaultSafe = isDefaultSafe && v.Worked() && v.Errors == 0
		}
	}
	f.summary = "No advice: the default, chunking=fragment, did not work under every load."
	if isDefaultSafe {
		f.advice = "The default, chunking=fragment, works under both loads."
		f.summary = "Keep chunking=fragment."
	}
	if stallsUnsplit {
		f.summary += " Unsplit appends can stall replication once they exceed the size limit."
	}
	return f
}

func stalls(v *answer.VariantSummary) bool {
	return v.Limit != nil && v.Limit.Kind == results.LimitStalls
}

// chunkingTable says what happens at the limit, with a row for each strategy and a column for each
// load. It has no throughput, because a single trial cannot rank the strategies that work.
func chunkingTable(r *report.Report) doc.Table {
	var strategies, loads []string
	outcomes := map[[2]string]string{}
	t := doc.Table{Columns: doc.TextColumns("chunking")}
	for _, measured := range r.Run.MeasuredVariants() {
		v := r.Variant(measured.ID)
		strategy := param.Chunking.Of(measured.Config)
		if measured.Has(param.ChunkingNone) { // the others work with any append-size
			strategy += ", " + param.AppendSize.In(measured.Config).Flag()
		}
		load := param.ValueSize.In(v.Variant.Config).Label() + ", " + param.Clients.In(v.Variant.Config).Label()
		if !slices.Contains(strategies, strategy) {
			strategies = append(strategies, strategy)
		}
		if !slices.Contains(loads, load) {
			loads = append(loads, load)
		}
		outcomes[[2]string{strategy, load}] = describeOutcome(v)
	}

	t.Columns = append(t.Columns, doc.TextColumns(loads...)...)
	for _, strategy := range strategies {
		row := []string{strategy}
		for _, load := range loads {
			row = append(row, cmp.Or(outcomes[[2]string{strategy, load}], doc.Missing))
		}
		t.AddRow(row...)
	}
	return t
}

// describeOutcome says what became of a variant's load. It returns "" if the variant has no trial.
func describeOutcome(v *answer.VariantSummary) string {
	switch {
	case v.Limit != nil:
		return phrase.Limit(v.Limit, 1)
	case v.Failed:
		return "failed"
	case !v.Worked():
		return ""
	case v.Metrics[results.MetricDroppedAppends].Center > 0:
		return "drops appends above the limit"
	case v.Errors > 0:
		return "some puts fail"
	case v.Metrics[results.MetricRetriedAppends].Center > 0:
		return "works after a rejected append"
	}
	return "works"
}

// describeRemedy gives the rule for append-size, if the load of a stalled variant has worked with it. It
// returns "" otherwise, or if the variant has not stalled.
func describeRemedy(r *report.Report, v *answer.VariantSummary) string {
	if !stalls(v) {
		return ""
	}
	for _, other := range report.WorkingVariants(r) {
		axes := []string{param.Chunking.Name, param.ValueSize.Name}
		if len(results.ChangedAxes(axes, &v.Variant, &other.Variant)) == 0 {
			return "Without chunking, even small values stall replication once an append exceeds the limit. Setting " +
				param.AppendSize.In(other.Variant.Config).Flag() + " prevented that."
		}
	}
	return ""
}
