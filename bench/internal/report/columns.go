package report

import (
	"cmp"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// column shows a figure of each variant, in the terminal and on the page.
type column struct {
	results.Metric
	group    string // of the details; empty in the table of variants
	interval bool   // shown with the figure
}

func (c *column) format(x float64) string { return analysis.Show(&c.Metric, x) }

// failed reports whether a value is a percentile that falls on a failed operation.
func (c *column) failed(x float64) bool {
	return c.Quantile > 0 && x >= float64(results.FailedLatencyNs)
}

// Groups of figures in the details of a variant.
const (
	moreFigures = "More figures, medians of the repetitions"
	stageMeans  = "Inside the cluster, mean"
	stageTails  = "Inside the cluster, around p99"
	otherCosts  = "Other costs"
	byOperation = "By operation type"
)

// groups has the figures that are in the details, unless they decide. The table has the others.
var groups = map[string]string{
	results.MetricBytesPerSecond: moreFigures, "p90-latency-ns": moreFigures, "p99.9-latency-ns": moreFigures, "max-latency-ns": moreFigures,
	results.MetricFailedOps: moreFigures, results.MetricMemoryRatio: otherCosts, results.MetricCPUPerOp: otherCosts, "wire-B/op": otherCosts,
	"fsyncs/op": otherCosts, "RSS": otherCosts, "B/op": otherCosts, "allocs/op": otherCosts,
	results.MetricFastPathFraction: moreFigures,
}

// verdict is the key of the column "vs baseline", which has no figure of its own.
const verdict = "verdict"

var columns = makeColumns()

func makeColumns() []column {
	var all []column
	for _, m := range results.Metrics {
		short := slices.Contains([]string{"p50-latency-ns", results.MetricLeaderCPU, results.MetricEchoFraction}, m.Key)
		c := column{Metric: m, group: groups[m.Key], interval: !short}
		if m.Operation() != results.AllOperations {
			c.group = byOperation
		}
		all = append(all, c)
	}
	all = slices.Insert(all, 1, column{Metric: results.Metric{
		Key: verdict, Name: "vs baseline", Title: "the figure that decides over the baseline's, paired by repetition",
	}})
	return all
}

// columnOf returns the column of a metric, ops/s by default.
func columnOf(metric string) *column {
	return &columns[max(0, slices.IndexFunc(columns, func(c column) bool { return c.Key == metric }))]
}

// columns returns the known columns of a run: first its deciding figure and the comparison by it.
func (d *Report) columns() []column {
	metric := "ops/s"
	if len(d.Summary.Results) > 0 && d.Run.SLO == nil {
		metric = d.Summary.Results[0].Metric
	}
	known, all := []column{*columnOf(metric)}, slices.Clone(columns)
	known[0].group = ""
	means, tails := analysis.Stages(d.Run)
	for i := range means {
		all = append(all, column{Metric: means[i], group: stageMeans, interval: true}, column{Metric: tails[i], group: stageTails, interval: true})
	}
	for _, c := range all {
		has := func(v analysis.VariantSummary) bool { return d.cell(&c, &v).Text != "" }
		if c.Key == metric || !slices.ContainsFunc(d.Summary.Variants, has) {
			continue
		}
		if metric == results.MetricDowntime && c.Key != verdict { // its rate is fixed
			c.group = cmp.Or(c.group, moreFigures)
			if c.Key == results.MetricFailedOps || c.Key == results.MetricLeaderless {
				c.group = ""
			}
		}
		known = append(known, c)
	}
	return known
}

// cell is a variant's value of a column.
type cell struct {
	Text  string
	Range string // the interval by its ends, or a note
	Thin  bool   // fewer samples than the figure needs
	Class string
}

func (d *Report) cell(c *column, v *analysis.VariantSummary) cell {
	e := v.Metrics[c.Key]
	var out cell
	if e.N > 0 || e.Center != 0 {
		out = cell{Text: analysis.ShowEstimate(&c.Metric, e)}
		samples := v.Samples
		if counts, ok := v.Operations[c.Operation()]; ok {
			samples = counts.Samples
		}
		// Ten operations have to be slower than a percentile.
		out.Thin = c.Quantile > 0 && c.Quantile < 1 && float64(samples)/float64(max(v.Trials, 1)) < 10/(1-c.Quantile)
		if c.interval {
			out.Range = span(e, c.format)
		}
	}
	switch c.Key {
	case verdict:
		if v.Verdict == "" || v.Failed {
			return cell{}
		}
		text := string(v.Verdict)
		if v.Ratio.Significant() {
			text = analysis.Ratio(v.Ratio)
		}
		return cell{Text: text, Range: analysis.RatioRange(v.Ratio), Class: string(v.Verdict)}
	case results.MetricFailedOps:
		if out.Text = count(float64(v.Errors)); v.Errors > 0 {
			out.Class = "bad"
		}
		if out.Range != "" {
			out.Range += " per repetition"
		}
	}
	return out
}

// span returns an interval by its ends, with their unit once; empty when there is none.
func span(e stats.Estimate, format func(float64) string) string {
	if e.Hi <= e.Lo {
		return ""
	}
	lo, hi := format(e.Lo), format(e.Hi)
	if number, unit, _ := strings.Cut(lo, " "); unit != "" && strings.HasSuffix(hi, " "+unit) {
		lo = number
	}
	return lo + "–" + hi
}
