package experiment

import (
	"slices"
	"time"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/internal/shaper"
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
	if s.IsSimulated() && !given.has(results.CoresKey) {
		s.Cluster.Cores = simulatedCores
	}
	if s.IsSimulated() && s.Uses(results.DiskDelayKey) && !given.has(results.DiskDelayKey) {
		s.Node.DiskDelay = simulatedDiskDelay
	}
}

// EmulatesHardware reports whether any of [results.HardwareSettings] is turned on anywhere.
func (s *Settings) EmulatesHardware() bool {
	return slices.ContainsFunc(results.HardwareSettings, s.isOn)
}

// isOn reports whether the named setting differs from its default, if only on some nodes.
func (s *Settings) isOn(name string) bool {
	return slices.ContainsFunc(append(s.perNodeKeys(), name), func(key string) bool {
		return setting.NameOf(key) == name && !Field{Key: name, Value: s.Get(key)}.isDefault(s.targets)
	})
}

// TransferTime returns how long the narrowest emulated bandwidth needs for values of the given total
// sizes in bytes, which clients write to the first leader and read from it. It ignores compression.
func (s *Settings) TransferTime(written, read float64) time.Duration {
	path := s.WritePath()
	followers := float64(s.Cluster.Nodes - 1)
	return max(
		timeAt(path.NICBandwidth, followers*written+read),
		timeAt(LinkCapacity(path), written),
		timeAt(path.DiskBandwidth, written),
	)
}

func timeAt(bandwidth setting.Rate, bytes float64) time.Duration {
	if bandwidth == 0 {
		return 0
	}
	return time.Duration(bytes / float64(bandwidth) * float64(time.Second))
}

// Sizing returns what a simulated load needs to know in order to choose its lengths.
func (s *Settings) Sizing() *load.Sizing {
	f := s.footprint()
	path := s.WritePath()
	scannedKeys := f.load.ScanRatio * float64(f.load.ScanLength.Min+f.load.ScanLength.Max) / 2
	sizing := &load.Sizing{
		// It takes seconds to see a follower fall behind.
		EndsEarly:         len(s.Cluster.PerNode) == 0,
		MinWarmup:         s.SlowStartTime(),
		BytesPerOperation: float64(f.meanValueSize()) * (1 - f.load.ScanRatio + scannedKeys),
	}
	writes := 1 - f.load.ReadRatio - f.load.ScanRatio
	packets := max(1, writes*float64(f.meanValueSize())/shaper.SegmentSize)
	sizing.LossesPerOperation = packets * float64(path.LinkLoss)
	if writes > 0 {
		snapshot := f.dataSize() + setting.Size(f.finalKeys())*f.load.KeySize
		written := writes * float64(setting.Size(f.meanValueSize())+f.load.KeySize)
		sizing.SnapshotOperations = float64(max(path.SnapshotThresholdSize, snapshot)) / written
		sizing.SnapshotTime = timeAt(path.DiskBandwidth, float64(snapshot))
	}
	return sizing
}
