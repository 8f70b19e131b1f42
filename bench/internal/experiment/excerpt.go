package experiment

import (
	"time"

	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// Excerpt is an experiment with one of its variants of raftkv, in a form that can be sent to another
// process as JSON. That process needs neither the user's files nor the other targets.
type Excerpt struct {
	// Experiment lacks its targets once it has been decoded.
	Experiment Experiment
	// Variant is the record of the variant.
	Variant results.Variant
	// Changes turn the default settings into those that the variant was derived from.
	Changes Fields
	// LoadTime is how long the load runs in a trial.
	LoadTime time.Duration
	// MaxClients is the variant's load.Config.MaxClients, which is not a setting.
	MaxClients int
}

// Excerpt returns the excerpt for one of m's variants. It shares memory with both.
func (m *Matrix) Excerpt(v *Variant) Excerpt {
	x := Excerpt{
		Experiment: *m.experiment,
		Variant:    v.Variant,
		LoadTime:   v.Settings.loadTime,
		MaxClients: v.Settings.Load.MaxClients,
	}
	defaults := DefaultSettings(nil)
	defaultValues := defaults.Map()
	for _, field := range v.requested.settings.All() {
		defaultValue, isRaftkvs := defaultValues[field.Name]
		if isRaftkvs && field.String() != defaultValue || setting.IsPerNode(field.Name) {
			x.Changes = append(x.Changes, Field{Key: field.Name, Value: field.String()})
		}
	}
	return x
}

// Matrix returns a matrix that has only the excerpt's variant. It fails unless that is one of raftkv.
func (x *Excerpt) Matrix() (*Matrix, error) {
	x.Experiment.targets = NewRegistry()
	s, err := DefaultSettings(x.Experiment.targets).With(x.Changes...)
	if err != nil {
		return nil, err
	}
	s.loadTime = x.LoadTime
	s.Load.MaxClients = x.MaxClients
	v := Variant{Variant: x.Variant, Settings: s.normalized(), requested: candidate{settings: s}}
	return &Matrix{Variants: []Variant{v}, experiment: &x.Experiment}, nil
}
