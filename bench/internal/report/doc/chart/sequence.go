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
// until they are readable and take about 50 kB, and says so below the panel.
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
}

// Shows reports whether any of the time from start to end is in range.
func (p *Panel) Shows(start, end time.Duration) bool { return end >= p.From && start < p.To }

// Kind is what a mark stands for. Its Name appears in the legend.
type Kind struct {
	Name  string
	Style Style
}

// The styles of arrows that stay in the background.
const (
	Reply      Style = "rest reply"
	Background Style = "rest background"
)

func (k Kind) isMinor() bool { return k.Style == Reply || k.Style == Background }

// Interval is something that takes time. A bar on a lifeline shows its Label if that fits.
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

// Summary returns what a format without graphics shows of the diagram.
func (s *Sequence) Summary() (title, takeaway string) { return s.Title, s.Takeaway }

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
				if !slices.Contains(d.Keys, key) {
					d.Keys = append(d.Keys, key)
				}
			}
		}
	}
	return d
}
