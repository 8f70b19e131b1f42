package chart

import (
	"math"
	"slices"
	"strconv"

	"github.com/aclements/go-moremath/scale"

	"raftlab/internal/xslices"
)

// Axis is a range of values with its ticks. Get one from [Linear], [Binary], [Log], [Fit] or
// [Exact], and name it with [Axis.Labeled].
type Axis struct {
	Title  string               // a page adds "log scale" where that applies
	Format func(float64) string // labels the ticks other than zero
	// Ticks, if not nil, replaces the ticks at round values. It must be in ascending order.
	Ticks []Tick
	// WidestLabel tells a horizontal [Log] axis how much room a tick needs.
	WidestLabel string

	lo, hi float64 // the values that Linear or Fit was asked to cover
	scale  scale.Quantitative
	round  []float64 // the values of the ticks
	powers []float64 // those that a Log axis falls back to if round is too dense
	inset  bool      // whether the ends keep a distance from the edges of the plot
}

// Tick is a labeled value on an axis.
type Tick struct {
	Value float64
	Label string
}

var tickOptions = scale.TickOptions{Max: 6}

// Linear returns an axis from zero to at least hi, with ticks at multiples of 1, 2 or 5 times a
// power of ten. Package scale has no steps of 2, so it can leave half of a plot empty.
func Linear(hi float64) Axis {
	if !(hi > 0) || math.IsInf(hi, 1) {
		return nice(&scale.Linear{Min: min(0, hi), Max: hi, Clamp: true})
	}
	maxSteps := float64(tickOptions.Max - 1)
	power := math.Pow10(int(math.Floor(math.Log10(hi / maxSteps))))
	step := 10 * power
	for _, factor := range []float64{5, 2, 1} {
		if factor*power*maxSteps >= hi {
			step = factor * power
		}
	}
	steps := math.Ceil(hi / step)
	a := Axis{hi: hi, scale: &scale.Linear{Max: steps * step, Clamp: true}}
	for i := 0.0; i <= steps; i++ {
		a.round = append(a.round, i*step)
	}
	return a
}

// Binary is like [Linear], with ticks that are round in KiB, MiB and so on.
func Binary(hi float64) Axis { return nice(&scale.Linear{Max: hi, Base: 2}) }

// nice extends a scale to round numbers, and returns its axis.
func nice(s scale.Quantitative) Axis {
	s.Nice(tickOptions)
	round, _ := s.Ticks(tickOptions)
	return Axis{scale: s, round: round}
}

// Log returns a logarithmic axis that covers the positive values from lo to hi. It ends at 1, 2 or
// 5 times a power of ten, and has ticks at these values if there is room.
func Log(lo, hi float64) Axis {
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
	return Axis{
		scale:  &scale.Log{Min: lo, Max: hi, Base: 10, Clamp: true},
		round:  round[first : last+1],
		powers: xslices.Filter(powers, func(x float64) bool { return x >= lo && x <= hi }),
	}
}

// needsLogScale reports whether values from lo to hi span more than a factor of ten.
func needsLogScale(lo, hi float64) bool { return lo > 0 && hi > 10*lo }

// Fit returns an axis that covers the values from lo to hi. It is logarithmic if they span more
// than a factor of ten, and otherwise starts at zero.
func Fit(lo, hi float64) Axis {
	a := Linear(hi)
	if needsLogScale(lo, hi) {
		a = Log(lo, hi)
	}
	a.lo = lo
	a.hi = hi
	return a
}

// ShareAxes gives the same axes to charts that are meant to be compared, so that equal values have equal
// positions. Each axis must be from [Linear] or [Fit]. It keeps its title and its format.
func ShareAxes(charts []*Chart) {
	var xs, ys []*Axis
	for _, c := range charts {
		xs = append(xs, &c.X)
		ys = append(ys, &c.Y)
	}
	fitTogether(xs)
	fitTogether(ys)
}

// fitTogether makes each axis cover the values of all.
func fitTogether(axes []*Axis) {
	lo := math.Inf(1)
	hi := 0.0
	for _, a := range axes {
		lo = min(lo, a.lo)
		hi = max(hi, a.hi)
	}
	for _, a := range axes {
		*a = Fit(lo, hi).Labeled(a.Title, a.Format)
	}
}

// Exact returns a horizontal axis from lo to hi, for the values that a setting was given.
func Exact(lo, hi float64, isLog bool, ticks []Tick) Axis {
	a := Axis{Ticks: ticks, scale: &scale.Linear{Min: lo, Max: hi}, inset: true}
	if isLog {
		a.scale = &scale.Log{Min: lo, Max: hi, Base: 2}
	}
	return a
}

// Labeled returns the axis with the given Title and Format.
func (a Axis) Labeled(title string, format func(float64) string) Axis {
	a.Title = title
	a.Format = format
	return a
}

// At returns the value at a fraction of the axis's length: At(0) and At(1) are its ends.
func (a Axis) At(fraction float64) float64 { return a.scale.Unmap(fraction) }

// Steps returns the number of intervals between the round values of the axis.
func (a Axis) Steps() int { return max(1, len(a.round)-1) }

// IsLog reports whether the axis is logarithmic.
func (a Axis) IsLog() bool {
	_, isLog := a.scale.(*scale.Log)
	return isLog
}

// ruler is an axis that has been given a place. Its ends are in pixels.
type ruler struct {
	Axis
	from, to float64
}

// place puts the axis between two pixels. An [Exact] axis stays inset pixels away from both, so
// that the markers at its ends are off the edges of the plot.
func (a Axis) place(from, to, inset float64) ruler {
	if !a.inset {
		inset = 0
	}
	return ruler{Axis: a, from: from + inset, to: to - inset}
}

func (r ruler) pixel(value float64) float64 { return r.from + r.scale.Map(value)*(r.to-r.from) }

// coordinate returns the position of a value, formatted for an SVG attribute.
func (r ruler) coordinate(value float64) string { return formatPixel(r.pixel(value)) }

// ticks returns the ticks of the axis. Those of a [Log] axis are at least minGap pixels apart.
func (r ruler) ticks(minGap float64) []Tick {
	if r.Ticks != nil {
		return r.Ticks
	}
	values := r.round
	if r.powers != nil && math.Abs(r.pixel(2*values[0])-r.from) < minGap {
		values = r.powers
	}
	var ticks []Tick
	for _, value := range values {
		label := "0"
		if value != 0 {
			label = r.Format(value)
		}
		ticks = append(ticks, Tick{Value: value, Label: label})
	}
	return ticks
}

// horizontalTicks returns the ticks of an x axis whose labels have the given width. Of those that the
// caller chose, it leaves out any whose label would overlap its predecessor.
func (r ruler) horizontalTicks(width func(label string) float64) []Tick {
	var ticks []Tick
	free := 0.0
	for _, t := range r.ticks(width(r.WidestLabel)) {
		if halfWidth := width(t.Label) / 2; r.Ticks == nil || r.pixel(t.Value)-halfWidth >= free {
			ticks = append(ticks, t)
			free = r.pixel(t.Value) + halfWidth
		}
	}
	return ticks
}

// formatPixel formats a coordinate with at most two decimals, to keep the page small.
func formatPixel(pixel float64) string {
	return strconv.FormatFloat(math.Round(100*pixel)/100, 'f', -1, 64)
}
