package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// table is the same in the terminal and on the page.
type table struct {
	Title string     // common to all lines
	Lines [][]string // the first has the headings; a line of one cell is a heading of others
	Note  string
	left  int // columns aligned on the left; the others are numbers
}

// tables returns an experiment's result: a change under several loads, the effects of settings, or systems. Else it
// returns the figures of at most that many variants.
func (d *Report) tables(most int) []table {
	if d.Summary.Loads != nil {
		return []table{d.loadsTable()}
	}
	var tables []table
	for i := range d.Summary.Results {
		a := &d.Summary.Results[i]
		ranks := a.Kind == analysis.Ranking || a.Kind == analysis.Inconclusive
		if ranks && d.Run.Experiment.OneAtATime && d.Progress == nil {
			tables = append(tables, d.effectsTable(a))
		}
	}
	if d.Summary.Kind == analysis.StoresExperiment && d.Progress == nil {
		tables = append(tables, d.systemsTable())
	}
	if len(tables) == 0 && len(d.Summary.Results) > 0 {
		tables = append(tables, d.lines(most))
	}
	return tables
}

// systemsTable has a line for each system, with its figure under each load and the ratio to the first line.
func (d *Report) systemsTable() table {
	answers := d.Summary.Results
	metric := columnOf(answers[0].Metric)
	t := table{left: 1, Lines: [][]string{{metric.Name}}, Note: "In brackets: times the first line; a tie is " +
		"within 10 %, and (?) is inconclusive. The HTML report has the intervals, by variant." + d.legend(nil)}
	for _, a := range answers {
		var load []string
		for _, axis := range d.differing() {
			load = append(load, a.Conditions[axis])
		}
		t.Lines[0] = append(t.Lines[0], strings.Join(strings.Fields(strings.Join(load, " ")), " "))
	}
	lines := map[string][]string{}
	for i, a := range answers {
		for _, id := range a.Variants {
			v := d.variant(id)
			line := lines[v.Name]
			if line == nil {
				line = append([]string{v.Name}, slices.Repeat([]string{absent}, len(answers))...)
				lines[v.Name], t.Lines = line, append(t.Lines, line)
			}
			switch x := d.cell(metric, v); {
			case v.Failed:
				line[i+1] = "fails"
			case v.Variant.ID == a.Baseline || x.Text == "":
				line[i+1] = cmp.Or(x.Text, absent)
			case v.Verdict == stats.Equivalent:
				line[i+1] = x.Text + " (tie)"
			case v.Verdict == stats.Inconclusive || v.Ratio.N == 0:
				line[i+1] = x.Text + " (?)"
			default:
				line[i+1] = fmt.Sprintf("%s (%.2f)", x.Text, v.Ratio.Center)
			}
		}
	}
	return t
}

// differing returns the axes in which the conditions of answers differ.
func (d *Report) differing() []string {
	return slices.DeleteFunc(slices.Clone(d.Run.Experiment.Axes), func(axis string) bool {
		first := d.Summary.Results[0].Conditions[axis]
		return !slices.ContainsFunc(d.Summary.Results, func(a analysis.Result) bool { return a.Conditions[axis] != first })
	})
}

// effectsTable has a line for each setting with a proven effect, and a note about the others.
func (d *Report) effectsTable(a *analysis.Result) table {
	t := table{Title: strings.TrimPrefix(d.conditions(a.Conditions)+"; "+d.start(a), "; "), left: 5}
	heading := []string{"setting changed", "before", columnOf(a.Metric).Name, "95 % sure", "in a service of your own"}
	var same, wide, unsure, failed []string
	for i := range a.Comparisons {
		e := &a.Comparisons[i]
		standard, counterpart := d.changed(e)
		switch {
		case e.Fails():
			t.Lines = append(t.Lines, []string{e.Name, standard, "fails", "", ""})
			failed = append(failed, e.Name+" fails: "+e.Problem+".")
		case e.Caveat != "":
			t.Lines = append(t.Lines, []string{e.Name, standard, "inconclusive", "", ""})
			failed = append(failed, e.Name+" is inconclusive: "+e.Caveat+".")
		case e.Ratio.Significant():
			line := []string{e.Name, standard, analysis.Ratio(e.Ratio), analysis.RatioRange(e.Ratio), counterpart}
			t.Lines = append(t.Lines, line)
		case e.Ratio.Equivalent():
			same = append(same, fmt.Sprintf("%s (%s)", e.Name, analysis.RatioRange(e.Ratio)))
		case e.Ratio.HasInterval():
			wide = append(wide, fmt.Sprintf("%s (%s)", e.Name, analysis.RatioRange(e.Ratio)))
		default:
			unsure = append(unsure, e.Name)
		}
	}
	if e := a.Combined; e != nil && e.Ratio.N > 0 {
		t.Lines = append(t.Lines, []string{"the better ones together", "", analysis.Ratio(e.Ratio), analysis.RatioRange(e.Ratio), ""})
	}
	if len(t.Lines) > 0 {
		t.Lines = slices.Insert(t.Lines, 0, heading)
		t.tidy(len(heading))
	}
	if len(same) > 0 {
		t.Note = "No difference was found: " + strings.Join(same, ", ") + "."
	}
	if len(wide) > 0 {
		t.Note += " Inconclusive: " + strings.Join(wide, ", ") + "."
	}
	if len(unsure) > 0 {
		t.Note += " Too few repetitions for " + strings.Join(unsure, ", ") + "."
	}
	t.Note = strings.TrimSpace(strings.Join(failed, " ") + " " + t.Note)
	return t
}

// start returns the figures of a ranking's baseline.
func (d *Report) start(a *analysis.Result) string {
	v := d.variant(a.Baseline)
	metrics := []string{"ops/s", "p50-latency-ns", "p99-latency-ns"}
	const large = 4096
	if v.Metrics[results.MetricBytesPerSecond].Center >= large*v.Metrics["ops/s"].Center {
		metrics = slices.Insert(metrics, 1, results.MetricBytesPerSecond)
	}
	if !slices.Contains(metrics, a.Metric) {
		metrics = append(metrics, a.Metric)
	}
	var figures []string
	for _, metric := range metrics {
		if x := v.Metrics[metric].Center; x > 0 {
			figure := analysis.FigureOf(metric, x)
			if v.Metrics[metric].Censored {
				figure += " or more"
			}
			if d.cell(columnOf(metric), v).Thin {
				figure += " (too few operations to trust)"
			}
			figures = append(figures, figure)
		}
	}
	name := "defaults"
	if v.Variant.Config["grpc-server"] == "grpc-go" {
		name = "with grpc-go's server"
	}
	return name + ": " + strings.Join(figures, ", ")
}

// changed returns the baseline's value of the changed setting, and its counterpart in other services.
func (d *Report) changed(e *analysis.Comparison) (standard, counterpart string) {
	v := d.variant(e.Variant).Variant
	baseline := d.variant(v.BaselineID).Variant
	for _, key := range d.Run.Experiment.Axes {
		if value, ok := v.Params[key]; ok && baseline.Params[key] != value {
			standard = baseline.Config[key]
			if standard == "0" && slices.Contains([]string{"gomaxprocs", "grpc-window", "grpc-write-buffer"}, key) {
				standard = "auto"
			}
			return standard, experiment.Counterpart(key)
		}
	}
	return "", ""
}

// advice explains a setting with a proven effect on the page: the value before, and its counterpart in other services.
func (d *Report) advice(v *analysis.VariantSummary) string {
	standard, counterpart := d.changed(&v.Comparison)
	switch {
	case v.Failed:
		return "fails"
	case !d.Run.Experiment.OneAtATime || !v.Ratio.Significant():
		return ""
	case counterpart == "":
		return "before: " + standard
	}
	return "before: " + standard + "; in a service of your own: " + counterpart
}

// loadsTable compares one change under several loads, and on average.
func (d *Report) loadsTable() table {
	rows := d.Summary.Loads
	heading := []string{"load, " + columnOf(rows[0].Metric).Name, "changed", "baseline", "change", ""}
	if d.Summary.Gate != nil {
		heading = slices.Insert(heading, 4, "max loss")
	}
	t := table{left: 1, Lines: [][]string{heading}}
	verdicts := map[analysis.GateStatus]string{
		analysis.GatePassed: "passed", analysis.GateInconclusive: "not sure", analysis.GateRegression: "worse",
	}
	for _, c := range rows {
		column, load := columnOf(c.Metric), c.Load
		if c.Name != rows[0].Name {
			load = strings.TrimPrefix(load+", "+c.Name, ", ")
		}
		if c.Metric != rows[0].Metric {
			load = strings.TrimPrefix(load+", "+column.Name, ", ")
		}
		if load == "" {
			load = "all operations"
		}
		problem, why, _ := strings.Cut(c.Problem, ": ") // too long for a cell
		if !strings.Contains(d.answers()[0].Sentence+t.Note, why) {
			t.Note = strings.TrimSpace(t.Note + " " + load + ": " + c.Problem + ".")
		}
		value, baseline := d.cell(column, d.variant(c.Variant)).Text, d.cell(column, d.variant(c.Baseline)).Text
		line := []string{load, cmp.Or(value, absent), cmp.Or(baseline, absent), signedRatio(c.Ratio)}
		if d.Summary.Gate != nil {
			line = append(line, maxLoss(&c))
		}
		verdict := cmp.Or(problem, verdicts[c.Gate], string(c.Verdict))
		if c.Load == analysis.Geomean && c.Gate == analysis.GatePassed { // an average passes nothing
			verdict = ""
		}
		t.Lines = append(t.Lines, append(line, verdict))
	}
	return t
}

// maxLoss shows the largest loss that a row of a gate has not ruled out. It rounds up, as befits a bound.
func maxLoss(c *analysis.Comparison) string {
	if c.MaxLoss == nil {
		return absent
	}
	return fmt.Sprintf("%.1f %%", math.Ceil(1000**c.MaxLoss)/10)
}

// FormatGate words the result of a regression gate.
func FormatGate(r *analysis.GateResult) string {
	limit := "a loss of more than " + percent(r.MaxRegression)
	var loss, problem string
	var leastCertain *analysis.Comparison
	for i, c := range r.Rows { // the geometric mean comes last
		words := strings.TrimPrefix(c.Load+": ", ": ") + cmp.Or(c.Problem, c.Words()) + "."
		undecided := c.Gate == analysis.GateInconclusive && c.MaxLoss != nil && c.Load != analysis.Geomean
		switch {
		case c.Gate == analysis.GateRegression:
			if loss == "" || c.Load != analysis.Geomean {
				loss = words
			}
		case c.Problem != "":
			problem = words
		case undecided && (leastCertain == nil || *c.MaxLoss > *leastCertain.MaxLoss):
			leastCertain = &r.Rows[i]
		}
	}
	switch {
	case len(r.Violations) > 0:
		return fmt.Sprintf("REGRESSION: %s, the first: %s.", results.Plural(len(r.Violations), "consistency violation"), r.Violations[0])
	case r.Status == analysis.GateRegression:
		return "REGRESSION: " + cmp.Or(loss, r.SlowStarts.String()+".")
	case r.Status == analysis.GatePassed && r.TooFewStarts:
		return "PASSED: " + limit + " is ruled out, but not rare slow starts: that takes more repetitions."
	case r.Status == analysis.GatePassed:
		return "PASSED: " + limit + " is ruled out."
	case r.Status == analysis.GateNotCompared:
		return "NOT COMPARED: " + problem
	case problem != "":
		return "UNDECIDED: " + problem
	}
	sentence := "UNDECIDED: " + limit + " is neither shown nor ruled out. "
	if c := leastCertain; c != nil {
		where := strings.TrimSuffix(columnOf(c.Metric).Quantity+" under "+c.Load, " under ")
		sentence += fmt.Sprintf("The %s may be up to %s worse. ", where, maxLoss(c))
	}
	if r.Incomplete {
		return sentence + "Let the run finish."
	}
	return sentence + "Use more repetitions, by --repetitions, or a quieter machine."
}

// signedRatio shows a ratio as a percentage with its interval.
func signedRatio(e stats.Estimate) string {
	signed := func(x float64) string { return fmt.Sprintf("%+.1f %%", 100*(x-1)) }
	switch {
	case e.N == 0:
		return absent
	case !e.HasInterval():
		return signed(e.Center)
	}
	return fmt.Sprintf("%s (%+.1f to %+.1f)", signed(e.Center), 100*(e.Lo-1), 100*(e.Hi-1))
}

// widths returns the width of each column in characters. Headings of lines may be wider.
func (t *table) widths() []int {
	var widths []int
	for _, line := range t.Lines {
		for i, s := range line {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			if len(line) > 1 {
				widths[i] = max(widths[i], utf8.RuneCountInString(plain(s)))
			}
		}
	}
	return widths
}

// tidy removes columns without a value and, beyond the first ones, those that a terminal has no room for.
func (t *table) tidy(first int) {
	var keep []int
	width := 2
	for i, w := range t.widths() {
		has := func(line []string) bool { return len(line) > i && line[i] != "" && line[i] != absent }
		if slices.ContainsFunc(t.Lines[1:], has) && (i < first || width+2+w <= textWidth) {
			keep, width = append(keep, i), width+2+w
		}
	}
	t.left, _ = slices.BinarySearch(keep, t.left)
	for n, line := range t.Lines {
		if len(line) > 1 {
			t.Lines[n] = nil
			for _, i := range keep {
				t.Lines[n] = append(t.Lines[n], line[i])
			}
		}
	}
}

// text aligns the cells of each column for a terminal.
func (t *table) text(b *strings.Builder) {
	widths := t.widths()
	for _, line := range t.Lines {
		var out strings.Builder
		for i, s := range line {
			s = plain(s)
			pad := strings.Repeat(" ", max(0, widths[i]-utf8.RuneCountInString(s)))
			if i < t.left {
				out.WriteString("  " + s + pad)
			} else {
				out.WriteString("  " + pad + s)
			}
		}
		b.WriteString("  " + strings.TrimRight(out.String(), " ") + "\n")
	}
}
