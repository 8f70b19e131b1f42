package tables

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/xslices"
	"raftlab/kv/setting"
)

// column shows one metric of each variant, both in the terminal and on the page.
type column struct {
	results.Metric
	section string // of a variant's details; empty for a column of the main table
	// describe returns the cells of a column that shows something other than a metric.
	describe func(*answer.VariantSummary) Cell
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

// deltaKey is the key of the "vs baseline" column, which shows a comparison and not a metric.
const deltaKey = "delta"

// isVerdict reports whether the column says how a variant compares with the others.
func (c *column) isVerdict() bool { return c.Key == deltaKey || c.Key == adviceKey }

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

// deltaColumn compares each variant with its baseline by the primary metric.
func deltaColumn(r *report.Report) column {
	return column{
		Metric: results.Metric{
			Key:   deltaKey,
			Name:  "vs baseline",
			Title: "change in the primary metric, paired by repetition, with its 95% confidence interval",
		},
		describe: func(v *answer.VariantSummary) Cell { return deltaCell(r, v) },
	}
}

// columnOf returns the one of metricColumns that has the given key. It panics if there is none.
func columnOf(metric string) *column {
	i := slices.IndexFunc(metricColumns, func(c column) bool { return c.Key == metric })
	if i < 0 {
		panic(fmt.Sprintf("report: no column has the key %q", metric))
	}
	return &metricColumns[i]
}

// PrimaryMetric returns the key of the metric that a report shows first.
func PrimaryMetric(r *report.Report) string { return primaryMetricOf(r, r.Answer.Results) }

// primaryMetricOf returns the key of the metric that a table of some results shows first.
func primaryMetricOf(r *report.Report, all []answer.Result) string {
	primary := results.MetricThroughput
	if len(all) > 0 {
		// Under a mixed load, each result has its own slowest operation type. The deltas come from
		// those that compare something.
		primary = xslices.Prefer(all, answer.Result.HasComparisons).Metric
	}
	return cmp.Or(r.Findings.Metric, primary)
}

// resultsByTable divides the results into those that can share a table, in which the changes follow one
// metric. A run with closed and open loops has some that compare throughput, and some that compare
// latency. A load of one operation type has no value for the latency of a type, such as put-p99.
func resultsByTable(r *report.Report) [][]answer.Result {
	var tables [][]answer.Result
	for _, result := range r.Answer.Results {
		metric := cmp.Or(r.Findings.Metric, result.Metric)
		i := slices.IndexFunc(tables, func(table []answer.Result) bool {
			return canShareTable(primaryMetricOf(r, table), metric)
		})
		if i < 0 {
			i = len(tables)
			tables = append(tables, nil)
		}
		tables[i] = append(tables[i], result)
	}
	return tables
}

// canShareTable reports whether results that compare the given metrics belong in the same table.
func canShareTable(a, b string) bool {
	if !results.IsLatency(a) || !results.IsLatency(b) {
		return results.IsLatency(a) == results.IsLatency(b)
	}
	coversAll := func(key string) bool { return results.MetricByKey(key).Operation() == results.AllOperations }
	return coversAll(a) == coversAll(b) && results.MetricByKey(a).Quantile == results.MetricByKey(b).Quantile
}

// shownColumns returns the columns for which some variant has a value. The primary metric comes first,
// followed by its delta and the advice.
func shownColumns(r *report.Report, primary string) []column {
	columns := []column{*columnOf(primary)}
	columns[0].section = ""
	columns[0].HideInterval = columns[0].HideInterval && primary != results.MetricLeaderCPU

	explanatory := explanatoryColumns(r, primary)
	hasLimits := slices.ContainsFunc(r.Summary.Variants, func(v answer.VariantSummary) bool {
		return LimitCell(&v).Text != ""
	})
	comparisons := []column{deltaColumn(r), adviceColumn(r)}
	all := slices.Concat(comparisons, metricColumns, stageColumns(r), nodeColumns(), []column{limitColumn})
	for _, c := range all {
		hasValue := func(v answer.VariantSummary) bool { return c.cell(&v).Text != "" }
		if c.Key == primary || !slices.ContainsFunc(r.Summary.Variants, hasValue) {
			continue
		}
		// Downtime is measured at a fixed rate, so errors say more about it than throughput does.
		if primary == results.MetricDowntime {
			switch {
			case c.isVerdict(), c.Key == results.MetricFailedOps:
				c.section = ""
			case !isWeighed(r, c.Key):
				c.section = cmp.Or(c.section, sectionMore)
			}
		}
		// The load is only the background of a catch-up, unless it clearly differs.
		if primary == results.MetricCatchUp && !c.isVerdict() && c.Key != limitKey && !isWeighed(r, c.Key) {
			c.section = cmp.Or(c.section, sectionMore)
		}
		if hasLimits && (c.Key == results.MetricP50 || c.Key == results.MetricLeaderCPU) { // limitColumn needs the room
			c.section = sectionMore
		}
		if slices.Contains(explanatory, c.Key) {
			c.section = ""
		}
		columns = append(columns, c)
	}
	// The terminal drops the columns on the right if it runs out of space.
	isLeading := func(c column) bool {
		return c.Key == primary || c.isVerdict() || slices.Contains(explanatory, c.Key)
	}
	return slices.Concat(xslices.Filter(columns, isLeading), slices.DeleteFunc(slices.Clone(columns), isLeading))
}

// isWeighed reports whether any advice has weighed a metric beside the primary one.
func isWeighed(r *report.Report, metric string) bool {
	isByMetric := func(c answer.Comparison) bool { return c.Metric == metric }
	return slices.ContainsFunc(r.Summary.Variants, func(v answer.VariantSummary) bool {
		return slices.ContainsFunc(r.ComparisonOf(v.Variant.ID).Secondary(), isByMetric)
	})
}

// ShownMetrics returns the keys of the metrics that a report has a value for, with the primary one
// first. Without withDetails, it returns only those of the main table.
func ShownMetrics(r *report.Report, withDetails bool) []string {
	var keys []string
	for _, c := range shownColumns(r, PrimaryMetric(r)) {
		if _, isMetric := results.LookupMetric(c.Key); isMetric && (withDetails || c.section == "") {
			keys = append(keys, c.Key)
		}
	}
	return keys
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
		return slices.Concat(joinMetrics, []string{
			results.MetricSnapshotP99, results.MetricCatchUpMessages, results.MetricCatchUpResent,
		})
	case results.CostToLarge(primary) != "":
		return []string{results.CostToLarge(primary)}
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
