package report

import (
	"math"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/aclements/go-moremath/scale"
)

// axis maps values to pixels.
type axis struct {
	scale.Quantitative
	from, to float64   // pixels
	marks    []float64 // the values of the ticks, if they are not those of the scale
}

// tick is a labeled position on an axis.
type tick struct{ At, Label string }

var tickOptions = scale.TickOptions{Max: 6}

// needsLogScale reports whether values from lo to hi span more than a factor of ten.
func needsLogScale(lo, hi float64) bool { return lo > 0 && hi > 10*lo }

// newAxis returns an axis that covers the values from lo to hi, extended to round numbers.
func newAxis(lo, hi, from, to float64) axis {
	lo = min(lo, hi) // lo is +Inf if there are no values
	if lo == 0 && hi > 0 && !math.IsInf(hi, 1) {
		return newZeroAxis(hi, from, to)
	}
	var s scale.Quantitative = &scale.Linear{Min: lo, Max: hi, Clamp: true}
	if needsLogScale(lo, hi) {
		s = &scale.Log{Min: lo, Max: hi, Base: 10, Clamp: true}
	}
	s.Nice(tickOptions)
	return axis{Quantitative: s, from: from, to: to}
}

// newZeroAxis returns a linear axis from zero to at least hi, with ticks at multiples of 1, 2 or 5
// times a power of ten. Package scale has no steps of 2, so it can leave half of a plot empty.
func newZeroAxis(hi, from, to float64) axis {
	maxSteps := float64(tickOptions.Max - 1)
	power := math.Pow10(int(math.Floor(math.Log10(hi / maxSteps))))
	step := 10 * power
	for _, factor := range []float64{5, 2, 1} {
		if factor*power*maxSteps >= hi {
			step = factor * power
		}
	}
	steps := math.Ceil(hi / step)
	a := axis{Quantitative: &scale.Linear{Max: steps * step, Clamp: true}, from: from, to: to}
	for i := 0.0; i <= steps; i++ {
		a.marks = append(a.marks, i*step)
	}
	return a
}

// newLogAxis returns a logarithmic axis that covers the positive values from lo to hi. It ends at 1,
// 2 or 5 times a power of ten, and has ticks at these values if they are at least minGap pixels apart.
func newLogAxis(lo, hi, from, to, minGap float64) axis {
	hi = min(hi, math.MaxInt64) // the upper bound of an interval can be infinite
	var round, powers []float64
	for exponent := int(math.Floor(math.Log10(lo))) - 1; exponent <= int(math.Log10(hi))+1; exponent++ {
		power := math.Pow10(exponent)
		round = append(round, power, 2*power, 5*power)
		powers = append(powers, power)
	}
	first := slices.IndexFunc(round, func(x float64) bool { return x > lo }) - 1
	last := max(first+1, slices.IndexFunc(round, func(x float64) bool { return x >= hi }))
	lo = round[first]
	hi = round[last]

	a := axis{Quantitative: &scale.Log{Min: lo, Max: hi, Base: 10, Clamp: true}, from: from, to: to}
	a.marks = round[first : last+1]
	if math.Abs(a.pixel(2*lo)-from) < minGap {
		a.marks = slices.DeleteFunc(powers, func(x float64) bool { return x < lo || x > hi })
	}
	return a
}

// title returns the title of the axis, which says if the axis is logarithmic.
func (a axis) title(quantity string) string {
	if _, isLog := a.Quantitative.(*scale.Log); isLog {
		return quantity + ", log scale"
	}
	return quantity
}

func (a axis) pixel(value float64) float64 { return a.from + a.Map(value)*(a.to-a.from) }

// coordinate returns the position of a value, formatted for an SVG attribute.
func (a axis) coordinate(value float64) string { return formatPixel(a.pixel(value)) }

// ticks returns round values with their positions.
func (a axis) ticks(format func(float64) string) []tick {
	var ticks []tick
	for _, value := range a.tickValues() {
		label := "0"
		if value != 0 {
			label = format(value)
		}
		ticks = append(ticks, tick{At: a.coordinate(value), Label: label})
	}
	return ticks
}

func (a axis) tickValues() []float64 {
	if a.marks != nil {
		return a.marks
	}
	values, _ := a.Ticks(tickOptions)
	return values
}

// labeledTicks returns ticks for the ascending values of a horizontal axis, except for those whose
// label would overlap its predecessor.
func (a axis) labeledTicks(values []float64, labels []string) []tick {
	var ticks []tick
	free := 0.0
	for i, value := range values {
		halfWidth := labelWidth(labels[i]) / 2
		if a.pixel(value)-halfWidth >= free {
			ticks = append(ticks, tick{At: a.coordinate(value), Label: labels[i]})
			free = a.pixel(value) + halfWidth
		}
	}
	return ticks
}

// labelWidth estimates the width of a label in pixels, at the larger font size of a phone.
func labelWidth(text string) float64 { return charWidth * float64(utf8.RuneCountInString(text)) }

// formatPixel formats a coordinate with at most two decimals, to keep the page small.
func formatPixel(pixel float64) string {
	return strconv.FormatFloat(math.Round(100*pixel)/100, 'f', -1, 64)
}
