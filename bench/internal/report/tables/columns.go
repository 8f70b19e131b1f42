package tables

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/kv/setting"
)

// column shows one metric of each variant, both in the terminal and on the page.
type column struct {
	results.Metric
	section  string       // of a variant's details; empty for a column of the main table
	priority doc.Priority // in the main table
}

// Sections of a variant's details on the page.
const (
	sectionOperations = "By operation type"
	sectionNodeMeans  = "Measured by the nodes, mean"
	sectionNodeTails  = "Measured by the nodes, p99"
	sectionMore       = "More metrics"
	sectionResources  = "Resource usage"
)

// detailSections has the section for each placement of a metric, except for the main table.
var detailSections = map[results.Placement]string{results.InDetails: sectionMore, results.InResources: sectionResources}

// metricColumns has a column for each of results.Metrics.
var metricColumns = newMetricColumns()

func newMetricColumns() []column {
	var columns []column
	for _, m := range results.Metrics {
		c := column{Metric: m, section: detailSections[m.Placement]}
		if m.Operation() != results.AllOperations {
			c.section = sectionOperations
		}
		columns = append(columns, c)
	}
	return columns
}

// columnOf returns the one of metricColumns that has the given key. It panics if there is none.
func columnOf(metric string) *column {
	i := slices.IndexFunc(metricColumns, func(c column) bool { return c.Key == metric })
	if i < 0 {
		panic(fmt.Sprintf("report: no column has the key %q", metric))
	}
	return &metricColumns[i]
}

// furtherColumns returns the columns that follow those of the primary metric in a table of variants. Those that
// explain it come first, because the terminal drops columns from the right.
func furtherColumns(r *report.Report, primary string) []column {
	leading := slices.Concat(r.Run.Experiment.Columns, explanatoryColumns(r, primary))
	hasLargeValues := func(c answer.Curve) bool { return c.Metrics[0] == results.MetricBytesPerSecond }
	if slices.ContainsFunc(r.Summary.Curves, hasLargeValues) {
		leading = append(leading, results.MetricBytesPerSecond)
	}
	keys := slices.Clone(leading)
	// The load is only the background of a fault, unless it clearly differs.
	isAboutFault := primary == results.MetricDowntime || primary == results.MetricCatchUp
	for _, c := range metricColumns {
		isRedundant := c.Key == results.MetricFailedOps || results.IsThroughput(c.Key) && results.IsThroughput(primary)
		if c.section == "" && !isRedundant && (!isAboutFault || isWeighed(r, c.Key)) {
			keys = append(keys, c.Key)
		}
	}
	if slices.ContainsFunc(r.Summary.Variants, func(v answer.VariantSummary) bool { return v.Worked() && v.Errors > 0 }) {
		keys = append(keys, results.MetricFailedOps)
	}
	hasP99 := slices.ContainsFunc(r.Summary.Variants, func(v answer.VariantSummary) bool {
		return v.Metrics[results.MetricP99].Center > 0
	})

	var columns []column
	for i, key := range keys {
		if _, isKnown := results.LookupMetric(key); !isKnown || key == primary || slices.Index(keys, key) < i {
			continue
		}
		c := *columnOf(key)
		switch {
		case key == results.MetricFailedOps, key == results.MetricCatchUp, key == results.MetricDowntime:
		case key == results.MetricP99:
		case slices.Contains(leading, key), isWeighed(r, key):
			c.priority = doc.Useful
		case key == results.MetricP50 && hasP99, key == results.MetricLeaderCPU, key == results.MetricThroughput:
			c.priority = doc.Minor
		default:
			c.priority = doc.Useful
		}
		columns = append(columns, c)
	}
	return columns
}

// isWeighed reports whether any advice has weighed a metric beside the primary one.
func isWeighed(r *report.Report, metric string) bool {
	isByMetric := func(c answer.Comparison) bool { return c.Metric == metric }
	return slices.ContainsFunc(r.Summary.Variants, func(v answer.VariantSummary) bool {
		return slices.ContainsFunc(r.ComparisonOf(v.Variant.ID).Secondary(), isByMetric)
	})
}

// explanatoryColumns returns the keys of the metrics that explain the primary metric of a run that
// compares chunking or append limits, catch-up times or the latency of small requests. They
// follow it in the main table.
func explanatoryColumns(r *report.Report, primary string) []string {
	isCompared := func(name string) bool {
		isAxis := func(axis string) bool { return setting.NameOf(axis) == name }
		return slices.ContainsFunc(r.VaryingAxes(), isAxis) && !slices.ContainsFunc(r.ConditionAxes(), isAxis)
	}
	switch {
	case primary == results.MetricCatchUp:
		return []string{
			results.MetricJoinBytes, results.MetricJoinKeys, results.MetricSnapshotP99, results.MetricCatchUpMessages,
			results.MetricCatchUpResent,
		}
	case results.CostToLarge(primary) != "":
		return []string{results.CostToLarge(primary)}
	case slices.ContainsFunc(r.Run.Design.Groups, func(g results.Group) bool { return g.Goal.Axis == param.Rate.Name }):
		return []string{results.MetricThroughput, results.MetricP50}
	case isCompared(param.Chunking.Name):
		return []string{results.MetricChunksPerAppend}
	case slices.ContainsFunc(param.AppendLimits, isCompared):
		return []string{results.MetricEntriesPerAppend}
	}
	return nil
}

// numberColumns returns the columns of a table for the metrics with the given keys.
func numberColumns(metrics ...string) []doc.Column {
	var columns []doc.Column
	for _, metric := range metrics {
		columns = append(columns, doc.Column{Heading: columnOf(metric).Name, Numeric: true})
	}
	return columns
}
