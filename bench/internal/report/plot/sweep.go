package plot

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/xslices"
)

// LoadSweep has one line for each result of a load sweep. It returns nil for other experiments.
func LoadSweep(r *report.Report) *chart.Chart {
	loadAxis := r.Run.Design.SweepAxis()
	if loadAxis == "" || len(r.Answer.Results) == 0 {
		return nil
	}
	metric := results.MetricByKey(r.Answer.Results[0].Metric)
	all, loads := sweepSeries(r, loadAxis, metric)
	all = xslices.Filter(all, func(s chart.Series) bool { return len(s.Points) >= 2 }) // the table is enough
	if len(all) == 0 {
		return nil
	}

	var ticks []chart.Tick
	for _, value := range r.ValuesOf(loadAxis) {
		ticks = append(ticks, chart.Tick{Value: param.NewField(loadAxis, value).Mean(), Label: value})
	}
	slices.SortFunc(ticks, func(a, b chart.Tick) int { return cmp.Compare(a.Value, b.Value) })
	x := chart.Exact(slices.Min(loads), slices.Max(loads), true, ticks)
	x.Title = loadAxis
	c := lineChart(phrase.Capitalize(metric.Quantity)+" by "+loadAxis, x, all, axisTitle(metric), phrase.Formatter(metric))
	c.AddCaption(errorBarCaption(all))
	return ifReadable(c)
}

// sweepSeries returns a series for each result, with a point for each load that it handled, and all those loads.
func sweepSeries(r *report.Report, loadAxis string, metric *results.Metric) (all []chart.Series, loads []float64) {
	var firsts []*answer.VariantSummary
	for _, result := range r.Answer.Results {
		firsts = append(firsts, r.Variant(result.Variants()[0]))
	}
	for _, result := range r.Answer.Results {
		name := r.LabelAmong(r.Variant(result.Variants()[0]), firsts, loadAxis)
		for _, id := range result.Variants() {
			v := r.Variant(id)
			e := v.Metrics[metric.Key]
			if v.Failed || e.Center <= 0 {
				continue
			}
			load := v.Variant.Field(loadAxis).Mean()
			loads = append(loads, load)
			value := phrase.Join(" ", phrase.Estimate(metric, e), phrase.Range(e, phrase.Formatter(metric)))
			p := chart.Point{X: load, Y: e, Tooltip: r.FullName(v) + ": " + value}
			all = chart.AddPoint(all, name, p)
		}
	}
	return all, loads
}
