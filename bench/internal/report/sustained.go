package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// maxTimelineRows is the number of rows into which the brief report condenses a timeline.
const maxTimelineRows = 10

// UnfinishedCheck is [Findings.Incomplete] for a run that ended during its sustained check.
const UnfinishedCheck = "The sustained check did not finish."

// SustainedOutcome states the outcome of a run's sustained check. It returns "" if there is nothing to
// add to the conclusions.
func SustainedOutcome(r *Report) string {
	if !r.Run.Complete { // the report already says that the check did not finish
		return ""
	}
	return strings.Join(r.Findings.Sustained, " ")
}

// timeUnderLoad returns the seconds for which the typical cluster of a run was under load, or 0 if none
// was.
func timeUnderLoad(run *results.Run) float64 {
	var times []float64
	for _, t := range run.TrialsOf("", results.TrialMeasured) {
		if t.Operations > 0 {
			times = append(times, t.LoadS)
		}
	}
	if len(times) == 0 {
		return 0
	}
	return stats.UpperMedian(times)
}

// SteadyStateFlags returns the flags that give every trial the warm-up and the window of a sustained one,
// which makes the check itself redundant.
func SteadyStateFlags(s *analysis.Sustained) []string {
	half := (time.Duration(math.Ceil(s.DurationS/2)) * time.Second).String()
	return []string{"--warmup", half, "--duration", half, "--sustain", "0"}
}

// DescribeSustained states the outcome of a sustained check that compares a variant with its baseline or
// with its own short trials.
func DescribeSustained(r *Report, s *analysis.Sustained) string {
	return SustainedSentence(s, describeSustainedValues(r, s))
}

// Revision returns the sentence that corrects the figure of a conclusion which has otherwise held, or "".
func Revision(s *analysis.Sustained) string {
	if !s.Revises() {
		return ""
	}
	return fmt.Sprintf("Under sustained load, expect %s instead of %s.", phrase.Delta(s.Ratio), phrase.Delta(s.Expected))
}

// SustainedSentence states the outcome of a sustained check. evidence is a clause about its second half,
// and is not used if the check has a problem.
func SustainedSentence(s *analysis.Sustained, evidence string) string {
	duration := humanize.Seconds(s.DurationS)
	switch {
	case s.Outcome == analysis.NotChecked:
		return "The sustained check has no result: " + s.Problem + "."
	case s.Problem != "":
		return "The sustained check contradicted the short trials: " + s.Problem + "."
	case s.Outcome == analysis.Held:
		return fmt.Sprintf("Sustained check: held for %s. In the second half, %s.", duration, evidence)
	case s.Outcome == analysis.Contradicted:
		return fmt.Sprintf("The sustained check contradicted the short trials. In the second half of %s, %s.",
			duration, evidence)
	}
	return fmt.Sprintf("Sustained check: %s. In the second half of %s, %s.", s.Outcome, duration, evidence)
}

func describeSustainedValues(r *Report, s *analysis.Sustained) string {
	value := func(x float64) string { return phrase.Metric(s.Metric, stats.Estimate{Center: x}) }
	change := fmt.Sprintf("%s, noise range %s", phrase.Delta(s.Ratio), phrase.DeltaBounds(s.Ratio))
	v := r.Variant(s.Variant)
	if s.Baseline == "" {
		subject := "the store"
		if len(r.Run.MeasuredVariants()) > 1 {
			subject = v.Variant.Label()
		}
		return fmt.Sprintf("%s had %s, against %s in the short trials (%s)",
			subject, value(s.Value), value(s.Reference), change)
	}

	baseline := r.Variant(s.Baseline)
	var load string
	if len(r.Summary.Results) > 1 {
		load, _ = analysis.SplitSettings(r.Run.Experiment.Axes, &v.Variant, &baseline.Variant)
	}
	text := fmt.Sprintf("%s had %s against %s with %s (%s)", phrase.Join(" at ", cmp.Or(v.Name, v.Variant.Label()), load),
		value(s.Value), value(s.Reference), phrase.OrBaseline(baseline.Name), change)
	if s.Outcome == analysis.Contradicted {
		text += "; the short trials showed " + phrase.Delta(s.Expected)
	}
	return text
}

// sustainedSections show the sustained trials over time. The brief report has only a long run of a
// single variant, or else the one that contradicts the short trials.
func sustainedSections(r *Report) []doc.Section {
	trials := slices.DeleteFunc(r.Run.TrialsOf("", results.TrialSustained), func(t *results.Trial) bool {
		return len(t.Timeline) == 0
	})
	if len(trials) == 0 {
		return nil
	}
	charts := []doc.Block{figures(sustainedCharts(r, trials))}
	sections := []doc.Section{{ID: "sustained", Title: "Sustained load", Detail: doc.Full, Blocks: charts}}

	shown := r.Run.SustainedTrial(r.Run.Sustained[0])
	if c := r.Summary.Contradiction(); c != nil {
		shown = r.Run.SustainedTrial(c.Variant)
	} else if len(r.Run.Sustained) > 1 {
		shown = nil
	}
	if slices.Contains(trials, shown) {
		sections = append(sections, doc.Section{Detail: doc.Brief, Blocks: []doc.Block{timelineTable(r, shown)}})
	}
	return sections
}

// timelineQuantity is one of the things that a timeline shows.
type timelineQuantity struct {
	title    string
	axis     string
	heading  string
	unit     string // follows a formatted value in a sentence
	value    func(p *results.TimelinePoint) float64
	format   func(float64) string
	isRate   bool    // a period is summarized by its mean, and not by its maximum
	quantile float64 // 0 unless it is a latency percentile
}

var timelineQuantities = []timelineQuantity{
	{
		title: "Throughput", axis: "throughput (ops/s)", heading: "ops/s", unit: " ops/s",
		format: humanize.Count, isRate: true,
		value: func(p *results.TimelinePoint) float64 { return p.OpsPerS },
	},
	{
		title: "p99 latency", axis: "p99 latency", heading: "highest p99", quantile: 0.99, format: humanize.Latency[float64],
		value: func(p *results.TimelinePoint) float64 { return float64(p.P99Ns) },
	},
	{
		title: "Memory use", axis: "RSS of all servers", heading: "memory", format: formatMiB,
		value: func(p *results.TimelinePoint) float64 { return float64(p.MemoryBytes) / (1 << 20) },
	},
	{
		title: "Disk use", axis: "data of all servers", heading: "disk", format: formatMiB,
		value: func(p *results.TimelinePoint) float64 { return float64(p.DiskBytes) / (1 << 20) },
	},
}

// formatMiB formats a size in MiB, the unit in which the ticks of an axis are round numbers.
func formatMiB(size float64) string {
	if size < 1 {
		return humanize.Bytes(size * (1 << 20))
	}
	return humanize.Number(size) + " MiB"
}

// hasSamplesIn reports whether the average interval of a trial has enough samples for the quantity.
func (q *timelineQuantity) hasSamplesIn(t *results.Trial) bool {
	var requests, start float64
	for _, p := range t.Timeline {
		requests += p.OpsPerS * (p.EndS - start)
		start = p.EndS
	}
	return q.quantile == 0 || analysis.HasSamplesFor(q.quantile, uint64(requests)/uint64(len(t.Timeline)))
}

// over summarizes the quantity over a period.
func (q *timelineQuantity) over(points []results.TimelinePoint) float64 {
	var sum, highest float64
	for i := range points {
		sum += q.value(&points[i])
		highest = max(highest, q.value(&points[i]))
	}
	if q.isRate {
		return sum / float64(len(points))
	}
	return highest
}

// periods divides a timeline into at most maxTimelineRows parts.
func periods(t *results.Trial) [][]results.TimelinePoint {
	return slices.Collect(slices.Chunk(t.Timeline, (len(t.Timeline)-1)/maxTimelineRows+1))
}

func timelineTable(r *Report, t *results.Trial) doc.Table {
	table := doc.Table{Title: "Sustained load over time", Columns: doc.NumberColumns("until")}
	if len(r.Run.MeasuredVariants()) > 1 {
		table.Title += ": " + r.Variant(t.Variant).Variant.Label()
	}
	quantities := slices.DeleteFunc(slices.Clone(timelineQuantities), func(q timelineQuantity) bool {
		return q.over(t.Timeline) == 0 || !q.hasSamplesIn(t)
	})
	for _, q := range quantities {
		table.Columns = append(table.Columns, doc.NumberColumns(q.heading)...)
	}
	for _, period := range periods(t) {
		row := []string{humanize.Seconds(period[len(period)-1].EndS)}
		for _, q := range quantities {
			row = append(row, q.format(q.over(period)))
		}
		table.AddRow(row...)
	}
	return table
}

// sustainedCharts returns a chart for each quantity that is known, with a line for each trial.
func sustainedCharts(r *Report, trials []*results.Trial) []*chart.Chart {
	var variants []*analysis.VariantSummary
	for _, t := range trials {
		variants = append(variants, r.Variant(t.Variant))
	}
	var charts []*chart.Chart
	for _, q := range timelineQuantities {
		c := &chart.Chart{Title: q.title + " under sustained load"}
		var end, top float64
		var trends []string
		for i, t := range trials {
			if !q.hasSamplesIn(t) {
				continue
			}
			series := chart.Series{Style: chart.Color(i)}
			for j := range t.Timeline {
				p := &t.Timeline[j]
				if y := q.value(p); y > 0 || q.isRate {
					point := chart.Point{X: p.EndS, Y: stats.Estimate{Center: y}}
					point.AfterGap = !q.isRate && j > 0 && q.value(&t.Timeline[j-1]) == 0
					series.Points = append(series.Points, point)
					top = max(top, y)
				}
				end = max(end, p.EndS)
			}
			if len(series.Points) == 0 {
				continue
			}
			c.Series = append(c.Series, series)

			parts := periods(t)
			first := q.over(parts[0])
			last := q.over(parts[len(parts)-1])
			trend := fmt.Sprintf("from %s to %s%s", q.format(first), q.format(last), q.unit)
			if peak := q.over(t.Timeline); !q.isRate && peak > max(first, last) {
				trend += " (peak " + q.format(peak) + ")"
			}
			if len(trials) > 1 {
				name := inSentence(cmp.Or(r.labelAmong(variants[i], variants), variants[i].Variant.Label()))
				trend += " with " + name
				c.Legend = append(c.Legend, chart.Key{Text: name, Sample: chart.PlainLine, Style: series.Style})
			}
			trends = append(trends, trend)
		}
		if top == 0 {
			continue
		}

		c.X = chart.Linear(end).Labeled("time under load", humanize.Seconds)
		c.Y = chart.Linear(top).Labeled(q.axis, q.format)
		c.Takeaway = fmt.Sprintf("%s went %s.", q.title, humanize.List(trends))
		if t := trials[0]; t.WindowS > 0 {
			c.Rules = []chart.Rule{{X: t.LoadS - t.WindowS, Tooltip: "the second half begins"}}
			c.AddCaption("The dotted line marks the start of the second half, which the check evaluates.")
		}
		charts = append(charts, c)
	}
	return charts
}
