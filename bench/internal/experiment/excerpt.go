package experiment

import (
	"raftlab/bench/internal/driver/builtin"
	"raftlab/bench/internal/experiment/variant"
	"raftlab/bench/internal/results"
)

// Excerpt is an experiment with one of its variants of raftkv, in a form that can be sent to another
// process as JSON. That process needs neither the user's files nor the other targets.
type Excerpt struct {
	// Experiment lacks its targets once it has been decoded.
	Experiment Experiment
	// Variant is the record of the variant.
	Variant results.Variant
	// Spec is what to measure. It lacks its driver once it has been decoded.
	Spec *variant.Spec
}

// Excerpt returns the excerpt for one of m's variants. It shares memory with both.
func (m *Matrix) Excerpt(v *Variant) Excerpt {
	return Excerpt{Experiment: *m.experiment, Variant: v.Variant, Spec: v.Spec()}
}

// Matrix returns a matrix that has only the excerpt's variant. It can be measured, but it knows no settings by name.
func (x *Excerpt) Matrix() *Matrix {
	spec := x.Spec.Clone()
	spec.Driver = builtin.Raftkv()
	return &Matrix{Variants: []Variant{{Variant: x.Variant, spec: spec}}, experiment: &x.Experiment}
}
