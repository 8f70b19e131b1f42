package experiment

import (
	"slices"
	"time"

	"raftlab/bench/internal/results/param"
	"raftlab/kv/node"
	"raftlab/kv/setting"
)

// The defaults of topology=simulated. Without them, computing and a WAL would seem to cost nothing.
const (
	simulatedCores     = 2 // the help of cores states it
	simulatedDiskDelay = time.Millisecond
)

// setDefaultHardware applies these defaults, except where the given fields have a value for all nodes.
// sync=never has the same disk, on which it still syncs its snapshots.
func (s *Settings) setDefaultHardware(given Fields) {
	if s.IsSimulated() && !given.has(param.Cores.Name) {
		s.Cluster.Cores = simulatedCores
	}
	if s.IsSimulated() && s.Uses(param.DiskDelay.Name) && !given.has(param.DiskDelay.Name) {
		s.Node.DiskDelay = simulatedDiskDelay
	}
}

// EmulatesHardware reports whether any of [param.Hardware] is turned on anywhere.
func (s *Settings) EmulatesHardware() bool {
	return slices.ContainsFunc(param.Hardware, s.isOn)
}

// isOn reports whether the named setting differs from its default, if only on some nodes.
func (s *Settings) isOn(name string) bool {
	return slices.ContainsFunc(append(s.perNodeKeys(), name), func(key string) bool {
		return setting.NameOf(key) == name && !Field{Key: name, Value: s.Get(key)}.isDefault(s.targets)
	})
}

// SnapshotShare returns the part of a node's writes to its disk that are snapshots, once all keys exist. A
// node saves one whenever its WAL has grown by snapshot-threshold-size, or by the size of the store.
func (s *Settings) SnapshotShare(cfg *node.Config) float64 {
	f := s.footprint()
	snapshot := f.dataSize() + setting.Size(f.finalKeys())*f.load.KeySize
	return float64(snapshot) / float64(snapshot+max(cfg.SnapshotThresholdSize, snapshot))
}
