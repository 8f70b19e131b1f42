package overview

import (
	"fmt"
	"math"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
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
	case s.Cluster.Nodes == 1:
		return "nodes=1 has no follower to send appends to"
	}
	// The sizes of the appends are chosen for these values and clients.
	return keepsOwnLoad(m, "batching",
		"op", "clients", "rate", "think-time", "value-size", "append-size", "packing", "inflight-messages")
}

func batchingSections(r *report.Report) []doc.Section {
	return tableSections(r, BatchingID, "Batching", batchingTable(r))
}

// appendsNote explains why the rows that limit appends can be compared, although their loads differ.
const appendsNote = "Limited appends are sent one at a time, with enough clients to fill them; more would only queue."

// batchingTable has a row for each limit on appends, and for each batching strategy without a limit.
func batchingTable(r *report.Report) doc.Table {
	variants := report.WorkingVariants(r)
	if len(variants) == 0 {
		return doc.Table{}
	}
	t := doc.Table{
		Title: describeLoad(r) + ", " + describeDisk(&variants[0].Variant),
		Notes: []string{appendsNote, describeWaiting()},
		Columns: slices.Concat(
			doc.TextColumns("batching", "appends of"),
			doc.NumberColumns("clients", "ops/s", "change", phrase.CILabel),
		),
	}
	for _, v := range variants {
		var change, interval string
		limit := describeAppends(v)
		if limit == "" {
			limit = "any length"
			change, interval = changeCells(v)
		}
		t.AddRow(v.Variant.Config["batching"], limit, v.Variant.Config["clients"],
			report.MetricCell(v, results.MetricThroughput).PlainText(), change, interval)
	}
	return t
}

// batchingChart has a bar for each row of the batchingTable. It returns nil if there are none.
func batchingChart(r *report.Report) *chart.Chart {
	variants := report.WorkingVariants(r)
	if len(variants) == 0 {
		return nil
	}
	c := &chart.Chart{
		Title:    "Batching: " + describeDisk(&variants[0].Variant),
		Takeaway: "A slow disk limits the fsyncs per second, so throughput depends on how many puts share one.",
		Caption:  appendsNote + " " + describeWaiting(),
	}
	highest := 0.0
	for _, v := range variants {
		label := phrase.Setting("batching", v.Variant.Config["batching"])
		style := chart.Fill(2)
		if limit := describeAppends(v); limit != "" {
			label = "appends of " + limit
			style = chart.Fill(0)
		}
		throughput := v.Metrics[results.MetricThroughput]
		text := phrase.Metric(results.MetricThroughput, throughput)
		c.Bars = append(c.Bars, chart.Bar{
			Labels:   []string{label, phrase.Clients(v.Variant.Config["clients"])},
			Text:     text,
			Segments: []chart.Segment{{Tooltip: text, Style: style, Length: throughput.Center}},
		})
		highest = max(highest, throughput.Center)
	}
	c.X = chart.Linear(highest).Labeled("throughput (ops/s)", humanize.Count)
	return c
}

// describeAppends gives the measured length of a variant's appends, as in "16 entries". It returns
// "" if the variant does not limit them.
func describeAppends(v *analysis.VariantSummary) string {
	if v.Variant.Params["append-size"] == "" {
		return ""
	}
	if entries := math.Round(v.Metrics[results.MetricEntriesPerAppend].Center); entries != 1 {
		return fmt.Sprintf("%.0f entries", entries)
	}
	return "1 entry"
}

// describeWaiting states the condition under which the result of batching=adaptive holds.
func describeWaiting() string {
	return "With batching=adaptive, the leader waits for the clients, which here return at once."
}

// describeDisk names the simulated disk of a variant.
func describeDisk(v *results.Variant) string {
	return "WAL with " + phrase.Setting("disk-delay", v.Config["disk-delay"])
}
