// Package param reads and names the settings that a run has recorded.
//
// run.json holds each value as the text that a flag would take. This package is the only one that turns
// that text back into a value, and the only one that turns settings into the name of a variant or a group for a
// reader. File names and the lines for benchstat follow rules of their own.
//
// # Reading a setting
//
// A [Setting] knows its name and its type, so the compiler catches a misspelled name, which a lookup in a
// map would read as zero. A [Field] is a setting together with one value.
//
//	roundTrip := 2 * param.LinkDelay.Of(v.Config) // a time.Duration
//	if v.Has(param.StorageWAL) { ... }
//
// To use another setting, declare it in settings.go. A test compares that file with the settings that
// experiments accept.
//
// # Naming a variant
//
// A [Key] lists the fields that set a variant or a group apart from others, as a key of benchstat's
// package benchproc does. Which fields those are depends on what else a table or a chart shows, so the
// caller selects them. The key then prints in one of three styles:
//
//	Flags     storage=wal link-delay=1ms clients=8    tables, advice and warnings
//	Label     storage=wal, link-delay=1ms, 8 clients  charts, and rows that stand without their group
//	Sentence  storage=wal, 2 ms RTT, 8 clients        the conditions under which a conclusion holds
//
// Code that needs a part of a name takes it from the key, and never from the text.
package param

import "raftlab/kv/setting"

// Setting is a setting whose values have the type T. Its methods take recorded values by their key, such
// as the Config of a variant, which may be nil.
type Setting[T any] struct {
	// Name is its name in flags, experiment files and run.json.
	Name string

	parse func(text string) (T, error)
}

// Lookup returns the setting's value. ok is false if it is not recorded, or is a word such as "auto" in place
// of a number.
func (s Setting[T]) Lookup(values map[string]string) (value T, ok bool) {
	return s.lookup(values[s.Name])
}

func (s Setting[T]) lookup(text string) (value T, ok bool) {
	parsed, err := s.parse(text)
	if text == "" || err != nil {
		return value, false
	}
	return parsed, true
}

// Of returns the setting's value, or the zero value if [Setting.Lookup] finds none.
func (s Setting[T]) Of(values map[string]string) T {
	value, _ := s.Lookup(values)
	return value
}

// OfNode is like [Setting.Of] for one node, which a key such as link-delay@3 may give a value of its own.
func (s Setting[T]) OfNode(values map[string]string, id uint64) T {
	value, _ := s.lookup(values[setting.KeyFor(values, s.Name, id)])
	return value
}

// In returns the setting with its recorded value, which is "" if there is none.
func (s Setting[T]) In(values map[string]string) Field { return s.With(values[s.Name]) }

// With returns the setting with the given value.
func (s Setting[T]) With(value string) Field { return NewField(s.Name, value) }
