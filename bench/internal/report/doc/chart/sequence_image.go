package chart

// panelHeadingHeight is the room above a panel of a sequence diagram in an image, in pixels.
const panelHeadingHeight = 42.0

// addSequence draws a diagram with its legend.
func (s *sheet) addSequence(sequence *Sequence) {
	pitch := (s.Width - imageMargin) / float64(len(sequence.Panels))
	s.Sequence = sequence.draw(pitch - imageMargin)
	bottom := 0.0
	for i, p := range s.Sequence.Drawn {
		p.X, p.Y = imageMargin+float64(i)*pitch, s.Height+panelHeadingHeight
		s.addText("heading", p.X, p.Y-imageRowHeight-2, p.Title)
		s.addText("", p.X, p.Y-4, p.Subtitle)
		y := p.Y + p.Height
		if note := p.Note(); note != "" {
			y += lineHeight
			s.addText("footer", p.X, y, note)
		}
		bottom = max(bottom, y)
	}
	s.Height = bottom
	x := s.Width
	for i := range s.Sequence.Keys {
		key := &s.Sequence.Keys[i]
		key.X, key.Y, x = s.addKeyText(x, keyWidth, key.Text)
	}
}
