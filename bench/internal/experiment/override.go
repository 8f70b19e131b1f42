package experiment

import (
	"slices"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// Set fixes a field everywhere: it stops being an axis, and baselines take its value.
// Errors are *UsageError.
func (e *Experiment) Set(key, value string) error {
	value, err := canonical(key, value)
	if err != nil {
		return results.Usagef("--set %s: %w", key, err)
	}
	e.Overridden = append(e.Overridden, key)
	e.drop(key)
	e.Fixed = append(e.Fixed, Field{key, value})
	for i, f := range e.Baseline {
		if f.Key == key {
			e.Baseline[i].Value = value
		}
	}
	e.GroupBy = slices.DeleteFunc(e.GroupBy, func(k string) bool { return k == key })
	if system := driver.LookupSystem(value); key == "target" && e.OneAtATime && system != nil && system.Settings != nil {
		for _, k := range setting.List(system.Settings) {
			if len(k.Candidates) > 0 && err == nil {
				err = e.addEach(k.Name, k.Candidates)
			}
		}
	}
	return err
}

// SetVary makes a field an axis with these values, in the place of its old ones. The first value is the
// baseline, and the only one unless the field is load. Several settings make one baseline, but builds have
// their own. An experiment that changes one setting at a time gets these changes too; those of raftkv are
// compared with the default. SetVary puts the values into canonical form. Errors are *UsageError.
func (e *Experiment) SetVary(key string, values []string) error {
	axis, err := newAxis(key, values)
	if err != nil {
		return results.Usagef("--vary %s: %w", key, err)
	}
	copy(values, axis.Values)
	s, first := DefaultSettings(), Field{key, values[0]}
	isKey := func(f Field) bool { return f.Key == key }
	ofBuilds := func(f Field) bool { return f.Key == results.ServerBinKey }
	old := func(f Field) bool { return !slices.Contains(e.Overridden, f.Key) }
	i := slices.IndexFunc(e.Baseline, isKey)
	switch {
	case i >= 0 && e.OneAtATime:
		e.Overridden, e.Changes = append(e.Overridden, key), slices.DeleteFunc(e.Changes, isKey)
		return e.addEach(key, values)
	case i >= 0:
		e.Baseline[i] = first
	case slices.ContainsFunc(e.Baseline, ofBuilds), results.IsWorkloadSetting(key), slices.Contains(e.GroupBy, key):
	case e.OneAtATime && !ofBuilds(first):
		e.Overridden = append(e.Overridden, key)
		if len(s.owners(key)) > 0 { // its program may leave it without a default
			e.Fixed, values = append(e.Fixed, first), values[1:]
		}
		return e.addEach(key, values)
	case len(values) == 1: // nothing to compare
	case ofBuilds(first): // they are compared with the defaults, and with what the user varies
		e.Baseline, e.Changes = []Field{first}, slices.DeleteFunc(e.Changes, old)
	default: // the question is now which value is better
		e.Baseline = append(slices.DeleteFunc(e.Baseline, old), first)
	}
	e.Overridden = append(e.Overridden, key)
	found := false
	for _, axes := range e.Alternatives {
		for i := range axes {
			if axes[i].Key == key {
				axes[i].Values, found = values, true
			}
		}
	}
	if found {
		return nil
	}
	e.drop(key)
	for i, axes := range e.Alternatives {
		e.Alternatives[i] = append(axes, axis)
	}
	return nil
}

// addEach adds the values of a setting to those that are changed one at a time. Errors are *UsageError.
func (e *Experiment) addEach(key string, values []string) error {
	for _, value := range values {
		e.Changes = append(e.Changes, Field{key, value})
	}
	if e.Baseline.has(key) {
		return nil
	}
	unchanged := DefaultSettings()
	err := unchanged.apply(e.Fixed)
	e.Baseline = append(e.Baseline, Field{key, unchanged.Get(key)})
	return err
}

// drop removes a field from all that is fixed or varies.
func (e *Experiment) drop(key string) {
	isKey := func(f Field) bool { return f.Key == key }
	e.Fixed, e.Changes = slices.DeleteFunc(e.Fixed, isKey), slices.DeleteFunc(e.Changes, isKey)
	for i := range e.Alternatives {
		e.Alternatives[i] = slices.DeleteFunc(e.Alternatives[i], func(a Axis) bool { return a.Key == key })
	}
}

// PrepareSearch leaves the rates of an experiment to the search, and drops baseline and
// ceilings. Windows last many times the limit, unless the user set them. It refuses a rate that
// the user chose. Errors are *UsageError.
func PrepareSearch(e *Experiment, o *results.SLO, windowAsked, roundsAsked bool) error {
	if e.HasRate() && e.IsExplicit("rate") {
		return results.Usagef("rate has no effect with --slo, which searches for the rate: leave it out")
	}
	if err := e.Set("rate", "auto"); err != nil {
		return err
	}
	e.Baseline, e.MeasureEcho = nil, false
	e.Metric = o.Metric
	e.Measure.ProfileDuration = 0
	if !windowAsked {
		e.Measure.Extend(o.TrialDurations(e.Measure.Warmup, max(e.Measure.Duration, results.MinSearchWindow)))
	}
	if roundsAsked {
		o.MaxTrials = e.Measure.Repetitions
	}
	e.Measure.Repetitions = o.MaxTrials
	return nil
}
