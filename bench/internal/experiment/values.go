package experiment

import (
	"cmp"
	"fmt"
	"math"

	"raftlab/bench/internal/load"
	"raftlab/kv/setting"
)

// LargeValues describes the large values of the workload. It is zero without large-value-size.
func (s *Settings) LargeValues() load.LargeValues {
	if s.LargeValueSize == 0 {
		return load.LargeValues{}
	}
	return load.LargeValues{Size: int(s.LargeValueSize), Ratio: s.LargeValueRatio}
}

// MeanValueSize returns the mean size in bytes of the values of all operations.
func (s *Settings) MeanValueSize() int {
	large := s.LargeValues()
	return int(math.Round((1-large.Ratio)*s.ValueSize.Mean() + large.Ratio*float64(large.Size)))
}

// largestValue returns the size of the workload's largest values, and the setting that determines it.
func (s *Settings) largestValue() (key string, size setting.Size) {
	if s.LargeValues().Ratio > 0 {
		return "large-value-size", s.LargeValueSize
	}
	return "value-size", s.ValueSize.Max()
}

// finalKeys estimates the number of keys at the end of a trial.
//
// How many keys a closed loop inserts is not known in advance. The estimate assumes a throughput that
// is typical of raftkv on a small machine.
func (s *Settings) finalKeys() int {
	const (
		assumedOpsPerSecond   = 100_000
		assumedBytesPerSecond = 100e6
	)
	cfg := s.LoadConfig()
	insertRate := cfg.InsertRatio * cmp.Or(cfg.Rate, assumedOpsPerSecond)
	insertRate = min(insertRate, assumedBytesPerSecond/float64(max(1, s.MeanValueSize())))
	return cfg.Keys + int(insertRate*s.loadTime.Seconds())
}

// dataSize returns the total size of the values at the end of a trial, if all keys exist.
func (s *Settings) dataSize() setting.Size {
	keys := s.finalKeys()
	return s.totalSize(keys, s.LargeValues().Keys(keys))
}

// extraKeySize returns by how many bytes a key exceeds the default size, which the estimates of
// per-key overhead include.
func (s *Settings) extraKeySize() setting.Size { return max(0, s.Load.KeySize-load.DefaultKeySize) }

// bytesInFlight returns the total size of the values when every client has one operation in flight.
//
// The number of large ones among them is random, and they take longer than small ones. The estimate
// allows for twice their share, and for two more so that it holds with few clients as well.
func (s *Settings) bytesInFlight() setting.Size {
	clients := s.Load.Clients
	large := 0
	if ratio := s.LargeValues().Ratio; ratio > 0 {
		large = min(clients, int(2*ratio*float64(clients))+2)
	}
	size := s.totalSize(clients, large)
	if !s.ValueSize.IsFixed() {
		size += setting.Size(min(clients, 2)) * s.ValueSize.Max()
	}
	if s.HasScans() {
		meanLength := (s.Load.ScanLength.Min + s.Load.ScanLength.Max) / 2
		size += setting.Size(clients) * min(maxPageSize, s.totalSize(meanLength, 0))
	}
	return size
}

// The limits of a page of raftkv's Scan RPC.
const (
	maxPageKeys = 1000
	maxPageSize = 1 << 20
)

// hasScansOfSeveralPages reports whether the longest scan may not fit in one page. Only such a scan
// makes a node keep its view.
func (s *Settings) hasScansOfSeveralPages() bool {
	length := s.Load.ScanLength.Max
	itemSize := s.ValueSize.Max() + s.Load.KeySize
	return s.HasScans() && (length > maxPageKeys || setting.Size(length)*itemSize > maxPageSize)
}

// totalSize returns the size of a number of values, of which some are large.
func (s *Settings) totalSize(values, large int) setting.Size {
	return setting.Size(float64(values-large)*s.ValueSize.Mean()) + setting.Size(large)*s.LargeValueSize
}

// infeasibleValuesReason checks that the workload can have two sizes of values, if it asks for them.
func (s *Settings) infeasibleValuesReason() string {
	switch {
	case s.LargeValueSize == 0:
	case s.LargeValueSize <= s.ValueSize.Max():
		return fmt.Sprintf("large-value-size=%s must be larger than value-size=%s", s.LargeValueSize, s.ValueSize)
	case s.Load.Keys < 2:
		return fmt.Sprintf("large-value-size=%s requires at least keys=2, one for each size, not keys=%d",
			s.LargeValueSize, s.Load.Keys)
	}
	return ""
}
