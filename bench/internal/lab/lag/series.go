package lag

import (
	"cmp"
	"slices"
	"time"

	"raftlab/bench/internal/stats"
)

// reading is one response of a node. Its times are on the clock of the Monitor.
type reading struct {
	asked, answered time.Duration

	applied   uint64
	keys      uint64
	snapshots uint64 // installed since the previous reading
	leads     bool
	// isRival is true for a deposed leader that has not stepped down. It has a log of its own, however
	// long that is.
	isRival bool
	// skipped is added to the lag. It is 0 except in the result of [leaderLog.withoutSnapshots].
	skipped time.Duration
}

// leaderLog holds the readings of whichever node was the leader. Their indexes never decrease.
type leaderLog []reading

// add appends a reading. A new leader may be behind the previous one, whose last entries then no
// longer count.
func (log *leaderLog) add(r reading) {
	for i := len(*log) - 1; i >= 0 && (*log)[i].applied > r.applied; i-- {
		(*log)[i].applied = r.applied
	}
	*log = append(*log, r)
}

// applied returns the latest index, or 0 if there is none.
func (log leaderLog) applied() uint64 {
	if len(log) == 0 {
		return 0
	}
	return log[len(log)-1].applied
}

// lag returns how long before a follower's reading the leader had applied the next entry, by linear
// interpolation. It is a lower bound if that was before the leader's first reading.
//
// It dates the follower's index by the request and the leader's by the response, so that the slow
// responses of a busy machine do not appear as lag.
func (log leaderLog) lag(r reading) time.Duration {
	next := r.applied + 1
	i, _ := slices.BinarySearchFunc(log, next, func(r reading, index uint64) int { return cmp.Compare(r.applied, index) })
	if i == len(log) {
		return r.skipped
	}
	appliedAt := log[i].answered
	if i > 0 {
		fraction := float64(log[i].applied-next) / float64(log[i].applied-log[i-1].applied)
		appliedAt -= time.Duration(fraction * float64(log[i].answered-log[i-1].answered))
	}
	return r.skipped + max(0, r.asked-appliedAt)
}

func (log leaderLog) lags(readings []reading) []time.Duration {
	lags := make([]time.Duration, len(readings))
	for i, r := range readings {
		lags[i] = log.lag(r)
	}
	return lags
}

// point is the lag of a node at some time.
type point struct {
	at, lag time.Duration
	leads   bool
}

// points returns the lag of a node at its readings, and at the start of each fault between them, until which it
// is taken to be what it last was. From there, it grows no faster than time passes: a restarted node reports a
// lower index while it replays its own log, but it lacks only what was written since it was killed.
func (log leaderLog) points(readings []reading, faults []time.Duration) []point {
	var points []point
	var fault *point // the latest one
	for _, r := range readings {
		for ; len(faults) > 0 && faults[0] < r.asked; faults = faults[1:] {
			if len(points) > 0 {
				fault = new(points[len(points)-1])
				fault.at = faults[0]
				points = append(points, *fault)
			}
		}
		p := point{at: r.asked, lag: log.lag(r), leads: r.leads}
		if fault != nil {
			p.lag = min(p.lag, fault.lag+p.at-fault.at)
		}
		points = append(points, p)
	}
	return points
}

// medianLag requires at least one reading.
func (log leaderLog) medianLag(readings []reading) time.Duration {
	return stats.UpperMedian(log.lags(readings))
}

// withoutSnapshots returns a series in which no snapshot relieves the node of the lag that it had
// built up while it was applying entries. The lag from standing still before a snapshot is forgiven.
func (log leaderLog) withoutSnapshots(readings []reading) []reading {
	readings = slices.Clone(readings)
	var builtUp time.Duration
	for i := 1; i < len(readings); i++ {
		r := &readings[i]
		r.skipped = readings[i-1].skipped
		switch {
		case r.snapshots > 0:
			r.skipped += max(0, builtUp-log.lag(*r))
		case r.applied > readings[i-1].applied:
			builtUp = log.lag(*r)
		}
	}
	return readings
}

// withoutBacklog returns the series of a returning node from its first advance, as if the node had
// been level with the leader then. Its lag grows only if it applies fewer entries than the leader does
// in the same time, however long it was away.
func (log leaderLog) withoutBacklog(readings []reading) []reading {
	first := slices.IndexFunc(readings, func(r reading) bool { return r.applied > readings[0].applied })
	if first < 0 {
		return nil
	}
	readings = slices.Clone(readings[first:])
	level := leaderLog(until(log, readings[0].asked)).applied()
	backlog := level - min(level, readings[0].applied)
	for i := range readings {
		readings[i].applied += backlog
	}
	return readings
}

// until returns the readings that were requested at or before a time.
func until(readings []reading, end time.Duration) []reading {
	if i := slices.IndexFunc(readings, func(r reading) bool { return r.asked > end }); i >= 0 {
		return readings[:i]
	}
	return readings
}

func countSnapshots(readings []reading) (n uint64) {
	for _, r := range readings {
		n += r.snapshots
	}
	return n
}
