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
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/kv/setting"
)

// pointlessChunkSizes implements [Part.Pointless]. A curve needs at least two sizes that split the
// values.
func pointlessChunkSizes(m *experiment.Matrix) string {
	s := &m.Variants[0].Settings
	var sizes []setting.Size
	isCompared := false
	for _, v := range m.Measured() {
		sizes = append(sizes, v.Settings.Node.ChunkSize)
		isCompared = isCompared || v.BaselineID != ""
	}
	slices.Sort(sizes)
	minValueSize := sizes[min(1, len(sizes)-1)]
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
	case max(s.ValueSize.Max(), s.LargeValueSize) < minValueSize:
		return fmt.Sprintf("value-size=%s fits into one chunk; use at least value-size=%s", s.ValueSize, minValueSize)
	}
	return ""
}

func chunkSizeSections(r *report.Report) []doc.Section {
	if len(r.Summary.Curves) == 0 {
		return []doc.Section{doc.InFull(detailsLink(r))}
	}
	return tableSections(r, ChunkSizeID, "Chunk size", curveTable(r, &r.Summary.Curves[0]))
}

// chunkSizeChart plots the run's curve, and labels the default and the sizes to avoid. It returns nil if
// there is no curve to draw.
func chunkSizeChart(r *report.Report) *chart.Chart {
	if len(r.Summary.Curves) == 0 {
		return nil
	}
	c := &r.Summary.Curves[0]
	plot := report.PrimaryCurveChart(c)
	if plot == nil {
		return nil
	}
	result := r.ResultOf(c.Points[0].Variant)
	plot.Title = "Chunk size: " + describeTransfer(r, c)
	plot.Takeaway = adviseOnChunkSizes(r, result)
	plot.Caption = phrase.Join(" ", phrase.Capitalize(describeLoad(r))+".", describeCliff(r, c))

	labels := map[float64]string{}
	for _, p := range c.Points {
		switch {
		case r.Variant(p.Variant).Variant.Baseline:
			labels[p.X] = "default"
		case result.Advice.Avoids(p.Variant):
			labels[p.X] = p.Value
		}
	}
	for i, p := range plot.Series[0].Points {
		plot.Series[0].Points[i].Label = labels[p.X]
	}
	return plot
}

// adviseOnChunkSizes is the conclusion of a result without its evidence, which the table and the
// chart show.
func adviseOnChunkSizes(r *report.Report, result *analysis.Result) string {
	if advice := r.Recommend(result); advice != "" {
		return phrase.Join(" ", advice+".", r.DescribeUndecided(result), r.ExplainUnexercised(result))
	}
	if result.Kind == analysis.NotExercised {
		return r.ExplainUnexercised(result)
	}
	return "Inconclusive: " + r.WhyUndecided(result) + "."
}

// curveTable has a row for each chunk size. Its notes are the conclusions.
func curveTable(r *report.Report, c *analysis.Curve) doc.Table {
	primary := results.MetricByKey(c.Metrics[0])
	t := doc.Table{
		Title: describeLoad(r) + ", " + describeTransfer(r, c),
		Columns: slices.Concat(
			doc.NumberColumns(c.Setting, primary.Name), doc.TextColumns(""), doc.NumberColumns("change", phrase.CILabel),
		),
		Notes: []string{adviseOnChunkSizes(r, r.ResultOf(c.Points[0].Variant)), describeCliff(r, c)},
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

// describeCliff explains why chunks of 64KiB are slower than both smaller and larger ones, if they are
// and grpc-go's buffer pool is in use. See "The cliff above 32 KiB" in docs/chunking.md.
func describeCliff(r *report.Report, c *analysis.Curve) string {
	i := slices.IndexFunc(c.Points, func(p analysis.CurvePoint) bool { return p.Value == "64KiB" })
	if i < 1 {
		return ""
	}
	v := r.Variant(c.Points[i].Variant)
	smaller := r.Variant(c.Points[i-1].Variant)
	isAvoided := r.ResultOf(v.Variant.ID).Advice.Avoids(v.Variant.ID)
	isDip := isAvoided && v.Verdict == stats.Worse && v.Ratio.Center < smaller.Ratio.Center
	if !isDip || v.Variant.Config["codec"] != "proto" {
		return ""
	}
	return "64KiB is slow because grpc-go's buffer pool has no size between 32KiB and 1MiB."
}

// describeTransfer says how the chunks of a curve are sent, over which link, and where they are stored.
func describeTransfer(r *report.Report, c *analysis.Curve) string {
	v := &r.Variant(c.Points[0].Variant).Variant
	transport := "streamed"
	if v.LeaderSetting("peer-transport") == "unary" {
		transport = "one RPC per chunk"
	}
	return phrase.Join(", ", transport, describeStorage(v), describeLink(v))
}

// formatRoundTrip returns the round trip that a variant adds between its nodes, or "" if it adds none.
func formatRoundTrip(v *results.Variant) string {
	if delay, err := time.ParseDuration(v.Config["link-delay"]); err == nil && delay > 0 {
		return humanize.Latency(2 * delay)
	}
	return ""
}

// describeLink names the link between the nodes of a variant, as in "4 ms RTT at 50MB/s".
func describeLink(v *results.Variant) string {
	link := "loopback"
	if roundTrip := formatRoundTrip(v); roundTrip != "" {
		link = roundTrip + " RTT"
	}
	if bandwidth := v.Config["link-bandwidth"]; bandwidth != "0" {
		link = phrase.Join(" at ", link, bandwidth)
	}
	keys := slices.DeleteFunc([]string{"nic-bandwidth", "client-delay"}, func(name string) bool {
		return slices.Contains([]string{"", "0", "0s"}, v.Config[name])
	})
	for _, name := range []string{"link-delay", "link-bandwidth", "nic-bandwidth", "client-delay"} {
		keys = append(keys, v.PerNodeKeys(name)...)
	}
	for _, key := range keys {
		link += ", " + phrase.Setting(key, v.Config[key])
	}
	return link
}
