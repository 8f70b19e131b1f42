package search

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// A move is a set of changes that are made together.
type move []Change

// key returns a string that identifies the configuration in maps.
func (c Config) key() string {
	key := make([]byte, 0, 64)
	for _, value := range c {
		key = binary.AppendVarint(key, int64(value))
	}
	return string(key)
}

// with returns a copy of the configuration with the given changes.
func (c Config) with(changes ...Change) Config {
	changed := slices.Clone(c)
	for _, change := range changes {
		changed[change.Setting] = change.Value
	}
	return changed
}

// has reports whether the configuration contains all of the changes.
func (c Config) has(changes ...Change) bool {
	for _, change := range changes {
		if c[change.Setting] != change.Value {
			return false
		}
	}
	return true
}

// changesFrom returns the changes that turn base into the configuration.
func (c Config) changesFrom(base Config) move {
	var changes move
	for setting, value := range c {
		if value != base[setting] {
			changes = append(changes, Change{Setting: setting, Value: value})
		}
	}
	return changes
}

// distance returns the number of settings that differ from the starting point.
func (c Config) distance() int {
	n := 0
	for _, value := range c {
		if value != 0 {
			n++
		}
	}
	return n
}

// check reports a space that is malformed.
func (s Space) check() error {
	for _, setting := range s.Settings {
		if len(setting.Values) == 0 {
			return fmt.Errorf("setting %s has no values; it needs at least its starting value", setting.Name)
		}
	}
	for _, hint := range s.Hints {
		if len(hint) != len(s.Settings) {
			return fmt.Errorf("hint %v has %d values; it needs one for each of the %d settings",
				hint, len(hint), len(s.Settings))
		}
		for i, value := range hint {
			if setting := s.Settings[i]; value < 0 || value >= len(setting.Values) {
				return fmt.Errorf("hint %v selects value %d of setting %s, which has %d values",
					hint, value, setting.Name, len(setting.Values))
			}
		}
	}
	return nil
}

// alternatives returns all single changes to a configuration, whether they are valid or not.
func (s Space) alternatives(c Config) []Change {
	var changes []Change
	for i, setting := range s.Settings {
		for value := range setting.Values {
			if value != c[i] {
				changes = append(changes, Change{Setting: i, Value: value})
			}
		}
	}
	return changes
}

// A region is the part of a space that is valid and has not failed.
type region struct {
	Space
	// valid caches the results of Space.Valid.
	valid map[string]bool
	// excluded holds sets of changes that made a cluster fail.
	excluded []move
	// suspects holds the settings that must keep their starting values.
	suspects []int
}

// suspect holds every setting that a configuration changes at its starting value.
func (r *region) suspect(c Config) {
	for setting, value := range c {
		if value != 0 && !slices.Contains(r.suspects, setting) {
			r.suspects = append(r.suspects, setting)
		}
	}
}

// allows reports whether a configuration may be measured and advised.
func (r *region) allows(c Config) bool {
	if c.distance() == 0 {
		return true
	}
	if slices.ContainsFunc(r.excluded, func(m move) bool { return c.has(m...) }) {
		return false
	}
	if slices.ContainsFunc(r.suspects, func(setting int) bool { return c[setting] != 0 }) {
		return false
	}
	if r.Valid == nil {
		return true
	}
	key := c.key()
	valid, known := r.valid[key]
	if !known {
		valid = r.Valid(c)
		r.valid[key] = valid
	}
	return valid
}

// moves returns a move for each single change to center. A change that is not valid by itself,
// such as that of a setting that needs another one, comes with a second change that makes it valid.
func (r *region) moves(center Config) []move {
	var moves []move
	alternatives := r.alternatives(center)
	for _, change := range alternatives {
		if r.allows(center.with(change)) {
			moves = append(moves, move{change})
			continue
		}
		for _, second := range alternatives {
			if second.Setting != change.Setting && r.allows(center.with(change, second)) {
				moves = append(moves, move{change, second})
				break
			}
		}
	}
	return moves
}
