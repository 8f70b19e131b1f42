package storage

import (
	"slices"
	"sync/atomic"
	"time"

	"raftlab/internal/metric"
)

// Counters holds the metrics of a [Disk], which the usage tags describe. Counters and histograms
// accumulate from the call to Open.
type Counters struct {
	Bytes       uint64 `counter:"wal_written_bytes" usage:"bytes written to the WAL, including headers but not preallocated space"`
	Fsyncs      uint64 `counter:"wal_fsyncs" usage:"number of fsyncs of WAL segments"`
	Transfers   uint64 `counter:"disk_bandwidth_busy_nanos" usage:"time for which the emulated disk was transferring bytes at its disk-bandwidth"`
	Free        uint64 `gauge:"disk_free_bytes" usage:"free space on the data directory's file system, including the space held for the WAL and for a snapshot in progress"`
	Reserve     uint64 `gauge:"disk_reserve_bytes" usage:"free space below which the leader rejects writes, to leave room for deletes and the next snapshot"`
	RecentFsync uint64 `gauge:"wal_recent_fsync_nanos" usage:"median latency of the last five WAL fsyncs, or 0 before the first"`

	// FsyncDuration points to the live histogram, so it keeps changing after Stats returns.
	FsyncDuration *metric.Histogram `histogram:"wal_fsync_duration_nanos" usage:"latency of WAL fsyncs"`
}

// Stats returns the current metrics. It is safe for concurrent use.
func (d *Disk) Stats() Counters {
	return Counters{
		Bytes:         d.wal.bytesWritten.Load(),
		Fsyncs:        d.FsyncCount(),
		Transfers:     uint64(d.device.transfers.Total()),
		Free:          uint64(d.Space().Free),
		Reserve:       uint64(d.Space().Reserve()),
		RecentFsync:   uint64(d.wal.recentFsyncLatency.median.Load()),
		FsyncDuration: &d.wal.fsyncLatency,
	}
}

// FsyncCount returns the number of completed fsyncs of WAL segments. It is safe for concurrent use.
func (d *Disk) FsyncCount() uint64 { return d.wal.fsyncCount.Load() }

// Fsyncs returns the live log of the recent fsyncs of WAL segments.
func (d *Disk) Fsyncs() *metric.SpanLog { return &d.wal.fsyncs }

// A movingMedian tracks the median of the last few durations. Only one goroutine at a time may call
// add, but any goroutine may load median.
type movingMedian struct {
	window [5]time.Duration // ring buffer
	count  int
	median atomic.Int64 // in nanoseconds
}

func (m *movingMedian) add(d time.Duration) {
	m.window[m.count%len(m.window)] = d
	m.count++

	window := m.window // sort a copy
	samples := window[:min(m.count, len(window))]
	slices.Sort(samples)
	m.median.Store(int64(samples[len(samples)/2]))
}
