package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// The tables of an overview are terser than those of a single run, because all of them have to fit
// on one screen. The terminal and the page share them.

// clientNames are short names for the values of the calls setting.
var clientNames = map[string]string{
	results.CallsUnary:    "unary, grpc-go",
	results.CallsUnaryRaw: "unary, raw HTTP/2",
	results.CallsBatched:  "batched stream",
}

// clientPhrases names the same values within a sentence.
var clientPhrases = map[string]string{
	results.CallsUnary:    "the stock grpc-go client",
	results.CallsUnaryRaw: "raftlab's raw HTTP/2 client",
	results.CallsBatched:  "client-side batching",
}

// throughputTable has a row for each variant that worked, with its throughput and latency.
func (r *Report) throughputTable() doc.Table {
	latencies := []string{results.MetricP50, results.MetricP99, results.MetricP999}
	var variants []*analysis.VariantSummary
	var rates []stats.Estimate
	for _, measured := range r.Run.MeasuredVariants() {
		if v := r.Variant(measured.ID); v.Worked() {
			variants = append(variants, v)
			rates = append(rates, v.Metrics[results.MetricThroughput])
		}
	}
	if len(variants) == 0 {
		return doc.Table{}
	}

	first := &variants[0].Variant
	info := &r.Run.Experiment
	t := doc.Table{
		Title: fmt.Sprintf("%s, closed loop, %d × %s per row, grpc-server=%s", formatValueSize(first),
			info.Repetitions, humanize.Seconds(info.DurationS), first.Config["grpc-server"]),
		Columns: slices.Concat(
			doc.TextColumns("op", "client", "cluster"),
			doc.NumberColumns("clients", "ops/s", intervalHeading(rates), "p50 ms", "p99 ms", "p99.9 ms"),
		),
	}
	for i, v := range variants {
		config := v.Variant.Config
		row := []string{
			config["op"], cmp.Or(clientNames[config["calls"]], config["calls"]), describeCluster(&v.Variant),
			config["clients"], formatThousands(rates[i].Center), cmp.Or(phrase.Range(rates[i], formatThousands), doc.Missing),
		}
		for _, metric := range latencies {
			row = append(row, formatMilliseconds(v, metric))
		}
		t.AddRow(row...)
	}
	return t
}

// describeCluster says how a variant's cluster differs from the one that the header describes.
func describeCluster(v *results.Variant) string {
	var differences []string
	if v.Config["topology"] == cluster.InProcess {
		differences = append(differences, "in-process")
	}
	if v.Config["storage"] == "wal" {
		differences = append(differences, "WAL, fsync")
	}
	return cmp.Or(strings.Join(differences, ", "), "in memory")
}

func formatValueSize(v *results.Variant) string {
	return phrase.SettingValue("value-size", v.Config["value-size"]) + " values"
}

// formatThousands formats a rate in the same unit whatever its size, so that a column lines up.
func formatThousands(x float64) string { return fmt.Sprintf("%.1fk", x/1000) }

// formatMilliseconds formats a latency percentile of all repetitions together, so that it agrees with
// the histogram. It omits the unit, and any percentile with fewer than ten slower operations.
func formatMilliseconds(v *analysis.VariantSummary, metric string) string {
	const minSlowerSamples = 10
	quantile := results.MetricByKey(metric).Quantile
	if v.Latency == nil || float64(v.Latency.Count())*(1-quantile) < minSlowerSamples {
		return doc.Missing
	}
	latency := v.Latency.Quantile(quantile)
	if analysis.IsFailedLatency(metric, float64(latency)) {
		return "failed"
	}
	return fmt.Sprintf("%.2f", float64(latency)/float64(time.Millisecond))
}

// featuredVariant returns the variant that an overview leads with: the baseline with the most clients
// among those of the first operation. It returns nil if no such variant worked.
func (r *Report) featuredVariant() *analysis.VariantSummary {
	var featured *analysis.VariantSummary
	for _, measured := range r.Run.MeasuredVariants() {
		v := r.Variant(measured.ID)
		switch {
		case !v.Worked() || !measured.Baseline:
		case featured == nil:
			featured = v
		case measured.LoadName() == featured.Variant.LoadName() && clientsOf(v) > clientsOf(featured):
			featured = v
		}
	}
	return featured
}

func clientsOf(v *analysis.VariantSummary) int {
	clients, _ := strconv.Atoi(v.Variant.Config["clients"])
	return clients
}

// curvesTable puts the run's curves side by side, with one row for each value of their setting.
// Its notes are their conclusions.
func (r *Report) curvesTable() doc.Table {
	curves := r.Summary.Curves
	if len(curves) == 0 {
		return doc.Table{}
	}
	first := &curves[0]
	t := doc.Table{Columns: doc.NumberColumns(first.Setting)}
	for _, p := range first.Points {
		t.AddRow(p.Value)
	}

	for i := range curves {
		c := &curves[i]
		variant := &r.Variant(c.Points[0].Variant).Variant
		name, conditions := describeTransfer(variant)
		primary := columnOf(c.Metrics[0])
		baseline := r.curveBaseline(c)
		t.Groups = append(t.Groups, doc.ColumnGroup{First: len(t.Columns), Heading: name + ", " + conditions})
		t.Columns = slices.Concat(t.Columns, doc.NumberColumns(primary.Name), doc.TextColumns(""), doc.NumberColumns("change", phrase.CILabel))

		longest := 0.0
		for _, p := range c.Points {
			longest = max(longest, plottedValue(&p, primary.Key))
		}
		for j, row := range t.Rows {
			cells := []string{doc.Missing, "", "", ""}
			if k := slices.IndexFunc(c.Points, func(p analysis.CurvePoint) bool { return p.Value == row[0] }); k >= 0 {
				cells = r.curveCells(&c.Points[k], primary, baseline, longest)
			}
			t.Rows[j] = append(row, cells...)
		}
		if conclusion := r.concludeCurveBriefly(c); conclusion != "" {
			if variant.Config["peer-transport"] != "unary" {
				name += " (the default)"
			}
			t.Notes = append(t.Notes, phrase.Capitalize(name)+": "+conclusion)
		}
	}
	return t
}

// concludeCurveBriefly is like ConcludeCurve, but leaves room for a prefix on the same line.
func (r *Report) concludeCurveBriefly(c *analysis.Curve) string {
	best := c.Point(c.Best)
	if best == nil || best.MaxLoss == nil {
		return ""
	}
	var slower []string // than the baseline
	for _, p := range c.Points {
		if r.Variant(p.Variant).Verdict == stats.Worse {
			slower = append(slower, p.Value)
		}
	}

	switch {
	case c.Plateau == nil && len(slower) > 0:
		return fmt.Sprintf("avoid %s; the other sizes are inconclusive.", formatCurveValues(c, slower))
	case c.Plateau == nil:
		return fmt.Sprintf("inconclusive; %s measured best, but another size could be %s better.",
			best.Value, formatBound(1/(1-*best.MaxLoss)-1))
	case slices.ContainsFunc(c.Slopes, func(s analysis.Slope) bool { return s.Cause == analysis.CauseRoundTrips }):
		return fmt.Sprintf("each chunk costs a round trip, so use %s.", formatPlateau(c))
	case c.Plateau.MaxLoss == 0:
		return fmt.Sprintf("use %s, the fastest.", formatPlateau(c))
	}
	return fmt.Sprintf("use %s (at most %s slower than the best).", formatPlateau(c),
		formatBound(c.Plateau.MaxLoss))
}

// curveCells returns the value of a point, its bar, and its change and interval against a baseline.
func (r *Report) curveCells(p *analysis.CurvePoint, primary *column, baseline string, longest float64) []string {
	value := plottedValue(p, primary.Key)
	if value == 0 {
		return []string{doc.Missing, "", "", ""}
	}
	cells := []string{primary.format(value), doc.Bar(value, longest, barWidth)}
	switch ratio := r.Variant(p.Variant).Ratio; {
	case p.Variant == baseline:
		return append(cells, "", "baseline")
	case ratio.N == 0:
		return append(cells, "", "")
	default:
		return append(cells, phrase.Delta(ratio), phrase.DeltaBounds(ratio))
	}
}

// describeTransfer says how a variant sends its chunks, and under which conditions.
func describeTransfer(v *results.Variant) (name, conditions string) {
	name = "streamed"
	if v.Config["peer-transport"] == "unary" {
		name = "one RPC per chunk"
	}
	link := "loopback"
	if delay, err := time.ParseDuration(v.Config["link-delay"]); err == nil && delay > 0 {
		link = humanize.Latency(2*delay) + " RTT"
	}
	return name, formatValueSize(v) + ", " + link
}

// settingsTable has a row for each change of a setting, with its effect and its verdict.
func (r *Report) settingsTable() doc.Table {
	if len(r.Summary.Results) == 0 || r.Summary.Results[0].Baseline == "" {
		return doc.Table{}
	}
	result := &r.Summary.Results[0]
	baseline := r.Variant(result.Baseline)
	config := baseline.Variant.Config
	t := doc.Table{
		Title: fmt.Sprintf("%s of %s, %s clients (%s); the defaults reach %s",
			config["op"], formatValueSize(&baseline.Variant), config["clients"], clientNames[config["calls"]],
			r.PrimaryValue(result, result.Baseline)),
		Columns: slices.Concat(
			doc.TextColumns("setting", "default → tried"),
			doc.NumberColumns(results.MetricByKey(result.Metric).Quantity, phrase.CILabel),
			doc.TextColumns("verdict"),
		),
		Notes: []string{r.Findings.Caveat},
	}
	for _, c := range result.WithoutFailures() {
		name := ChangedSetting(r, &c)
		before, _ := DescribeChange(r, &c)
		change := before + " → " + r.Variant(c.Variant).Variant.Params[name]
		delta := doc.Missing
		if c.Ratio.N > 0 {
			delta = phrase.Delta(c.Ratio)
		}
		t.AddRow(name, change, delta, cmp.Or(phrase.DeltaBounds(c.Ratio), doc.Missing), formatVerdict(c.Ratio))
	}
	return t
}

// formatVerdict returns one of the three verdicts on a ratio.
func formatVerdict(ratio stats.Estimate) string {
	switch {
	case ratio.Significant():
		return "significant"
	case ratio.Equivalent():
		return phrase.Equivalence(ratio)
	}
	return "inconclusive"
}
