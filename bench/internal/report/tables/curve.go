package tables

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/plot"
	"raftlab/internal/xslices"
)

// CurvesSection has a table for each curve that the brief report shows.
func CurvesSection(r *report.Report) doc.Section {
	var blocks []doc.Block
	curves := briefCurves(r)
	for i := range curves {
		blocks = append(blocks, doc.Section{Blocks: []doc.Block{curveTable(r, &curves[i])}})
	}
	return doc.InBrief(blocks...)
}

// briefCurves returns the curves that the terminal shows, or none if they are too many.
func briefCurves(r *report.Report) []answer.Curve {
	curves := xslices.Filter(r.Summary.Curves, func(c answer.Curve) bool {
		// A single point has no shape, and the table of variants can say which limit stopped the others.
		working := xslices.Filter(r.Summary.VariantsOn(&c), func(v *answer.VariantSummary) bool { return v.Worked() })
		return len(working) >= 2 && !report.IsSideCurve(r, &c)
	})
	if len(curves) > report.MaxDetailedResults {
		return nil
	}
	return curves
}

// isLeftToCurves reports whether the terminal's table of variants can omit a variant, because a
// curve shows it. If its result also has variants that no curve shows, the table keeps the baseline
// and the deciding pair to compare them with.
func isLeftToCurves(r *report.Report, id string) bool {
	curves := briefCurves(r)
	isOffCurves := func(id string) bool {
		return xslices.All(curves, func(c answer.Curve) bool { return c.Point(id) == nil })
	}
	isNeeded := func(result answer.Result) bool {
		isReference := result.Baseline == id || result.IsPaired(id)
		return isReference && slices.ContainsFunc(result.Variants(), isOffCurves)
	}
	return !isOffCurves(id) && !slices.ContainsFunc(r.Answer.Results, isNeeded)
}

// curveTable returns a curve as a table for the terminal, with a bar for the primary metric.
func curveTable(r *report.Report, c *answer.Curve) doc.Table {
	primary := columnOf(c.Metrics[0])
	// A curve whose points are compared with a baseline shows these intervals instead of its band.
	baseline := curveBaseline(r, c)
	heading := phrase.BandHeading(c, primary.Key)
	if baseline != "" {
		heading = deltaColumn(r).Name
		if hasIntervals(*r.ResultOf(baseline)) {
			heading = deltaHeading
		}
	}
	t := doc.Table{
		Title:   report.CurveTitle(r, c),
		Columns: slices.Concat(doc.NumberColumns(c.Setting, primary.Name), doc.TextColumns(""), doc.NumberColumns(heading)),
	}
	t.Columns = append(t.Columns, doc.TextColumns(AdviceHeading)...)
	others := c.Metrics[1:]
	for _, metric := range others {
		name := columnOf(metric).Name
		t.Columns = append(t.Columns, doc.Column{Heading: name, Numeric: true, Priority: priorityOf(r, metric)})
	}

	for _, p := range c.Points {
		v := *r.Variant(p.Variant)
		v.Metrics = p.Metrics // a variant that did not work has none

		value := primary.cell(&v)
		interval := value.Range
		switch delta := deltaCell(r, &v); {
		case p.Variant == baseline:
			interval = "baseline"
		case baseline != "":
			interval = phrase.Join(" ", delta.Text, delta.Range)
		}
		bar := curveBar(c, &p)
		row := []string{c.Field(&p).Cell(), value.PlainText(), bar, cmp.Or(interval, doc.Missing), ""}
		if c.IsTuned { // along any other curve, the advice would be about another setting
			row[len(row)-1] = AdviceCell(r, &v).Text
		}
		for _, metric := range others {
			row = append(row, columnOf(metric).cell(&v).PlainText())
		}
		t.AddRow(row...)
	}
	t.DropEmptyColumns()
	return t
}

// curveBar draws a point's value of the primary metric for a table, relative to the highest of its
// curve.
func curveBar(c *answer.Curve, point *answer.CurvePoint) string {
	const maxWidth = 12 // in characters
	longest := 0.0
	for _, p := range c.Points {
		longest = max(longest, plot.PlottedValue(&p, c.Metrics[0]))
	}
	return doc.Bar(plot.PlottedValue(point, c.Metrics[0]), longest, maxWidth)
}

// curveBaseline returns the ID of the variant with which all other points of a curve are compared,
// or "" if there is none.
func curveBaseline(r *report.Report, c *answer.Curve) string {
	baseline := ""
	for _, p := range c.Points {
		id := cmp.Or(r.ComparisonOf(p.Variant).Baseline, p.Variant)
		if baseline != "" && id != baseline {
			return ""
		}
		baseline = id
	}
	return baseline
}
