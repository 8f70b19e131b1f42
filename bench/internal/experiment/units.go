package experiment

import (
	"maps"
	"reflect"

	"raftlab/kv/setting"
)

// noteUnit remembers whether a bandwidth was given in bits, so that 1Gbit/s does not come back as 125MB/s.
// It ignores all other settings.
func (s *Settings) noteUnit(field setting.Setting, value string) {
	isBandwidth := field.GoType() == reflect.TypeFor[setting.Rate]()
	if isInBits := isBandwidth && setting.IsInBits(value); isInBits != s.isInBits[field.Name] {
		units := map[string]bool{} // copies of s share the old map
		maps.Copy(units, s.isInBits)
		units[field.Name] = isInBits
		s.isInBits = units
	}
}

// inGivenUnit converts a value in the form of [setting.Setting.String] to the unit in which the setting with
// that key was given.
func (s *Settings) inGivenUnit(key, value string) string {
	if !s.isInBits[key] {
		return value
	}
	rate, err := setting.ParseRate(value)
	if err != nil {
		return value
	}
	return rate.BitString()
}
