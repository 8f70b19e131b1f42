package report

import (
	"cmp"
	"fmt"
	"math"
	"path"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// variantTable has variants with their figures, for the terminal and the page.
type variantTable struct {
	Data    *Report
	Columns []column
	hidden  []column // of the details
	Groups  []variantGroup
	Dots    string // the figure of the dots; empty without them
}

// variantGroup has the variants of an answer.
type variantGroup struct {
	Title string // its conditions
	Ticks []tick // of the dots' axis
	Rows  []variantRow
}

type variantRow struct {
	*analysis.VariantSummary
	Name       string            // without the title of its group
	Conditions map[string]string // of its answer
	Advised    bool              // significantly better than the baseline, and the best estimate
	Best       bool              // significantly better than every other variant
	Dot        *dot
}

// dot is a variant's deciding figure with its interval, on the axis of its group.
type dot struct{ At, Lo, Hi, Baseline string }

// variants returns the table of measured variants. With dots, those of each answer are sorted by the deciding figure,
// the best first.
func (d *Report) variants(dots bool) variantTable {
	t := d.newTable()
	var alone variantGroup // variants that are compared with none
	for _, a := range d.Summary.Results {
		g := variantGroup{Title: d.conditions(a.Conditions)}
		compared := slices.DeleteFunc(d.axes(), func(axis string) bool { _, given := a.Conditions[axis]; return given })
		for _, id := range a.Variants {
			v := d.variant(id)
			name := cmp.Or(v.Name, settings(&v.Variant, compared))
			if len(a.Variants) > 1 && v.Variant.Baseline {
				name = cmp.Or(name, "baseline")
			}
			g.Rows = append(g.Rows, variantRow{
				VariantSummary: v,
				Name:           name,
				Conditions:     a.Conditions,
				Advised:        a.Best == id && a.Kind == analysis.UseBest,
				Best:           a.Best == id && a.SignificantlyBest(),
			})
		}
		if len(g.Rows) == 1 {
			alone.Rows = append(alone.Rows, g.Rows...)
			continue
		}
		if dots {
			g.addDots(&t.Columns[0])
			t.Dots = t.Columns[0].Title
		}
		t.Groups = append(t.Groups, g)
	}
	if len(alone.Rows) > 0 {
		t.Groups = slices.Insert(t.Groups, 0, alone)
	}
	return t
}

func (d *Report) newTable() variantTable {
	t := variantTable{Data: d}
	for _, c := range d.columns() {
		if c.group == "" {
			t.Columns = append(t.Columns, c)
		} else {
			t.hidden = append(t.hidden, c)
		}
	}
	return t
}

// references returns the table of ceilings and A/A arms.
func (d *Report) references() variantTable {
	t, g := d.newTable(), variantGroup{}
	for i := range d.Summary.Variants {
		if v := &d.Summary.Variants[i]; v.Variant.Role != results.RoleMeasured {
			g.Rows = append(g.Rows, variantRow{VariantSummary: v})
		}
	}
	if len(g.Rows) > 0 {
		t.Groups = []variantGroup{g}
	}
	return t
}

// dotsWidth is that of the dots' column, with room for labels on both sides, in pixels.
const dotsWidth, dotsMargin = 220.0, 16.0

// addDots sorts the rows by a figure, the best first, and draws it on an axis of their own.
func (g *variantGroup) addDots(c *column) {
	value := func(r *variantRow) (e stats.Estimate) {
		e = r.Metrics[c.Key]
		if r.Failed || c.failed(e.Center) { // a failure has no place on the axis
			return stats.Estimate{}
		}
		return e
	}
	lo, hi, baseline := math.Inf(1), 0.0, 0.0
	for i := range g.Rows {
		e := value(&g.Rows[i])
		if e.Center > 0 {
			from, to := extent(e)
			lo = min(lo, from)
			hi = max(hi, to)
		}
		if g.Rows[i].Variant.Baseline {
			baseline = e.Center
		}
	}
	slices.SortStableFunc(g.Rows, func(a, b variantRow) int {
		x, y := value(&a).Center, value(&b).Center
		switch {
		case a.Advised != b.Advised: // ratios within blocks may order two close medians differently
			return map[bool]int{true: -1, false: 1}[a.Advised]
		case c.HigherIsBetter, x == 0, y == 0:
			return cmp.Compare(y, x)
		}
		return cmp.Compare(x, y)
	})
	x := newAxis(lo, hi, dotsMargin, dotsWidth-dotsMargin)
	g.Ticks = x.labels(c.format)
	for i := range g.Rows {
		e := value(&g.Rows[i])
		if e.Center == 0 {
			continue
		}
		g.Rows[i].Dot = &dot{At: px(x.at(e.Center))}
		if e.Hi > e.Lo {
			g.Rows[i].Dot.Lo, g.Rows[i].Dot.Hi = px(x.at(e.Lo)), px(x.at(e.Hi))
		}
		if baseline > 0 {
			g.Rows[i].Dot.Baseline = px(x.at(baseline))
		}
	}
}

// lines returns the table for a terminal: all variants, or only baselines and the best if there are more than most. It
// has as many columns as fit.
func (d *Report) lines(most int) table {
	v := d.variants(false)
	axes := slices.DeleteFunc(d.differing(), func(axis string) bool { return axis == "keys" }) // they follow the size of values
	long := slices.ContainsFunc(axes, func(axis string) bool {                                 // such as events
		return slices.ContainsFunc(d.Summary.Results, func(a analysis.Result) bool { return len(a.Conditions[axis]) > textWidth/4 })
	})
	if long { // they have lines of their own
		axes = nil
	}
	columns := slices.DeleteFunc(v.Columns, func(c column) bool { // the answers have the ratios, if they are few
		return c.Key == verdict && len(d.Summary.Results) <= analysis.MaxDetailedResults
	})
	t := table{left: len(axes) + 1, Lines: [][]string{append(slices.Clone(axes), "")}}
	thin, all := false, len(d.Run.MeasuredVariants())
	for i, c := range columns {
		if t.Lines[0] = append(t.Lines[0], c.Name); i == 0 {
			t.Lines[0] = append(t.Lines[0], "interval")
		}
	}
	var failed []string
	for _, g := range v.Groups {
		for i, r := range g.Rows {
			if long && (i == 0 || g.Title == "") {
				t.Lines = append(t.Lines, []string{d.conditions(r.Conditions)})
			}
			if all > most && i > 0 && !r.Advised {
				t.Note = fmt.Sprintf("Only baselines and advised variants are listed. The HTML report has all %d variants.", all)
				continue
			}
			var line []string
			for _, axis := range axes {
				line = append(line, analysis.SettingValue(axis, r.Conditions[axis]))
			}
			line = append(line, r.Name)
			if r.Failed && r.Error != "" {
				failed = append(failed, strings.TrimSpace(strings.Join(line, " "))+" failed: "+r.Error)
			}
			for i, c := range columns {
				x := d.cell(&c, r.VariantSummary)
				if r.Failed {
					x = cell{}
				}
				if x.Thin {
					x.Text, thin = x.Text+thinMark, true
				}
				if line = append(line, cmp.Or(x.Text, absent)); i == 0 {
					line = append(line, cmp.Or(x.Range, absent))
				}
			}
			t.Lines = append(t.Lines, line)
		}
	}
	t.tidy(len(axes) + 2)
	columns = slices.DeleteFunc(columns, func(c column) bool { return !slices.Contains(t.Lines[0], c.Name) })
	if len(failed) > 0 {
		t.Note += " " + analysis.SomeOf(failed, 2) + "."
	}
	if thin {
		t.Note += " " + thinNote
	}
	t.Note = strings.TrimSpace(t.Note + d.legend(columns))
	return t
}

// details are hidden until a row of the page's table is unfolded.
type details struct {
	Groups []entryGroup
	Time   []*panel
	Pprof  string // a command
}

// entryGroup is a titled list of figures.
type entryGroup struct {
	Title   string
	Entries []entry
}

// entry is a figure with its name.
type entry struct {
	Name, Title string
	cell
}

func (t variantTable) details(r variantRow) details {
	id, d := r.Variant.ID, t.Data
	groups := map[string][]entry{}
	for _, c := range t.hidden {
		if x := d.cell(&c, r.VariantSummary); x.Text != "" {
			groups[c.group] = append(groups[c.group], entry{c.Name, c.Title, x})
		}
	}
	out := details{Time: d.timeline(id), Pprof: d.pprofCommand(id)}
	for _, title := range []string{byOperation, stageMeans, stageTails, moreFigures, otherCosts} {
		if len(groups[title]) > 0 {
			out.Groups = append(out.Groups, entryGroup{title, groups[title]})
		}
	}
	return out
}

// pprofCommand opens the CPU profiles of a variant's processes together; "" without any.
func (d *Report) pprofCommand(variant string) string {
	profiled := func(t *results.Trial) bool { return len(t.Profiles) > 0 }
	if d.Dir == "" || !slices.ContainsFunc(d.Run.TrialsOf(variant, results.TrialProfile), profiled) {
		return ""
	}
	return "go tool pprof -http=: " + shellQuote(path.Join(d.Dir, "pprof", variant)) + "/*/cpu.pb.gz"
}
