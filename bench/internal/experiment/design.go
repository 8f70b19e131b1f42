package experiment

import (
	"slices"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// design is the shape of an experiment's matrix, in the sense of the design of experiments. It makes
// every decision that depends on that shape.
type design interface {
	// vary implements Experiment.SetVary for an axis in canonical form.
	vary(axis Axis) error
	// adaptTo adapts the experiment to the target that the user has chosen.
	adaptTo(d *driver.Driver) error

	// combinations returns the values of the axes for each candidate. base has the fixed settings.
	combinations(base *Settings) []Fields
	// size adapts the settings that nobody chose to the number of clusters that run side by side.
	size(c *candidate)
	// redundantReason says why a candidate would show nothing that the first one doesn't, or returns "".
	redundantReason(c, first *candidate) string
	// infeasibleReason says why a candidate cannot be measured, or returns "".
	infeasibleReason(c *candidate) string
	// validate returns a *results.UsageError if the variants, of which there is at least one, leave
	// nothing of the design.
	validate(variants []Variant) error
}

func (e *Experiment) design() design {
	if e.OneAtATime {
		return star{e}
	}
	return factorial{e}
}

// factorial measures every combination of the values of the axes, as "vary" and "include" ask.
type factorial struct{ e *Experiment }

func (f factorial) vary(axis Axis) error {
	f.e.crossWith(axis)
	return nil
}

// adaptTo gives each setting that the experiment compares the values that the target declares for a
// setting of the same name. The target's default becomes the baseline.
func (f factorial) adaptTo(d *driver.Driver) error {
	e := f.e
	if d.Settings == nil {
		return nil
	}
	for i, compared := range e.Baseline {
		field, isDeclared := setting.Lookup(d.Settings, compared.Key)
		values := field.Candidates
		if len(values) == 0 {
			values = field.Values
		}
		if !isDeclared || len(values) == 0 || e.IsExplicit(field.Name) {
			continue
		}
		axis := Axis{Key: field.Name}
		for _, value := range slices.Concat([]string{field.String()}, values) {
			value, err := canonical(e.targets, field.Name, value)
			if err != nil {
				return &results.UsageError{Err: err}
			}
			if !slices.Contains(axis.Values, value) {
				axis.Values = append(axis.Values, value)
			}
		}
		e.Baseline[i].Value = axis.Values[0]
		e.setAxis(axis)
	}
	return nil
}

func (f factorial) combinations(*Settings) []Fields {
	var combinations []Fields
	for _, axes := range f.e.Alternatives {
		combinations = append(combinations, crossProduct(axes)...)
	}
	return combinations
}

func (factorial) size(*candidate) {}

func (factorial) redundantReason(_, _ *candidate) string { return "" }

// infeasibleReason accepts values that are too large if the experiment compares settings that decide
// whether they fit, because their rejection is then one of its results.
func (factorial) infeasibleReason(c *candidate) string {
	if c.fields.hasOnAnyNode("chunking") || c.fields.hasOnAnyNode("max-message-size") {
		return c.settings.infeasibleReason()
	}
	return c.settings.Problem()
}

func (factorial) validate([]Variant) error { return nil }

// star measures a center and, around it, each of the experiment's Changes by itself, as "each" asks.
// If there are axes too, each of their combinations is the center of a star.
type star struct{ e *Experiment }

// vary adds the values to the changes, unless the whole star is to be repeated for each of them.
func (s star) vary(axis Axis) error {
	e := s.e
	values := axis.Values
	switch {
	case e.Baseline.has(axis.Key):
		e.Changes = slices.DeleteFunc(e.Changes, hasKey(axis.Key))
	case e.repeatsComparison(axis.Key), axis.Key == results.ServerBinKey:
		e.crossWith(axis)
		return nil
	case len(new(defaultOwnSettings(e.targets)).targetsWith(axis.Key)) > 0:
		// A target's own setting may have no default, so use the first value instead.
		e.Fixed = append(e.Fixed, Field{Key: axis.Key, Value: values[0]})
		values = values[1:]
	}
	e.Overridden = append(e.Overridden, axis.Key)
	return s.addChanges(axis.Key, values)
}

// adaptTo adds the candidate values that the target declares for its own settings to the changes.
func (s star) adaptTo(d *driver.Driver) error {
	if d.Settings == nil {
		return nil
	}
	for _, field := range setting.List(d.Settings) {
		if len(field.Candidates) == 0 || s.e.Fixed.has(field.Name) && s.e.IsExplicit(field.Name) {
			continue
		}
		if err := s.addChanges(field.Name, field.Candidates); err != nil {
			return err
		}
	}
	return nil
}

// addChanges adds values of a setting to the changes, and makes the unchanged value part of the
// baseline. Errors are of type *results.UsageError.
func (s star) addChanges(key string, values []string) error {
	e := s.e
	for _, value := range values {
		e.Changes = append(e.Changes, Field{Key: key, Value: value})
	}
	if e.Baseline.has(key) {
		return nil
	}
	unchanged := DefaultSettings(e.targets)
	err := e.Fixed.applyTo(&unchanged)
	e.Baseline = append(e.Baseline, Field{Key: key, Value: unchanged.Get(key)})
	return err
}

// combinations returns the centers, followed by each center with each of the changes.
func (s star) combinations(base *Settings) []Fields {
	combinations := factorial(s).combinations(base)
	for _, center := range slices.Clone(combinations) {
		for _, change := range s.e.Changes {
			// When a built-in experiment is run on another store, raftkv's settings are left out.
			irrelevant := !base.Driver().IsRaftkv() && !base.Uses(change.Key) && !s.e.IsExplicit(change.Key)
			if !irrelevant {
				combinations = append(combinations, append(slices.Clone(center), change))
			}
		}
	}
	return combinations
}

// size limits the data and the log to what the workload needs, because a star has many clusters.
func (s star) size(c *candidate) {
	isUnset := func(key string) bool { return !s.e.IsExplicit(key) && !c.fields.has(key) && !s.e.Fixed.has(key) }
	if isUnset("keys") {
		c.limitKeys()
	}
	if isUnset("log-retention") {
		c.settings.Node.LogRetention = max(minLogRetention, 4*c.settings.footprint().bytesInFlight())
	}
}

func (star) redundantReason(c, first *candidate) string {
	if reason := NoChunkingReason(c.fields, &first.settings, &c.settings); reason != "" {
		return reason + "; try a larger value-size"
	}
	return ""
}

func (star) infeasibleReason(c *candidate) string { return c.settings.Problem() }

// validate rejects a star of which only the center is left, because the target has other settings.
func (s star) validate(variants []Variant) error {
	center := &variants[0].Settings
	switch {
	case len(variants) > 1 || center.Driver().IsRaftkv():
		return nil
	case center.isExternal():
		return results.Usagef("experiment %s has to start servers with different settings; remove --endpoints", s.e.Name)
	}
	return results.Usagef("experiment %s compares settings of raftkv, which target=%s does not have; "+
		"use --vary to compare its own settings", s.e.Name, center.Target)
}

// Center returns the settings of the first variant as the center of a star whose changes are not
// known yet; see [NewVariant]. Unset values have not been derived, so that they follow each change.
func (m *Matrix) Center() Settings {
	c := m.Variants[0].requested
	star{m.experiment}.size(&c)
	return c.settings
}
