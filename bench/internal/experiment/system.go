package experiment

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"

	"raftlab/bench/internal/driver"
	"raftlab/bench/target"
	"raftlab/kv/setting"
)

var systemNamePattern = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)

// clusterSettings are the settings of package cluster and package node that apply to every system.
var clusterSettings = []string{"nodes", "storage", "topology"}

// RegisterSystem makes a system available as a target in all experiments. It returns an error if
// the system is incomplete or its name or settings are invalid. It must be called before any other
// function of this package, and is not safe for concurrent use.
func RegisterSystem(system target.System) error {
	if err := validateSystem(&system); err != nil {
		return fmt.Errorf("target %q: %w", system.Name, err)
	}
	driver.Systems = append(driver.Systems, &system)
	return nil
}

func validateSystem(system *target.System) error {
	switch {
	case !systemNamePattern.MatchString(system.Name):
		return errors.New("the name must consist of lowercase letters, digits and dashes, and start with a letter")
	case slices.Contains(driver.Names(), system.Name):
		return errors.New("a target with this name already exists")
	case system.Connect == nil:
		return errors.New("System.Connect must not be nil")
	case system.Settings == nil:
		return nil
	}

	if t := reflect.TypeOf(system.Settings); t.Kind() != reflect.Pointer || t.Elem().Kind() != reflect.Struct {
		return fmt.Errorf("System.Settings must be a pointer to a struct, not %s", t)
	}
	for _, field := range setting.List(system.Settings) {
		if isReservedSetting(field.Name) {
			return fmt.Errorf("the setting name %q is reserved by raftbench; choose another", field.Name)
		}
	}
	if err := setting.ValidateFields(system.Settings); err != nil {
		return fmt.Errorf("System.Settings: %w", err)
	}
	return nil
}

// isReservedSetting reports whether a setting applies to every target, so that none can declare it.
func isReservedSetting(name string) bool {
	var s Settings
	_, isGeneral := setting.Lookup(&s, name)
	_, isWorkload := setting.Lookup(&s.Load, name)
	return isGeneral || isWorkload || slices.Contains(clusterSettings, name)
}

// withRegisteredTargets adds the registered systems to the allowed values and the help text of the
// target setting. It returns other settings unchanged.
func withRegisteredTargets(field setting.Setting) setting.Setting {
	if field.Name == "target" {
		field.Values = driver.Names()
		for _, system := range driver.Systems {
			field.Usage += "; " + system.Name + ": " + system.Usage
		}
		for _, name := range builtInTargetFiles {
			if !slices.Contains(field.Values, name) {
				field.Values = append(field.Values, name)
			}
		}
		field.Usage += `. The value can also be the path of a target file. ` +
			`Use "show NAME --fields" to list the settings of another store`
	}
	return field
}

// SystemSettings returns a pointer to the settings struct of the target, or nil if the target is
// built in or has no settings. The caller must not modify the struct.
func (s *Settings) SystemSettings() any { return s.systems[s.Target] }

// systemsWith returns the sorted names of the registered systems that have a setting.
func (s *Settings) systemsWith(key string) []string {
	var names []string
	for _, name := range slices.Sorted(maps.Keys(s.systems)) {
		if _, ok := setting.Lookup(s.systems[name], key); ok {
			names = append(names, name)
		}
	}
	return names
}

// unshareSystem gives s a private copy of a system's settings struct, so that modifying it does not
// affect other variants.
func (s *Settings) unshareSystem(name string) {
	shared := reflect.ValueOf(s.systems[name]).Elem()
	private := reflect.New(shared.Type())
	private.Elem().Set(shared)

	s.systems = maps.Clone(s.systems)
	s.systems[name] = private.Interface()
}

// GuaranteeAxes returns the axes that affect a guarantee of some variant's target.
func (m *Matrix) GuaranteeAxes() []string {
	var axes []string
	for _, key := range m.Axes {
		affectsGuarantee := func(v Variant) bool {
			field, _ := v.Settings.lookup(key)
			return field.AffectsGuarantee
		}
		if slices.ContainsFunc(m.Variants, affectsGuarantee) {
			axes = append(axes, key)
		}
	}
	return axes
}
