package chart

import (
	"html/template"
	"slices"
	"time"
)

// Sequence is a sequence diagram in which time runs from left to right. Its panels stand side by side,
// and share a legend of the kinds of marks that they show.
//
// A panel may have any number of marks. Drawing leaves out those outside its range, thins out the rest
// until they are readable and take about 50 kB, and says so below the panel. If a panel has steps, or marks
// whose kind is Marked, all its other marks are faded.
type Sequence struct {
	Title    string
	Takeaway string
	Caption  string
	Panels   []Panel
}

// Panel shows a range of time around one request. Its axis counts from the start of that request.
type Panel struct {
	Title, Subtitle string
	From, To        time.Duration

	Focus     Interval   // the highlighted request
	Requests  []Interval // the others
	Lifelines []Lifeline // from top to bottom
	Arrows    []Arrow
	Events    []Moment // cross all lifelines, in ascending order
	Steps     []Step   // of the highlighted request, in rows below the axis
}

// Step is a part of the time of a request.
type Step struct {
	Label    string
	Duration time.Duration
	Spans    []Interval // at least one, all of one kind
}

// Shows reports whether any of the time from start to end is in range.
func (p *Panel) Shows(start, end time.Duration) bool { return end >= p.From && start < p.To }

// Kind is what a mark stands for. Its Name appears in the legend.
type Kind struct {
	Name  string
	Style Style
	// Marked says that the mark stands out, as those on the path of the highlighted request do.
	Marked bool
}

// The styles of arrows that stay in the background.
const (
	Reply      Style = "rest reply"
	Background Style = "rest background"
)

// weight says how much the marks of a kind matter. Heavier ones are merged later, and drawn on top.
func (k Kind) weight() int {
	switch {
	case k.Marked:
		return 9
	case k.Style == Reply, k.Style == Background:
		return 1
	}
	return 3
}

// Interval is something that takes time. A bar on a lifeline shows its Label if that fits, and an arrow with
// NoEnd shows it if it is the first that has one.
type Interval struct {
	Kind           Kind
	Start, End     time.Duration
	Label, Tooltip string
}

// Arrow is a message between two lifelines, which From and To index.
type Arrow struct {
	Interval
	From, To int
	// NoStart and NoEnd say that one end is unknown, in which case Start and End are both the other one.
	NoStart, NoEnd bool
}

// Lifeline is the horizontal line of a node.
type Lifeline struct {
	Name    string
	State   string   // at the start of the panel
	Changes []Moment // of the state, in ascending order
	Bars    []Interval
	Waits   []Interval // of the highlighted request, drawn along the line
}

// Moment is a labeled point in time.
type Moment struct {
	At             time.Duration
	Label, Tooltip string
}

// HTML draws the diagram as a figure element. The page's stylesheet must define its classes.
func (s *Sequence) HTML() template.HTML {
	const width = 480 // that of other plots, so that the text has the same size
	return execute("sequence", s.draw(width))
}

// drawnSequence is the geometry of a Sequence, and the data of the template "sequence".
type drawnSequence struct {
	*Sequence
	Drawn []*drawnPanel
	Keys  []sequenceKey
}

// sequenceKey is an entry of the legend. Its sample is keyWidth wide, and centered on y=0.
type sequenceKey struct {
	Text   string
	Sample path
	X, Y   float64 // its place in an Image

	isMarked bool
}

const keyWidth = 22.0

func (s *Sequence) draw(panelWidth float64) *drawnSequence {
	d := &drawnSequence{Sequence: s}
	numRows := 0 // of the fullest panel, so that the lifelines of all panels line up
	for i := range s.Panels {
		p := newDrawnPanel(&s.Panels[i], panelWidth)
		numRows = max(numRows, len(p.rows))
		d.Drawn = append(d.Drawn, p)
	}
	for _, p := range d.Drawn {
		p.draw(numRows)
	}
	for _, layer := range []layer{requestLayer, arrowLayer, barLayer} {
		for _, p := range d.Drawn {
			for _, key := range p.keys[layer] {
				d.addKey(key)
			}
		}
	}
	return d
}

// addKey adds an entry to the legend. Of those with the same text, it keeps the first that is marked.
func (d *drawnSequence) addKey(key sequenceKey) {
	i := slices.IndexFunc(d.Keys, func(k sequenceKey) bool { return k.Text == key.Text })
	if i < 0 {
		d.Keys = append(d.Keys, key)
	} else if key.isMarked && !d.Keys[i].isMarked {
		d.Keys[i] = key
	}
}
