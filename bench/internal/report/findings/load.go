package findings

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/advice"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// OfLoad words the run of a single load.
func OfLoad(r *report.Report) report.Findings {
	m, ok := newMeasurement(r)
	if !ok {
		f := OfComparison(r)
		f.Next, f.Untried = nextForLoad(r), describeUntried(r)
		return f
	}
	usage := m.requestedUsage(r.Run)
	conclusion := "Throughput: " + m.throughput() + "."
	if usage.Value != "" {
		conclusion = usage.Name + ": " + usage.Value + "."
	}
	if m.downtime(r) != "" { // the throughput alone would pass for that of a healthy cluster
		conclusion = "Downtime: " + describeDowntime(r, m.VariantSummary) + ". " + conclusion
	}
	f := newFindings(r, conclude)
	f.Results[0].Text = conclusion
	f.Stats = m.stats(r)
	f.Next, f.Untried = nextForLoad(r), describeUntried(r)
	if !r.Run.Complete {
		f.Incomplete = m.incomplete(r.Run, len(f.Failures) > 0)
	}
	if len(f.Failures) > 0 {
		f.Failures = []string{m.failure(&r.Summary.Variants[0])}
	}

	histogram := tables.Histogram(m.VariantSummary)
	histogram.Title = ""
	f.Figures = []doc.Section{
		{Blocks: []doc.Block{
			figures(
				usage,
				doc.Property{Name: "Throughput", Value: m.throughput()},
				doc.Property{Name: "Trials", Value: m.spread()},
				doc.Property{Name: "Latency", Value: m.latency()},
				doc.Property{Name: "Downtime", Value: m.downtime(r)},
				doc.Property{Name: "Catch-up", Value: m.catchUp()},
			),
			doc.Note{Severity: doc.Warning, Text: advice.ExplainSnapshots(r, r.Answer.Results...)},
		}},
		{Blocks: []doc.Block{histogram}},
	}
	for _, table := range tables.Stages(m.VariantSummary) {
		f.Figures = append(f.Figures, doc.Section{Blocks: []doc.Block{table}})
	}
	belowStages := []doc.Property{missingStages(r.Run), m.messages(r)}
	belowStages = append(belowStages, tables.Resources(m.VariantSummary).Items...)
	belowStages = append(belowStages, m.cpu(r))
	f.Figures = append(f.Figures, doc.Section{Blocks: []doc.Block{figures(belowStages...)}})
	return f
}

// missingStages says why a load has no stages if that is because every trial had a leader change. It speaks
// only of raftkv, because other targets can lack them for other reasons.
func missingStages(run *results.Run) doc.Property {
	isUnaffected := func(t *results.Trial) bool {
		return len(t.LeaderChanges) == 0 || t.Stages == nil || t.Stages.InvalidReason == ""
	}
	if !run.Variants[0].IsRaftkv() || slices.ContainsFunc(run.TrialsOf("", results.TrialMeasured), isUnaffected) {
		return doc.Property{}
	}
	return doc.Property{Name: "Stages", Value: "unknown, because the leader changed"}
}

// figures lists those of some properties that have a value.
func figures(items ...doc.Property) doc.Properties {
	items = xslices.Filter(items, func(p doc.Property) bool { return p.Value != "" })
	return doc.Properties{Layout: doc.Aligned, Items: items}
}

// measurement is what the trials of a load have measured.
type measurement struct {
	*answer.VariantSummary
	trials  []*results.Trial // those that the summary covers
	seconds float64          // the sum of their windows
}

// newMeasurement returns the figures of the valid trials of a run, or else those that were salvaged. It
// reports whether any operation was acknowledged.
func newMeasurement(r *report.Report) (m measurement, ok bool) {
	if len(r.Summary.Variants) == 0 {
		return m, false
	}
	m.VariantSummary = cmp.Or(r.Summary.Salvaged, &r.Summary.Variants[0])
	for _, t := range r.Run.TrialsOf("", results.TrialMeasured) {
		if t.Outcome == results.OutcomeOK || r.Summary.Salvaged != nil {
			m.trials = append(m.trials, t)
			m.seconds += t.WindowS
		}
	}
	return m, m.Trials > 0
}

// failure says what is wrong with the variant of the load, which needs no name.
func (m measurement) failure(v *answer.VariantSummary) string {
	subject := "The load failed"
	switch {
	case v.Limit.IsAboutFollower():
		subject = "The cluster " + phrase.Limit(v.Limit, 1)
	case v.NotDurable && !v.Failed:
		return "The store " + phrase.NotDurable + ", so its speed proves nothing."
	case v.MissesRate() && !v.Failed:
		return phrase.RateLimit(v) + ": " + phrase.AchievedRate(v) + "."
	}
	return subject + ": " + strings.TrimSuffix(m.Error, ".") + "."
}

// incomplete says what is missing from a run that has ended early. It returns "" if the load has
// failed after all its windows, because the failure is then the whole story.
func (m measurement) incomplete(run *results.Run, hasFailed bool) string {
	planned := run.LongestWindowS() * float64(run.Experiment.Repetitions)
	switch covered := humanize.Seconds(m.seconds); {
	case m.seconds < planned && covered != humanize.Seconds(planned):
		return fmt.Sprintf("The results cover %s of the planned %s.", covered, humanize.Seconds(planned))
	case hasFailed:
		return ""
	}
	return "The load was measured in full, but the run did not finish."
}

// stats returns the large numbers of the page, which are among the figures in the terminal.
func (m measurement) stats(r *report.Report) doc.Stats {
	primary := results.MetricThroughput
	if metric, ok := usageMetric(r.Run); ok {
		primary = metric.Key
	}
	var list doc.Stats
	if m.downtime(r) != "" {
		downtime := MetricStat(r, m.VariantSummary, results.MetricDowntime)
		if m.Variant.DetectsKilledLeader() {
			downtime.Subject = param.DetectByConnection.Flag()
		}
		list = append(list, downtime)
	}
	list = append(list, MetricStat(r, m.VariantSummary, results.MetricCatchUp))
	return append(list.Shown(), variantStats(r, m.VariantSummary, primary)...)
}

// throughput gives the rates with the work and the time from which they follow. The mean of several trials is
// no such quotient, so it stands alone.
func (m measurement) throughput() string {
	rate := func(metric string) string { return phrase.Metric(metric, m.Metrics[metric]) }
	rates := "unknown"
	requests := count(m.Samples, "request")
	if e, ok := m.Stated(results.MetricThroughput); ok {
		rates = rate(results.MetricThroughput) + ", " + rate(results.MetricBytesPerSecond)
		requests = proratedRequests(e.Center * m.seconds)
	}
	var work string
	if len(m.trials) == 1 {
		work = requests + " in " + humanize.Seconds(m.seconds)
	}
	return fmt.Sprintf("%s (%s)", rates, phrase.Join(", ", work, count(m.Errors, "error")))
}

// proratedRequests formats the work of a window. It keeps the fractions of requests at its edges if they show
// in the throughput: "2.4 requests".
func proratedRequests(n float64) string {
	if text := humanize.Number(n); strings.Contains(text, ".") {
		return text + " requests"
	}
	return count(uint64(math.Round(n)), "request")
}

// count formats an exact number of things: "4,000 requests".
func count(n uint64, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return humanize.Integer(n) + " " + noun
}

// spread says how much the throughput differs between repetitions, or returns "" if there is only one.
func (m measurement) spread() string {
	if m.Trials < 2 {
		return ""
	}
	e := m.Metrics[results.MetricThroughput]
	if e.Scattered {
		return fmt.Sprintf("min–max of %d, which differ too much for a mean", m.Trials)
	}
	text := fmt.Sprintf("geometric mean of %d", m.Trials)
	if interval := phrase.Range(e, humanize.Count); interval != "" {
		text += fmt.Sprintf(", %s %s ops/s", phrase.IntervalHeading([]stats.Estimate{e}), interval)
	}
	return text
}

// latency lists the percentiles that are known, and the maximum of all trials.
func (m measurement) latency() string {
	var parts []string
	for _, metric := range results.Percentiles(results.AllOperations) {
		e := m.Metrics[metric.Key]
		if results.IsFailedLatency(metric.Key, e.Center) { // and so have all higher ones
			if metric.Quantile < 1 { // the slowest success stands in for the maximum
				parts = append(parts, "too many errors for a "+metric.Name)
			}
			break
		}
		if e.Center > 0 {
			parts = append(parts, metric.Name+" "+phrase.Estimate(metric, e))
		}
	}
	if m.Latency != nil && m.Latency.Failed > 0 {
		parts = append(parts, "slowest success "+phrase.Slowest(m.Latency.MaxNs))
	}
	return strings.Join(parts, " · ")
}

// downtime returns "" for a load without events.
func (m measurement) downtime(r *report.Report) string {
	if m.Metrics[results.MetricDowntime].Center == 0 {
		return ""
	}
	text := describeDowntime(r, m.VariantSummary)
	if m.Variant.DetectsKilledLeader() {
		text += "; a dead host would take an election timeout"
	}
	return text
}

// catchUp gives the time that a node took to catch up. It returns "" if no node had to.
func (m measurement) catchUp() string {
	if m.NotBehind {
		return "none: the node was not behind"
	}
	return tables.MetricCell(m.VariantSummary, results.MetricCatchUp).Text
}

// cpu states the CPU time that the leader needs for an operation, and where most of it goes.
func (m measurement) cpu(r *report.Report) doc.Property {
	name := "Leader CPU"
	metric := results.MetricLeaderCPU
	var layers string
	if p := r.Summary.Profiles; p != nil && len(p.Leaders) > 0 {
		layers = topLayers(&p.Leaders[0])
		if p.Leaders[0].Shared {
			name = "Total CPU"
			metric = results.MetricCPUPerOp
		}
	}
	perOperation := tables.MetricCell(m.VariantSummary, metric).Text
	if perOperation == "" {
		return doc.Property{}
	}
	return doc.Property{Name: name, Value: phrase.Join(": ", perOperation+" per op", layers)}
}

// usageMetric returns the metric that a run asks for, if that is the usage of a resource such as memory.
func usageMetric(run *results.Run) (metric *results.Metric, ok bool) {
	metric, ok = results.LookupMetric(run.Experiment.Metric)
	return metric, ok && metric.Placement == results.InResources
}

// requestedUsage states the [usageMetric], if the run has one. The other figures cover the remaining metrics.
func (m measurement) requestedUsage(run *results.Run) doc.Property {
	metric, ok := usageMetric(run)
	if !ok {
		return doc.Property{}
	}
	return doc.Property{Name: phrase.Capitalize(metric.Name), Value: tables.MetricCell(m.VariantSummary, metric.Key).Text}
}

// layerLabels has a short name for each layer whose key does not serve as one.
var layerLabels = map[results.Layer]string{
	results.LayerScheduler: "Go scheduler",
	results.LayerMemory:    "allocation and GC",
	results.LayerGRPC:      "gRPC",
	results.LayerTLS:       "TLS",
	results.LayerRaft:      "Raft",
	results.LayerUser:      "your code",
	results.LayerGenerator: "load generator",
}

// topLayers lists the layers that take the most CPU time.
func topLayers(p *answer.LeaderProfile) string {
	const maxLayers = 4
	var parts []string
	for _, layer := range p.Layers[:min(len(p.Layers), maxLayers)] {
		label := cmp.Or(layerLabels[results.Layer(layer.Name)], layer.Name)
		parts = append(parts, label+" "+humanize.Percent(layer.Share))
	}
	return strings.Join(parts, ", ")
}
