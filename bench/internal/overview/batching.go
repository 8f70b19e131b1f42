package overview

import (
	"slices"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// pointlessBatching implements [Part.Pointless].
func pointlessBatching(m *experiment.Matrix) string {
	s := &m.Variants[0].Settings
	switch {
	case !slices.Contains(m.Axes, "batching"):
		return "batching=" + s.Get("batching") + " leaves no strategies to compare"
	case s.Get("storage") != "wal":
		return "storage=" + s.Get("storage") + " has no disk to wait for"
	}
	// Under another load, the batches of batching=linger might never fill, which would be unfair to it.
	return keepsOwnLoad(m, "batching", "op", "clients", "rate", "think-time")
}

func batchingSections(r *report.Report) []doc.Section {
	return comparisonSections(r, BatchingID, "Batching", batchingTable(r))
}

// batchingTable has a row for each batching strategy. The fsyncs explain its throughput.
func batchingTable(r *report.Report) doc.Table {
	variants := report.WorkingVariants(r)
	if len(variants) == 0 {
		return doc.Table{}
	}
	t := doc.Table{
		Title: describeLoad(r) + ", " + describeDisk(&variants[0].Variant),
		Notes: []string{report.BatchingScope(r)},
		Columns: slices.Concat(
			doc.TextColumns("batching"),
			doc.NumberColumns("ops/s", "change", phrase.CILabel, "p50 ms", "fsyncs/op"),
		),
	}
	for _, v := range variants {
		config := v.Variant.Config
		name := config["batching"]
		if name == "linger" {
			name += ", up to " + config["linger"] + " for " + config["batch-count"] + " puts"
		}
		change, interval := changeCells(v)
		t.AddRow(name, report.MetricCell(v, results.MetricThroughput).PlainText(), change, interval,
			formatMilliseconds(v, results.MetricP50), report.MetricCell(v, results.MetricFsyncs).PlainText())
	}
	return t
}

// describeDisk names the simulated disk of a variant.
func describeDisk(v *results.Variant) string {
	return "WAL with " + phrase.Setting("disk-delay", v.Config["disk-delay"])
}
