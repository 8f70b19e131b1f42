package report

import (
	"cmp"
	"io"
	"slices"

	"raftlab/bench/internal/doc"
)

// The layout of a panel with bars, in pixels.
const (
	barRowHeight = 21.0
	barPanelGap  = 8.0  // above a panel
	barTextGap   = 6.0  // between a bar and its value
	barLabelGap  = 20.0 // after a column of labels
)

// barLayout holds what the panels of a bar chart have in common.
type barLayout struct {
	metric      *column
	labelWidths []float64
	barLength   float64 // of the longest bar of a panel, with its error bar
}

// WriteBarsSVG draws the primary metric of each measured variant as a bar in a standalone image. It
// has a panel with its own scale for each group of variants. It fails if there are no variants.
func (r *Report) WriteBarsSVG(w io.Writer, title, subtitle string) error {
	groups := r.excerptGroups()
	rows := allRows(groups)
	if len(rows) == 0 {
		return errNoResults
	}
	metric := &r.columns()[0]
	notes := []string{"Error bars: " + intervalHeadingOf(rows, metric.Key) + "."}
	if slices.ContainsFunc(rows, func(row excerptRow) bool { return row.isBaseline }) {
		notes = append(notes, "The baseline is gray.")
	}
	width := figureWidth - 2*figureMargin
	if len(groups) > 1 {
		width = panelWidth
		notes = append(notes, "Scales differ.")
	}

	layout := newBarLayout(metric, rows, width)
	f := newFigure(title, subtitle)
	for panels := range slices.Chunk(groups, panelsPerRow) {
		top := f.Height + barPanelGap
		for i := range panels {
			f.Height = max(f.Height, f.addBars(&panels[i], layout, panelLeft(i), top))
		}
	}
	return r.writeFigure(w, f, notes...)
}

// newBarLayout gives the bars the part of a panel's width that the labels and the values leave.
func newBarLayout(metric *column, rows []excerptRow, width float64) *barLayout {
	layout := &barLayout{metric: metric, labelWidths: make([]float64, len(rows[0].labels))}
	valueWidth := 0.0
	for _, row := range rows {
		valueWidth = max(valueWidth, figureTextWidth(layout.value(&row)))
		for i, l := range row.labels {
			needed := max(figureTextWidth(l.Name), figureTextWidth(l.Value)) + barLabelGap
			layout.labelWidths[i] = max(layout.labelWidths[i], needed)
		}
	}
	layout.barLength = width - barTextGap - valueWidth
	for _, labelWidth := range layout.labelWidths {
		layout.barLength -= labelWidth
	}
	return layout
}

func (l *barLayout) value(row *excerptRow) string { return cmp.Or(row.cell(l.metric).Text, "failed") }

// addBars draws a panel, and returns its bottom edge.
func (f *figure) addBars(group *excerptGroup, layout *barLayout, left, top float64) float64 {
	y := top - barRowHeight/2 // the middle of the current row
	if group.title != "" {
		y += barRowHeight
		f.addText("heading", left, y+4, group.title)
	}
	// addLabels starts a new row, and returns the position after its labels.
	addLabels := func(class string, labels []doc.Property, text func(doc.Property) string) float64 {
		y += barRowHeight
		x := left
		for i, l := range labels {
			f.addText(class, x, y+4, text(l))
			x += layout.labelWidths[i]
		}
		return x
	}
	if labels := group.rows[0].labels; len(labels) > 1 {
		addLabels("column", labels, func(l doc.Property) string { return l.Name })
	}

	highest := 0.0
	for _, row := range group.rows {
		_, hi := extent(row.Metrics[layout.metric.Key])
		highest = max(highest, hi)
	}
	pixelsPerUnit := layout.barLength / cmp.Or(highest, 1)
	for _, row := range group.rows {
		zero := addLabels("label", row.labels, func(l doc.Property) string { return l.Value })
		end := zero
		if row.Worked() {
			e := row.Metrics[layout.metric.Key]
			lo, hi := extent(e)
			class := "bar"
			if row.isBaseline {
				class = "bar baseline"
			}
			end += hi * pixelsPerUnit
			f.addRule(class, zero, zero+e.Center*pixelsPerUnit, y)
			f.addRule("range", zero+max(0, lo)*pixelsPerUnit, end, y)
		}
		f.addText("label", end+barTextGap, y+4, layout.value(&row))
	}
	return y + barRowHeight/2
}
