package experiment

import (
	"maps"
	"reflect"
	"slices"

	"raftlab/bench/internal/builtin"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/targetfile"
	"raftlab/kv/setting"
)

// clusterSettings are the settings of package cluster and package node that apply to every system.
var clusterSettings = []string{"nodes", "storage", "topology"}

// NewRegistry returns a registry with the built-in targets, to which others can be added.
func NewRegistry() *driver.Registry {
	// These settings apply to every target, so that none can declare them.
	var reserved []string
	var s Settings
	for _, field := range slices.Concat(setting.List(&s), setting.List(&s.Load)) {
		reserved = append(reserved, field.Name)
	}
	return driver.NewRegistry(slices.Concat(reserved, clusterSettings), builtin.Drivers()...)
}

// Driver returns the driver of the target. It is not nil for the settings of a variant.
func (s *Settings) Driver() *driver.Driver { return s.targets.Lookup(s.Target) }

// withTargets adds the registered targets to the allowed values and the help text of the target
// setting. It returns other settings unchanged.
func (s *Settings) withTargets(field setting.Setting) setting.Setting {
	if field.Name == "target" {
		field.Values = s.targets.Names()
		for _, d := range s.targets.All() {
			if !d.ReadyOnStart {
				field.Usage += "; " + d.Name + ": " + d.Usage
			}
		}
		for _, name := range targetfile.Names() {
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
