package experiment

import (
	"fmt"
	"reflect"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/kv/setting"
)

// Origin says where the value of a setting came from. A later origin replaces an earlier one.
type Origin int

// The origins of values.
const (
	FromDefault Origin = iota // raftbench or a built-in experiment
	FromFile                  // the user's experiment file
	FromPreset
	FromFlag
)

// IsExplicit reports whether the user chose a setting. An explicit value is never adapted to the workload or to
// the speed of the system under test.
func (e *Experiment) IsExplicit(key string) bool { return e.Origins[key] != FromDefault }

// AsksForProfiles reports whether the user chose anything about profiles.
func (e *Experiment) AsksForProfiles() bool {
	return e.IsExplicit("profile-duration") || e.IsExplicit("profile-variants") || e.IsExplicit(results.ProfileKindKey)
}

// FixesInterval reports whether the user chose the resolution of the time series.
func (e *Experiment) FixesInterval() bool { return e.IsExplicit("interval") }

// isOverridden reports whether a setting comes from a preset or a flag.
func (e *Experiment) isOverridden(key string) bool { return e.Origins[key] >= FromPreset }

// hasOverrides reports whether presets or flags have changed the variants. What then no longer fits them, such as
// the baseline, is not the fault of the experiment's text.
func (e *Experiment) hasOverrides() bool {
	for key := range e.Origins {
		if _, isMeasure := setting.Lookup(&e.Measure, key); !isMeasure && e.isOverridden(key) {
			return true
		}
	}
	return false
}

// IsMistake reports whether the user is to blame if a setting has no effect. Presets apply wherever they can, and
// a file is not at fault once a flag such as --endpoints has changed its variants.
func (e *Experiment) IsMistake(key string) bool {
	return e.Origins[key] == FromFlag || e.Origins[key] == FromFile && !e.hasOverrides()
}

// checkAllowedInFile returns an error if a setting names a program. Presets and experiments get passed around,
// and reading one must not start a program of its author's choice.
func checkAllowedInFile(targets *driver.Registry, key string) error {
	name := setting.NameOf(key)
	isProgram := name == param.ServerBin.Name
	for config := range new(DefaultSettings(targets.Focus(targets.Names()))).structs() {
		if s, ok := setting.Lookup(config, name); ok && s.GoType() == reflect.TypeFor[cluster.Program]() {
			isProgram = true
		}
	}
	if isProgram {
		return fmt.Errorf("%s names a program to run, so it is accepted only on the command line; "+
			"use --set %[1]s=FILE or --vary %[1]s=A,B", name)
	}
	return nil
}
