package experiment

import (
	"maps"
	"slices"
	"strings"

	"raftlab/bench/internal/results/param"
	"raftlab/internal/printable"
)

// resemblanceHint returns a sentence with the flags that make raftkv resemble the target, for a user who wants a
// setting that only raftkv has. It leaves out that setting, and is empty unless the target describes its design.
func (s *Settings) resemblanceHint(wanted Field) string {
	design := s.Spec().Design
	if design == nil {
		return ""
	}
	usual := DefaultSettings(NewRegistry())
	fields := Fields{
		{Key: param.Topology.Name, Value: s.Cluster.Topology}, {Key: param.Storage.Name, Value: s.Node.Storage},
	}
	for _, key := range slices.Sorted(maps.Keys(design.Raftkv)) {
		fields = append(fields, Field{Key: key, Value: design.Raftkv[key]})
	}
	raftkv, err := usual.With(append(fields, Field{Key: param.Op.Name, Value: s.Op})...)
	if err == nil { // some flags may have no effect with it, and a list is left to the user
		_ = raftkv.Set(wanted.Key, wanted.Value)
	}
	if err != nil {
		return ""
	}
	var flags []string
	for _, f := range fields {
		if f.Key != wanted.Key && raftkv.Uses(f.Key) && raftkv.Get(f.Key) != usual.Get(f.Key) {
			flags = append(flags, "--"+f.Key, printable.ShellQuote(f.Value))
		}
	}
	return ". To try it on raftkv, which these flags make resemble " + s.Target +
		", use them in place of the preset or the target: " + strings.Join(flags, " ")
}
