package overview

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// pointlessChunkSizes implements [Part.Pointless]. The baseline has to split the values, so that a
// larger chunk size can show what it saves.
func pointlessChunkSizes(m *experiment.Matrix) string {
	s := &m.Variants[0].Settings
	var baseline setting.Size
	isCompared := false
	for _, v := range m.Measured() {
		if v.Baseline {
			baseline = max(baseline, v.Settings.Node.ChunkSize)
		}
		isCompared = isCompared || v.BaselineID != ""
	}
	switch {
	case !slices.Contains(m.Axes, "chunk-size"):
		return "chunk-size=" + s.Get("chunk-size") + " leaves no sizes to compare"
	case !isCompared && len(m.Skipped) > 0:
		return m.Skipped[0].Reason
	case s.Cluster.Nodes == 1:
		return "nodes=1 has no follower to send chunks to"
	case s.Op == "get" || s.Op == "scan":
		return "op=" + s.Op + " replicates no values"
	case s.Load.Rate > 0:
		return "rate=" + s.Get("rate") + " fixes the throughput by which chunk sizes are compared"
	case max(s.ValueSize.Max(), s.LargeValueSize) < baseline:
		return fmt.Sprintf("value-size=%s fits into one chunk; use at least value-size=%s", s.ValueSize, baseline)
	}
	return ""
}

// chunkSizeSections has a table of the run's curves for the brief form. The page has the run's own
// sections instead, under titles that a newcomer can read.
func chunkSizeSections(r *report.Report) []doc.Section {
	list := []doc.Section{
		{ID: ChunkSizeID, Title: "Chunk size", Detail: doc.Brief, Blocks: []doc.Block{curvesTable(r)}},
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
	return append(list, profileSections(r)...)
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
		Title:   describeLoad(r),
		Columns: doc.NumberColumns(first.Setting),
	}
	var points []analysis.CurvePoint
	for _, c := range curves {
		points = append(points, c.Points...)
	}
	slices.SortFunc(points, func(a, b analysis.CurvePoint) int { return cmp.Compare(a.X, b.X) })
	for _, p := range slices.CompactFunc(points, func(a, b analysis.CurvePoint) bool { return a.X == b.X }) {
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
			switch {
			case len(r.ValuesOf("peer-transport")) < len(curves): // the curves differ only in their links
				name += ", " + conditions
			case variant.LeaderSetting("peer-transport") != "unary":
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

// describeTransfer says how a variant sends its chunks, and over which link.
func describeTransfer(v *results.Variant) (name, link string) {
	name = "streamed"
	if v.LeaderSetting("peer-transport") == "unary" {
		name = "one RPC per chunk"
	}
	return name, describeLink(v)
}

// describeLink names the link between the nodes of a variant, as in "4 ms RTT at 50MB/s".
func describeLink(v *results.Variant) string {
	link := "loopback"
	if delay, err := time.ParseDuration(v.Config["link-delay"]); err == nil && delay > 0 {
		link = humanize.Latency(2*delay) + " RTT"
	}
	if bandwidth := v.Config["link-bandwidth"]; bandwidth != "0" {
		link = phrase.Join(" at ", link, bandwidth)
	}
	for _, key := range slices.Concat(v.PerNodeKeys("link-delay"), v.PerNodeKeys("link-bandwidth")) {
		link += ", " + phrase.Setting(key, v.Config[key])
	}
	return link
}
