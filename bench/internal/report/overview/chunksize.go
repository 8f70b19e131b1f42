package overview

import (
	"fmt"
	"slices"
	"time"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/humanize"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// chunkSizeSections has a table of the run's curves for the brief form. The page has the run's own
// sections instead, under titles that a newcomer can read.
func chunkSizeSections(r *report.Report) []doc.Section {
	list := []doc.Section{
		{ID: "chunk-size", Title: "Chunk size", Detail: doc.Brief, Blocks: []doc.Block{curvesTable(r)}},
	}
	ofRun := report.Sections(r)
	for i, c := range r.Summary.Curves {
		name, conditions := describeTransfer(&r.Variant(c.Points[0].Variant).Variant)
		for _, s := range doc.Select(ofRun, report.CurveID(i)) {
			s.Title = fmt.Sprintf("Chunk size, %s: %s", name, conditions)
			list = append(list, s)
		}
	}
	last := &list[len(list)-1]
	if last.Detail != doc.Full { // no curve has enough points for a chart
		return append(list, doc.InFull(detailsLink(r)))
	}
	last.Blocks = append(last.Blocks, detailsLink(r))
	return list
}

// describeProfiledTransfer says what the profiles of the run are about.
func describeProfiledTransfer(r *report.Report) string {
	if r.LeaderProfileDir() == "" {
		return "large values"
	}
	name, _ := describeTransfer(&r.Variant(r.Summary.Profiles.Leaders[0].Variant).Variant)
	return "large values, " + name
}

// curvesTable puts the run's curves side by side, with one row for each value of their setting.
// Its notes are their conclusions.
func curvesTable(r *report.Report) doc.Table {
	curves := r.Summary.Curves
	if len(curves) == 0 {
		return doc.Table{}
	}
	first := &curves[0]
	t := doc.Table{
		Title:   "put throughput by the size of the pieces in which the leader replicates a value",
		Columns: doc.NumberColumns(first.Setting),
	}
	for _, p := range first.Points {
		t.AddRow(p.Value)
	}

	for i := range curves {
		c := &curves[i]
		variant := &r.Variant(c.Points[0].Variant).Variant
		name, conditions := describeTransfer(variant)
		primary := results.MetricByKey(c.Metrics[0])
		t.Groups = append(t.Groups, doc.ColumnGroup{First: len(t.Columns), Heading: name + ", " + conditions})
		t.Columns = slices.Concat(t.Columns,
			doc.NumberColumns(primary.Name), doc.TextColumns(""), doc.NumberColumns("change", phrase.CILabel))

		for j, row := range t.Rows {
			t.Rows[j] = append(row, curveCells(r, c, row[0])...)
		}
		if conclusion := report.ConcludeCurveBriefly(r, c); conclusion != "" {
			if variant.Config["peer-transport"] != "unary" {
				name += " (the default)"
			}
			t.Notes = append(t.Notes, phrase.Capitalize(name)+": "+conclusion)
		}
	}
	return t
}

// curveCells returns a curve's result at one value of its setting: the primary metric, its bar, and
// its change and interval against the baseline.
func curveCells(r *report.Report, c *analysis.Curve, value string) []string {
	i := slices.IndexFunc(c.Points, func(p analysis.CurvePoint) bool { return p.Value == value })
	if i < 0 || report.PlottedValue(&c.Points[i], c.Metrics[0]) == 0 {
		return []string{doc.Missing, "", "", ""}
	}
	p := &c.Points[i]
	primary := results.MetricByKey(c.Metrics[0])
	cells := []string{phrase.Value(primary, p.Metrics[primary.Key].Center), report.CurveBar(c, p)}
	switch ratio := r.Variant(p.Variant).Ratio; {
	case p.Variant == report.CurveBaseline(r, c):
		return append(cells, "", "baseline")
	case ratio.N == 0:
		return append(cells, "", "")
	default:
		return append(cells, phrase.Delta(ratio), phrase.DeltaBounds(ratio))
	}
}

// describeTransfer says how a variant sends its chunks, and under which conditions.
func describeTransfer(v *results.Variant) (name, conditions string) {
	name = "streamed"
	if v.Config["peer-transport"] == "unary" {
		name = "one RPC per chunk"
	}
	link := "loopback"
	if delay, err := time.ParseDuration(v.Config["link-delay"]); err == nil && delay > 0 {
		link = humanize.Latency(2*delay) + " RTT"
	}
	return name, formatValueSize(v) + ", " + link
}
