package experiment

import (
	"cmp"
	"reflect"
	"slices"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/target"
	"raftlab/kv/setting"
)

// resemblance returns the settings that make raftkv resemble the target, for a user who wants one that only raftkv
// has. It leaves out that setting, and is empty unless the target describes its design.
func (s *Settings) resemblance(wanted param.Field) param.Key {
	spec := s.Spec()
	if !spec.HasDesign() || spec.Driver.Kind == driver.Raftkv {
		return nil
	}
	usual := DefaultSettings(NewRegistry())
	fields := param.Key{param.Topology.With(s.Cluster.Topology), param.Storage.With(s.Node.Storage)}
	fields = append(fields, raftkvFields(s.designToTry(wanted))...)
	raftkv, err := usual.With(append(fields, param.Op.With(s.Op))...)
	if err == nil { // some flags may have no effect with it, and a list is left to the user
		_ = raftkv.Set(wanted.Name, wanted.Value)
	}
	if err != nil {
		return nil
	}
	needs := param.Key{param.TargetRaftkv}
	for _, f := range fields {
		if f.Name != wanted.Name && raftkv.Uses(f.Name) && raftkv.Get(f.Name) != usual.Get(f.Name) {
			needs = append(needs, f)
		}
	}
	return needs
}

// designToTry returns the design of the target on which to try a setting of raftkv. A blocking loop shares an fsync
// among all pending writes, which is batching already. So whoever asks about that, and writes the loop, has one that
// syncs each write. A preset with options stands for finished software instead.
func (s *Settings) designToTry(wanted param.Field) target.Design {
	d := s.Spec().Design(cluster.FirstLeader)
	if wanted.Name == param.Batching.Name && d.Loop == target.LoopBlocking && len(s.vocabulary.options) == 0 {
		d.Loop = target.LoopSerial
	}
	return d
}

// raftkvFields returns the settings with which raftkv resembles a library, in alphabetical order. It leaves out the
// limits that the library lacks.
func raftkvFields(d target.Design) param.Key {
	// No library takes a lost connection for a crash, or keeps its log for a follower that is catching up.
	fields := param.Key{{Name: "failure-detector", Value: "timeout"}, {Name: "log-compaction", Value: "unconditional"}}
	if !d.PacksEntries {
		fields = append(fields, param.Field{Name: "packing", Value: "entry"})
	}
	if d.ReadsSkipQuorum {
		fields = append(fields, param.ReadLease)
	}
	for _, s := range setting.List(&d) {
		// raftkv's own window is fixed, and a Boolean is no limit.
		if !s.IsZero() || s.Name == param.GRPCWindow.Name || s.GoType().Kind() == reflect.Bool {
			fields = append(fields, param.Field{Name: s.Name, Value: s.String()})
		}
	}
	slices.SortFunc(fields, func(a, b param.Field) int { return cmp.Compare(a.Name, b.Name) })
	return fields
}
