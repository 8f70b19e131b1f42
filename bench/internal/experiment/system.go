package experiment

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"

	"raftlab/bench/internal/driver"
	"raftlab/bench/target"
	"raftlab/kv/setting"
)

var goodSystem = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)

// RegisterSystem adds a system to the targets of all experiments. Call it before any other function.
func RegisterSystem(system target.System) error {
	s := DefaultSettings()
	switch {
	case !goodSystem.MatchString(system.Name):
		return fmt.Errorf("target %q: the name must be lower-case letters, digits and dashes", system.Name)
	case slices.Contains(driver.Names(), system.Name):
		return fmt.Errorf("target %s: there is one already", system.Name)
	case system.Connect == nil:
		return fmt.Errorf("target %s: Connect is missing", system.Name)
	}
	if t := reflect.TypeOf(system.Settings); t != nil {
		if t.Kind() != reflect.Pointer || t.Elem().Kind() != reflect.Struct {
			return fmt.Errorf("target %s: Settings is a %s, not a pointer to a struct", system.Name, t)
		}
		for _, k := range setting.List(system.Settings) {
			_, ofLab := setting.Lookup(&s, k.Name)
			_, ofLoad := setting.Lookup(&s.Load, k.Name)
			if ofLab || ofLoad || slices.Contains([]string{"nodes", "storage", "topology"}, k.Name) { // which every system has
				return fmt.Errorf("target %s: there is a setting %s already", system.Name, k.Name)
			}
		}
		if err := setting.ValidateFields(system.Settings); err != nil {
			return fmt.Errorf("target %s: Settings: %w", system.Name, err)
		}
	}
	driver.Systems = append(driver.Systems, &system)
	return nil
}

// withSystems adds driver.Systems to the setting target.
func withSystems(k setting.Setting) setting.Setting {
	if k.Name == "target" {
		k.Values = driver.Names()
		for _, system := range driver.Systems {
			k.Usage += "; " + system.Name + ": " + system.Usage
		}
	}
	return k
}

// owners returns the names of the systems with a setting.
func (s *Settings) owners(key string) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(s.systems)) {
		if _, ok := setting.Lookup(s.systems[name], key); ok {
			names = append(names, name)
		}
	}
	return names
}

// SystemSettings returns the target's own settings; nil without any.
func (s *Settings) SystemSettings() any { return s.systems[s.Target] }
