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
	c := r.Summary.Curves[0]
	c.Plateau = nil // its markers would favor sizes that have not beaten the default
	plot := report.PrimaryCurveChart(&c)
	if plot == nil {
		return nil
	}
	verdict := judgeChunkSizes(r, &c)
	plot.Title = "Chunk size: " + describeTransfer(r, &c)
	plot.Takeaway = verdict.String()
	plot.Caption = phrase.Join(" ", phrase.Capitalize(describeLoad(r))+".", describeCliff(r, &c))

	labels := map[float64]string{}
	for _, p := range c.Points {
		switch {
		case p.Value == verdict.defaultSize:
			labels[p.X] = "default"
		case slices.Contains(verdict.slower, p.Value):
			labels[p.X] = p.Value
		}
	}
	for i, p := range plot.Series[0].Points {
		plot.Series[0].Points[i].Label = labels[p.X]
	}
	return plot
}

// chunkSizeVerdict holds the sizes that clearly differ from the default, which is the run's baseline.
type chunkSizeVerdict struct {
	defaultSize    string
	slower, faster []string
}

// judgeChunkSizes names a size only if its whole confidence interval lies beyond [analysis.Margin].
// Smaller differences come and go between runs as short as these.
func judgeChunkSizes(r *report.Report, c *analysis.Curve) chunkSizeVerdict {
	var verdict chunkSizeVerdict
	for _, p := range c.Points {
		switch v := r.Variant(p.Variant); {
		case v.Variant.Baseline:
			verdict.defaultSize = p.Value
		case v.Verdict == stats.Worse && v.Ratio.Hi <= 1-analysis.Margin:
			verdict.slower = append(verdict.slower, p.Value)
		case v.Verdict == stats.Better && v.Ratio.Lo >= 1+analysis.Margin:
			verdict.faster = append(verdict.faster, p.Value)
		}
	}
	return verdict
}

func (v chunkSizeVerdict) String() string {
	if len(v.slower)+len(v.faster) == 0 {
		return "No advice: this run shows no clear difference from the default, " + v.defaultSize + "."
	}
	avoid := ""
	if len(v.slower) > 0 {
		avoid = "Avoid chunk-size=" + humanize.List(v.slower) + "."
	}
	winners := "No size"
	if len(v.faster) > 0 {
		winners = humanize.List(v.faster)
	}
	return phrase.Join(" ", avoid, winners+" clearly beat the default, "+v.defaultSize+".")
}

// curveTable has a row for each chunk size. Its notes are the conclusions.
func curveTable(r *report.Report, c *analysis.Curve) doc.Table {
	primary := results.MetricByKey(c.Metrics[0])
	t := doc.Table{
		Title: describeLoad(r) + ", " + describeTransfer(r, c),
		Columns: slices.Concat(
			doc.NumberColumns(c.Setting, primary.Name), doc.TextColumns(""), doc.NumberColumns("change", phrase.CILabel),
		),
		Notes: []string{judgeChunkSizes(r, c).String(), describeCliff(r, c)},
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
	isDip := v.Verdict == stats.Worse && v.Ratio.Center < smaller.Ratio.Center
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
	for _, name := range []string{"link-delay", "link-bandwidth", "nic-bandwidth"} {
		keys = append(keys, v.PerNodeKeys(name)...)
	}
	for _, key := range keys {
		link += ", " + phrase.Setting(key, v.Config[key])
	}
	return link
}
