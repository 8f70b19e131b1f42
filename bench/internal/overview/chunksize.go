package overview

import (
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
	"raftlab/bench/internal/stats"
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
	case s.Load.ThinkTime > 0:
		return "think-time=" + s.Get("think-time") + " limits the throughput by which chunk sizes are compared"
	case max(s.ValueSize.Max(), s.LargeValueSize) < baseline:
		return fmt.Sprintf("value-size=%s fits into one chunk; use at least value-size=%s", s.ValueSize, baseline)
	}
	return ""
}

// chunkSizeSections has a table of the run's curve for the brief form. The page has the curve's own
// charts instead, under a title that a newcomer can read.
func chunkSizeSections(r *report.Report) []doc.Section {
	if len(r.Summary.Curves) == 0 {
		return []doc.Section{doc.InFull(detailsLink(r))}
	}
	c := &r.Summary.Curves[0]
	list := []doc.Section{{ID: ChunkSizeID, Title: "Chunk size", Detail: doc.Brief, Blocks: []doc.Block{curveTable(r, c)}}}
	for _, s := range doc.Select(report.Sections(r), report.CurveID(0)) {
		s.Title = "Chunk size: " + describeTransfer(r, c)
		s.Blocks = slices.Concat(s.Blocks, doc.Paragraphs(describeCliff(r, c)))
		list = append(list, s)
	}
	return slices.Concat(list, []doc.Section{doc.InFull(detailsLink(r))}, profileSections(r))
}

// curveTable has a row for each chunk size. Its notes are the conclusions.
func curveTable(r *report.Report, c *analysis.Curve) doc.Table {
	primary := results.MetricByKey(c.Metrics[0])
	t := doc.Table{
		Title: describeLoad(r) + ", " + describeTransfer(r, c),
		Columns: slices.Concat(
			doc.NumberColumns(c.Setting, primary.Name), doc.TextColumns(""), doc.NumberColumns("change", phrase.CILabel),
		),
		Notes: []string{phrase.Capitalize(report.ConcludeCurveBriefly(r, c)), describeCliff(r, c)},
	}
	for i := range c.Points {
		p := &c.Points[i]
		if report.PlottedValue(p, primary.Key) == 0 {
			t.AddRow(p.Value, doc.Missing, "", "", "")
			continue
		}
		change, interval := changeCells(r.Variant(p.Variant))
		t.AddRow(p.Value, phrase.Value(primary, p.Metrics[primary.Key].Center), report.CurveBar(c, p), change, interval)
	}
	return t
}

// describeCliff explains why chunks of 64KiB are slower than those of 32KiB, if they significantly are
// and grpc-go's buffer pool is in use. See "The cliff above 32 KiB" in docs/chunking.md.
func describeCliff(r *report.Report, c *analysis.Curve) string {
	for _, p := range c.Points {
		v := r.Variant(p.Variant)
		isDrop := p.Value == "64KiB" && v.Verdict == stats.Worse &&
			r.Variant(v.Baseline).Variant.Config["chunk-size"] == "32KiB"
		if isDrop && v.Variant.Config["codec"] == "proto" {
			return fmt.Sprintf("64KiB is slower than 32KiB (%s): grpc-go's buffer pool has no size between 32KiB and 1MiB.",
				phrase.Delta(v.Ratio))
		}
	}
	return ""
}

// describeTransfer says how the chunks of a curve are sent, and over which link.
func describeTransfer(r *report.Report, c *analysis.Curve) string {
	v := &r.Variant(c.Points[0].Variant).Variant
	if v.LeaderSetting("peer-transport") == "unary" {
		return "one RPC per chunk, " + describeLink(v)
	}
	return "streamed, " + describeLink(v)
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
	keys := slices.DeleteFunc([]string{"nic-bandwidth", "client-delay"}, func(name string) bool {
		return slices.Contains([]string{"", "0", "0s"}, v.Config[name])
	})
	for _, name := range []string{"link-delay", "link-bandwidth", "nic-bandwidth"} {
		keys = append(keys, v.PerNodeKeys(name)...)
	}
	for _, key := range keys {
		link += ", " + phrase.Setting(key, v.Config[key])
	}
	return link
}
