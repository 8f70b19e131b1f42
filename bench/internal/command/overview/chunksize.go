package overview

import (
	"fmt"
	"math"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
	"raftlab/kv/setting"
)

// pointlessChunkSizes implements [Part.Pointless]. A curve needs at least two sizes that split the
// values.
func pointlessChunkSizes(m *experiment.Matrix) string {
	s := m.Variants[0].Spec()
	flag := func(name string) string { return param.NewField(name, m.Variants[0].Config[name]).Flag() }
	var sizes []setting.Size
	for _, v := range m.Measured() {
		sizes = append(sizes, v.Spec().Node.ChunkSize)
	}
	slices.Sort(sizes)
	hasDefault := slices.ContainsFunc(m.Variants, func(v experiment.Variant) bool { return v.Baseline })
	minValueSize := sizes[min(1, len(sizes)-1)]
	switch {
	case !slices.Contains(m.Axes, param.ChunkSize.Name):
		return flag(param.ChunkSize.Name) + " leaves no sizes to compare"
	case (!hasDefault || !m.Design.Compares()) && len(m.Skipped) > 0:
		return m.Skipped[0].Reason
	case s.Cluster.Nodes == 1:
		return "nodes=1 has no follower to send chunks to"
	case s.Op == param.OpGet.Value || s.Op == param.OpScan.Value:
		return flag(param.Op.Name) + " replicates no values"
	case s.Load.Rate > 0:
		return flag(param.Rate.Name) + " fixes the throughput by which chunk sizes are compared"
	case s.Load.ThinkTime > 0:
		return flag(param.ThinkTime.Name) + " limits the throughput by which chunk sizes are compared"
	case max(s.Load.SmallSizes().Max(), setting.Size(s.Load.Large.Size)) < minValueSize:
		return fmt.Sprintf("value-size=%s fits into one chunk; use at least value-size=%s",
			s.Load.SmallSizes(), minValueSize)
	}
	return ""
}

// presentChunkSizes compares the chunk sizes.
func presentChunkSizes(c comparison) finding {
	cpu := tableColumn{heading: "CPU per put", metric: results.MetricLeaderCPU}
	return finding{
		setup:   "The leader sends a large append in chunks, each of which is one gRPC message.",
		tables:  []doc.Table{c.table(param.ChunkSize.Name, nameWithDefault, "MB/s", c.latency(), cpu)},
		chart:   chunkSizeChart(c),
		advice:  c.advice(),
		reason:  describeCliff(c),
		summary: summarizeChunkSizes(c),
	}
}

// chunkSizeChart plots the run's curve, and labels the default and the sizes to avoid. It returns nil if
// there is no curve to draw.
func chunkSizeChart(c comparison) *chart.Chart {
	if len(c.Summary.Curves) == 0 {
		return nil
	}
	curve := &c.Summary.Curves[0]
	plot := plot.Curve(c.Report, curve)
	if plot == nil {
		return nil
	}
	plot.Title, plot.Takeaway, plot.Caption = "Throughput by chunk size", "", "" // the part has its own words
	labels := map[float64]string{}
	for _, p := range curve.Points {
		switch v := c.Variant(p.Variant); {
		case v.Variant.Baseline:
			labels[p.X] = "default"
		case c.avoids(v):
			labels[p.X] = p.Value
		}
	}
	for i, p := range plot.Series[0].Points {
		plot.Series[0].Points[i].Label = labels[p.X]
	}
	return plot
}

// summarizeChunkSizes names all sizes that the judge has not rejected, and then the others. It also names the
// codec, whose buffer pool decides which sizes are slow. It returns "" if there is none to avoid.
func summarizeChunkSizes(c comparison) string {
	var kept, rejected []string
	slowestKept, fastestRejected := math.Inf(1), 0.0
	for _, v := range c.variants {
		size := v.Variant.ValueOf(param.ChunkSize.Name)
		if c.avoids(v) {
			rejected = append(rejected, phrase.Join(" ", size, describeLoss(c, v)))
			fastestRejected = max(fastestRejected, c.length(v))
		} else {
			kept = append(kept, size)
			slowestKept = min(slowestKept, c.length(v))
		}
	}
	if len(kept) == 0 || len(rejected) == 0 {
		return ""
	}
	verdict := "were fastest"
	switch {
	case slowestKept < fastestRejected: // as with a size that is too noisy to reject
		verdict = "cannot be ruled out"
	case len(kept) == 1:
		verdict = "was fastest"
	}
	conditions := withCPULimit(c.baseline.Variant.LeaderField(param.Codec.Name).Flag(), &c.baseline.Variant)
	return fmt.Sprintf("With %s, %s %s; avoid %s.", conditions, humanize.List(kept), verdict, humanize.List(rejected))
}

// describeLoss gives the change in a variant's row as "(-31%)", if that is the significant loss for which it is to be
// avoided. It returns "" if the variant loses in another metric, or only to others than the baseline.
func describeLoss(c comparison, v *answer.VariantSummary) string {
	if change := c.ComparisonOf(v.Variant.ID); change.Verdict == stats.Worse && change.Matters() &&
		!change.Ratio.DirectionOnly {
		return "(" + phrase.Delta(change.Ratio) + ")"
	}
	return ""
}

// describeCliff explains why chunks of 64KiB are slower than both smaller and larger ones, if they are
// and grpc-go's buffer pool is in use. See "The cliff above 32 KiB" in docs/tuning.md.
func describeCliff(c comparison) string {
	below, above := c.with(param.ChunkSize.With("32KiB")), c.with(param.ChunkSize.With("64KiB"))
	if len(below) == 0 || !c.avoidsAll(above) {
		return ""
	}
	v := above[0]
	change := c.ComparisonOf(v.Variant.ID)
	isDip := change.Verdict == stats.Worse && change.Ratio.Center < c.ComparisonOf(below[0].Variant.ID).Ratio.Center
	if !isDip || !v.Variant.Has(param.CodecProto) {
		return ""
	}
	return "Chunks of 64KiB are slow with codec=proto (stock grpc-go), because grpc-go's buffer pool zeroes 1MiB " +
		"for each of them."
}
