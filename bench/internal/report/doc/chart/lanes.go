package chart

import "fmt"

// Lane is a labeled strip below a plot, which shares the plot's x axis.
type Lane struct {
	Label string
	Marks []Mark // in the order in which they are painted
}

// Mark is a range of the x axis in a [Lane]. The Height of a Column is a fraction of the lane's.
type Mark struct {
	Span
	Shape Shape
	Style Style
}

// Shape is the way in which a [Mark] is drawn.
type Shape int

// The shapes of marks. Each stays visible however short its range is. Those that fill are
// translucent, like a [Band].
const (
	Column    Shape = iota // stands on the lane's baseline
	Shade                  // fills the lane
	UpperHalf              // fills that half of the lane, so that it does not overlap a LowerHalf
	LowerHalf              // fills the other half
	Underline              // hangs below the baseline, where no column hides it
)

// The layout of a lane in pixels, from top to bottom.
const (
	laneGap         = 6.0
	laneHeight      = 22.0
	underlineHeight = 6.0
	lanePitch       = laneGap + laneHeight + underlineHeight

	minMarkWidth = 2.0
)

// addLanes draws lanes between the plot area and the labels of the x axis.
func (p *plot) addLanes(lanes []Lane, x ruler) {
	for i, lane := range lanes {
		baseline := plotBottom + float64(i)*lanePitch + laneGap + laneHeight
		p.Lanes = append(p.Lanes, placedLane{
			Label: lane.Label, LabelAt: formatPixel(baseline - laneHeight/3), Baseline: formatPixel(baseline),
		})
		for _, m := range lane.Marks {
			class, top, bottom := "solid ", baseline-max(1, m.Height*laneHeight), baseline
			switch m.Shape {
			case Shade:
				class, top = "band ", baseline-laneHeight
			case UpperHalf:
				class, top, bottom = "band ", baseline-laneHeight, baseline-laneHeight/2
			case LowerHalf:
				class, top = "band ", baseline-laneHeight/2
			case Underline:
				top, bottom = baseline+1, baseline+underlineHeight
			case Column:
			}
			left := x.pixel(m.From)
			right := max(x.pixel(m.To), left+minMarkWidth)
			outline := fmt.Sprintf("M%s %sV%sH%sV%[2]sZ",
				formatPixel(left), formatPixel(bottom), formatPixel(top), formatPixel(right))
			p.Paths = append(p.Paths, path{Class: class + string(m.Style), D: outline, Title: m.Tooltip})
		}
	}
}

// placedLane holds the y coordinates of a Lane.
type placedLane struct{ Label, LabelAt, Baseline string }
