package experiment

import (
	"slices"
	"time"

	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// simulatedDiskDelay is the default of disk-delay with topology=simulated. No fsync reaches a real disk
// there, so without a delay a WAL would seem to cost nothing.
const simulatedDiskDelay = time.Millisecond

// defaultDiskDelay applies simulatedDiskDelay, unless the given fields set disk-delay for all nodes.
// sync=never has the same disk, on which it still syncs its snapshots.
func (s *Settings) defaultDiskDelay(given Fields) {
	if s.IsSimulated() && s.Uses(results.DiskDelayKey) && !given.has(results.DiskDelayKey) {
		s.Node.DiskDelay = simulatedDiskDelay
	}
}

// SimulatesHardware reports whether any of [results.HardwareSettings] is turned on anywhere.
func (s *Settings) SimulatesHardware() bool {
	return slices.ContainsFunc(results.HardwareSettings, s.isOn)
}

// isOn reports whether the named setting differs from its default, if only on some nodes.
func (s *Settings) isOn(name string) bool {
	return slices.ContainsFunc(append(s.perNodeKeys(), name), func(key string) bool {
		return setting.NameOf(key) == name && !Field{Key: name, Value: s.Get(key)}.isDefault(s.targets)
	})
}

// TransferTime returns how long the narrowest simulated bandwidth needs for values of the given total
// sizes in bytes, which clients write to the first leader and read from it. It ignores compression.
func (s *Settings) TransferTime(written, read float64) time.Duration {
	path := s.WritePath()
	followers := float64(s.Cluster.Nodes - 1)
	return max(
		timeAt(path.NICBandwidth, followers*written+read),
		timeAt(path.LinkBandwidth, written),
		timeAt(path.DiskBandwidth, written),
	)
}

func timeAt(bandwidth setting.Rate, bytes float64) time.Duration {
	if bandwidth == 0 {
		return 0
	}
	return time.Duration(bytes / float64(bandwidth) * float64(time.Second))
}
