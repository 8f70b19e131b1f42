package chart

// The measures of a sequence diagram in an image, in pixels.
const (
	panelHeadingHeight = 42.0
	sequenceRowHeight  = 19.0 // of a line in a heading or in the legend
	sequenceKeyGap     = 20.0 // between two keys of the legend
)

// addSequence draws a diagram with its legend, and returns its bottom edge.
func (s *sheet) addSequence(sequence *Sequence) float64 {
	pitch := (imageWidth - imageMargin) / float64(len(sequence.Panels))
	s.Sequence = sequence.draw(pitch - imageMargin)
	bottom := 0.0
	for i, p := range s.Sequence.Drawn {
		p.X, p.Y = imageMargin+float64(i)*pitch, s.Height+panelHeadingHeight
		s.addText("heading", p.X, p.Y-sequenceRowHeight-2, p.Title)
		s.addText("", p.X, p.Y-4, p.Subtitle)
		y := p.Y + p.Height
		if note := p.Note(); note != "" {
			y += lineHeight
			s.addText("footer", p.X, y, note)
		}
		bottom = max(bottom, y)
	}
	return s.addSequenceKeys(bottom + sequenceRowHeight)
}

// addSequenceKeys lays out the legend of the diagram in rows, the first of them at y, and returns its bottom edge.
func (s *sheet) addSequenceKeys(y float64) float64 {
	x := imageMargin
	for i := range s.Sequence.Keys {
		key := &s.Sequence.Keys[i]
		width := keyWidth + barTextGap + imageTextWidth(key.Text)
		if x+width > imageWidth-imageMargin {
			x, y = imageMargin, y+sequenceRowHeight
		}
		key.X, key.Y = snap(x), y
		s.addText("", x+keyWidth+barTextGap, y+4, key.Text)
		x += width + sequenceKeyGap
	}
	return y + sequenceRowHeight/2
}
