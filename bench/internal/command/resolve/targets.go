package resolve

import (
	"cmp"
	"errors"
	"slices"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/request"
)

// targetsOf returns the sorted names of the targets that a request measures.
func targetsOf(req request.Request, targets *driver.Registry) []string {
	var names []string
	e, err := experiment.Load(cmp.Or(req.Experiment, experiment.PlainLoad), targets)
	if err == nil {
		names = e.Targets()
	} else if mistake, ok := errors.AsType[*experiment.DocumentError](err); ok { // the resolver reports it
		names = mistake.Targets
	}
	for _, p := range req.Presets {
		if name, ok := p.Settings[param.Target.Name]; ok {
			names = []string{name}
		}
	}
	for _, s := range req.Settings {
		if s.Key == param.Target.Name {
			names = s.Values
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// newResolver returns the resolver of a request. If that has a single target, the settings get that target's names.
func newResolver(req request.Request, all *driver.Registry) *resolver {
	names := targetsOf(req, all)
	r := &resolver{Request: req, targets: all.Focus(names)}
	if len(names) != 1 {
		return r
	}
	r.soleTarget = all.Lookup(names[0])
	r.Presets = slices.Clone(req.Presets)
	for i, p := range req.Presets {
		r.Presets[i].Settings = experiment.WithNamesOf(r.soleTarget, p.Settings)
	}
	r.Settings = slices.Clone(req.Settings)
	for i, s := range req.Settings {
		_, isOption := req.PresetOptions().Named(s.Key)
		if !isOption {
			r.Settings[i].Key = experiment.NameIn(r.soleTarget, s.Key)
		}
	}
	return r
}

// WithOwnNames returns a request that means the same, and names its settings as [Request] does.
func WithOwnNames(req request.Request, targets *driver.Registry) request.Request {
	return newResolver(req, targets).Request
}
