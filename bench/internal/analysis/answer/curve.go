package answer

import (
	"slices"

	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
	"raftlab/internal/xslices"
)

// Curve shows how the metrics depend on one ordered setting, such as a size, a count, a duration or
// a rate, while all other settings stay the same.
type Curve struct {
	// Setting is the name of the setting.
	Setting string `json:"setting"`
	// Conditions are the values of the experiment's other axes.
	Conditions map[string]string `json:"conditions"`
	// Simulated reports that the variants ran in virtual time.
	Simulated bool `json:"simulated,omitempty"`
	// Metrics are the keys of the metrics that the points have. The primary metric comes first.
	Metrics []string `json:"metrics"`
	// Points are in ascending order of the setting.
	Points []CurvePoint `json:"points"`
	// IsTuned reports that users choose the setting, as opposed to a condition such as the load.
	IsTuned bool `json:"-"`
}

// CurvePoint is one variant on a [Curve].
type CurvePoint struct {
	// Variant is the ID of the variant.
	Variant string `json:"variant"`
	// Value is the value of the setting, such as "64KiB".
	Value string `json:"value"`
	// X is Value as a number, with sizes in bytes and durations in seconds.
	X float64 `json:"x"`
	// Metrics holds the estimates of [VariantSummary.Metrics] that the curve shows. It is
	// empty for a variant that did not work.
	Metrics map[string]stats.Estimate `json:"metrics"`
}

// Point returns the point of the variant with the given ID, or nil if it is not on the curve.
func (c *Curve) Point(id string) *CurvePoint {
	i := slices.IndexFunc(c.Points, func(p CurvePoint) bool { return p.Variant == id })
	if i < 0 {
		return nil
	}
	return &c.Points[i]
}

// Field returns the curve's setting with its value at a point.
func (c *Curve) Field(p *CurvePoint) param.Field { return param.NewField(c.Setting, p.Value) }

// Covers reports whether all variants with the given IDs lie on the curve.
func (c *Curve) Covers(ids []string) bool {
	return xslices.All(ids, func(id string) bool { return c.Point(id) != nil })
}
