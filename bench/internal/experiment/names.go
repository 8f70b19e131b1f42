package experiment

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/cli"
	"raftlab/kv/setting"
)

// A target may accept several names for a setting, such as append-size for MaxSizePerMsg. This file replaces them
// with the one that it declares, so that everything after it compares and prints only that.

// NameIn returns the name under which a target declares the setting with the given key, or else that key. d may be nil.
func NameIn(d *driver.Driver, key string) string {
	if d != nil && d.Settings != nil {
		if own, ok := setting.Lookup(d.Settings, key); ok {
			return own.Name
		}
	}
	return key
}

// nameOf is [NameIn] for the target of s.
func (s *Settings) nameOf(key string) string { return NameIn(s.driver(), key) }

// ownSetting returns a setting that the target of s declares itself, and whether there is one.
func (s *Settings) ownSetting(key string) (setting.Setting, bool) {
	if own := s.own.byTarget[s.Target]; own != nil {
		return setting.Lookup(own, key)
	}
	return setting.Setting{}, false
}

// otherTargetError returns the error for a setting of targets that the run does not use, or nil if none has it.
func (s *Settings) otherTargetError(key string) error {
	var owners []string
	for _, d := range s.targets.All() {
		if d.Settings == nil {
			continue
		}
		if _, ok := setting.Lookup(d.Settings, key); ok {
			owners = append(owners, param.Target.With(d.Name).Flag())
		}
	}
	if len(owners) == 0 {
		return nil
	}
	return fmt.Errorf("%s has no effect without %s%s", key, strings.Join(owners, " or "),
		cli.DidYouMeanSetting(key, s.All()))
}

// Targets returns the names of the targets that the experiment fixes or varies. It may repeat one.
func (e *Experiment) Targets() []string {
	var names []string
	for _, values := range e.requestedValues() {
		names = append(names, values[param.Target.Name])
	}
	return names
}

// UseNamesOf renames the settings of an experiment that has just been loaded with [NameIn].
func (e *Experiment) UseNamesOf(d *driver.Driver) {
	rename := func(key *string) { *key = NameIn(d, *key) }
	for _, fields := range []Fields{e.Fixed, e.Baseline} {
		for i := range fields {
			rename(&fields[i].Key)
		}
	}
	for _, axes := range append([][]Axis{e.assumed}, e.Alternatives...) {
		for i := range axes {
			rename(&axes[i].Key)
		}
	}
	for _, keys := range [][]string{e.GroupBy, e.Subject} {
		for i := range keys {
			rename(&keys[i])
		}
	}
	for i := range e.Pairs {
		rename(&e.Pairs[i].Axis)
		e.Pairs[i].Where = WithNamesOf(d, e.Pairs[i].Where)
	}
	e.Origins = WithNamesOf(d, e.Origins)
}

// WithNamesOf returns a copy of a map whose keys have been renamed with [NameIn].
func WithNamesOf[V Origin | string](d *driver.Driver, byKey map[string]V) map[string]V {
	renamed := map[string]V{}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		renamed[NameIn(d, key)] = byKey[key]
	}
	return renamed
}

// aliases returns the value of [results.Variant.Aliases].
func (v *Variant) aliases() map[string]string {
	names := map[string]string{}
	for _, s := range v.ownSettings() {
		for _, alias := range s.Aliases {
			names[alias] = s.Name
		}
	}
	return names
}
