package lag

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/results"
	"raftlab/internal/timer"
)

const (
	// observeTimeout limits one request to a node.
	observeTimeout = 2 * time.Second
	// minPollInterval is the shortest pause between two requests to a node that is being awaited.
	minPollInterval = 2 * time.Millisecond
	// maxResolution thins out the samples of a load that lasts far longer than planned. The time between two
	// of them is at least its age divided by this.
	maxResolution = 100
	// maxPreloadWait is how long a load waits for the followers to apply what was written before it.
	maxPreloadWait = 5 * time.Second
)

// Config configures a [Monitor].
type Config struct {
	// Nodes is the cluster.
	Nodes *cluster.Cluster
	// Observe reads the state of a node. If it is nil, the monitor samples and finds nothing.
	Observe func(context.Context, *cluster.Node) (*driver.Observation, error)
	// Interval is the time between two regular samples. It must be positive.
	Interval time.Duration
	// Delay is the lag that the emulated links and disks can explain.
	Delay time.Duration
	// LagIsNoise, if not nil, reports whether the lag of a follower says nothing about its speed.
	LagIsNoise func(id uint64) bool
}

// Monitor samples the applied indexes of a cluster during one trial. It is safe for concurrent use.
type Monitor struct {
	cfg Config

	mu      sync.Mutex // guards the following fields, and everything that they point to
	tracks  []*track
	log     leaderLog
	leaders []sighting

	origin      time.Time // of the clock, which stands still between time slices
	pausedAt    time.Time // zero while the clock runs
	lastSample  time.Duration
	loadStart   time.Duration
	windowStart time.Duration
	loadEnd     time.Duration
}

// track is the series of one member of the cluster, across restarts.
type track struct {
	node     *cluster.Node
	readings []reading
	latest   *driver.Observation // nil until the node has responded since it last returned
	// restarted is the position of the first reading of the node's current process.
	restarted int
	// installed is the node's count of snapshots at its last reading.
	installed uint64
	// isFaulted is true while an event keeps the node from following the leader.
	isFaulted bool
	faults    []time.Duration // when each of these events began
	period    *Period         // the most recent one
}

// Period is a time in which nothing keeps a node from following the leader. It begins with the trial
// or when the node joins or returns, and ends with the next fault of that node.
type Period struct {
	track    *track
	isReturn bool
	start    time.Duration
	from, to int // its range in track.readings
	goal     int // the position in Monitor.log of the leader's first reading
	// abandoned counts the snapshots for the node that the leader gave up before they had arrived.
	abandoned uint64
}

func (p *Period) readings() []reading {
	return p.track.readings[p.from:min(p.to, len(p.track.readings))]
}

func (p *Period) hasEnded() bool { return p.to != math.MaxInt }

// New returns a monitor of the nodes that are running.
func New(cfg Config) *Monitor {
	m := &Monitor{cfg: cfg, origin: time.Now(), loadEnd: math.MaxInt64}
	for _, n := range cfg.Nodes.Nodes() {
		m.trackOf(n)
	}
	return m
}

// IsActive reports whether the monitor samples the nodes.
func (m *Monitor) IsActive() bool { return m.cfg.Observe != nil }

// trackOf returns the track of a node, which may be new or have been restarted.
func (m *Monitor) trackOf(n *cluster.Node) *track {
	for _, t := range m.tracks {
		if t.node.ID != n.ID {
			continue
		}
		if t.node != n {
			t.node = n
			t.latest = nil
			t.installed = 0
			t.restarted = len(t.readings)
		}
		return t
	}
	t := &track{node: n}
	t.period = &Period{track: t, to: math.MaxInt}
	m.tracks = append(m.tracks, t)
	return t
}

func (m *Monitor) now() time.Duration { return cmp.Or(m.pausedAt, time.Now()).Sub(m.origin) }

// BeginLoad takes the first sample. It waits briefly for followers that are still applying the
// preloaded keys, so that the load is not blamed for their lag.
func (m *Monitor) BeginLoad(ctx context.Context) {
	m.pollUntil(ctx, maxPreloadWait, func() bool {
		return !slices.ContainsFunc(m.tracks, func(t *track) bool {
			return isUnfaulted(t) && t.latest != nil && t.latest.Applied < m.log.applied()
		})
	})

	m.mu.Lock()
	defer m.mu.Unlock()
	m.loadStart = m.now()
	m.log = m.log[max(0, len(m.log)-1):]
	for _, t := range m.tracks {
		t.period.abandoned = 0
		if n := len(t.readings); n > 0 {
			t.readings = t.readings[n-1:]
			t.readings[0].snapshots = 0
		}
	}
}

// BeginWindow marks the end of the warm-up.
func (m *Monitor) BeginWindow() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.windowStart = m.now()
}

// EndLoad takes the last sample of an uninterrupted load.
func (m *Monitor) EndLoad(ctx context.Context) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.loadEnd = m.now()
	m.sampleAt(ctx, m.loadEnd, isUnfaulted)
}

// Run samples an uninterrupted load until ctx is done.
func (m *Monitor) Run(ctx context.Context) {
	var samples sync.WaitGroup // they overlap if a node does not respond
	defer samples.Wait()
	start := time.Now()
	for m.IsActive() && timer.Sleep(ctx, max(m.cfg.Interval, time.Since(start)/maxResolution)) == nil {
		samples.Go(func() { m.sample(ctx, func(*track) bool { return true }) })
	}
}

// Pause stops the clock at the end of a time slice, and takes a sample if one is due. The nodes must
// not have been suspended yet.
func (m *Monitor) Pause(ctx context.Context) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pausedAt = cmp.Or(m.pausedAt, time.Now())
	if now := m.now(); now-m.lastSample >= m.cfg.Interval {
		m.sampleAt(ctx, now, isUnfaulted)
	}
}

// Resume restarts the clock if it has been stopped.
func (m *Monitor) Resume() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.origin = time.Now().Add(-m.now())
	m.pausedAt = time.Time{}
}

// EndSlices marks the end of a load that ran in time slices, and restarts the clock. It takes no
// sample, because the followers may have advanced since the last slice.
func (m *Monitor) EndSlices() {
	m.mu.Lock()
	m.loadEnd = m.lastSample
	m.mu.Unlock()
	m.Resume()
}

// Excuse tells the monitor that an event keeps a node from following the leader until
// [Monitor.Return]. Its lag is still recorded, but not judged.
func (m *Monitor) Excuse(n *cluster.Node) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.trackOf(n)
	if !t.isFaulted {
		t.faults = append(t.faults, m.now())
	}
	t.isFaulted = true
	t.endPeriod()
}

func (t *track) endPeriod() { t.period.to = min(t.period.to, len(t.readings)) }

func isUnfaulted(t *track) bool { return !t.isFaulted && !t.node.Exited() }

// pollUntil samples the nodes until isDone, which it calls with m.mu held, or until the timeout.
func (m *Monitor) pollUntil(ctx context.Context, timeout time.Duration, isDone func() bool) {
	start := time.Now()
	for {
		m.mu.Lock()
		m.sampleAt(ctx, m.now(), isUnfaulted)
		done := isDone()
		m.mu.Unlock()

		waited := time.Since(start)
		if done || waited >= timeout || timer.Sleep(ctx, max(minPollInterval, waited/10)) != nil {
			return
		}
	}
}

// sample asks the selected nodes concurrently, and records the responses.
func (m *Monitor) sample(ctx context.Context, selects func(*track) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sampleAt(ctx, m.now(), selects)
}

// sampleAt is like sample for a caller that holds m.mu, which it releases while it waits.
func (m *Monitor) sampleAt(ctx context.Context, now time.Duration, selects func(*track) bool) {
	if !m.IsActive() || len(m.tracks) < 2 {
		return
	}
	m.lastSample = now
	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()
	var requests sync.WaitGroup
	for _, t := range m.tracks {
		if n := t.node; selects(t) && !n.Exited() && !n.Paused() {
			requests.Go(func() {
				if o, err := m.cfg.Observe(ctx, n); err == nil {
					m.record(t, now, o)
				}
			})
		}
	}
	m.mu.Unlock()
	defer m.mu.Lock()
	requests.Wait()
}

// record adds a response to the series, unless that to a later request has overtaken it.
func (m *Monitor) record(t *track, asked time.Duration, o *driver.Observation) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := len(t.readings); n > 0 && t.readings[n-1].asked > asked {
		return
	}
	m.countAbandoned(t.latest, o)
	t.latest = o
	installed := max(t.installed, o.Counters[results.CounterSnapshotsInstalled])
	leads := m.leader() == t
	r := reading{
		asked:     asked,
		answered:  m.now(),
		applied:   o.Applied,
		keys:      o.Keys,
		snapshots: installed - t.installed,
		leads:     leads && o.IsLeader,
		isRival:   !leads && o.IsLeader,
	}
	t.installed = installed
	t.readings = append(t.readings, r)
	if leads {
		m.log.add(r)
	}
	if r.leads {
		m.noteLeader(t.node.ID, asked)
	}
}

// countAbandoned records the transfers that a node gave up between two of its responses. Those that it
// gave up because it lost its leadership say nothing about their recipients.
func (m *Monitor) countAbandoned(before, after *driver.Observation) {
	if before == nil || !after.IsLeader {
		return
	}
	for _, t := range m.tracks {
		count := after.Links[t.node.ID]["snapshots_abandoned"]
		t.period.abandoned += count - min(count, before.Links[t.node.ID]["snapshots_abandoned"])
	}
}

// leader returns the node that the others are compared with, or nil. That is the leader with the
// highest term. If the terms can't tell, it is the one that has gone longest without a fault, because
// a node may never learn that it was deposed. Without a leader, it is the most advanced node that never
// had to catch up.
func (m *Monitor) leader() *track {
	var claimants, others []*track
	for _, t := range m.tracks {
		switch {
		case !isUnfaulted(t) || t.latest == nil:
		case t.latest.IsLeader:
			claimants = append(claimants, t)
		case !t.period.isReturn:
			others = append(others, t)
		}
	}
	byIndex := func(a, b *track) int { return cmp.Compare(a.latest.Applied, b.latest.Applied) }
	switch {
	case len(claimants) > 0:
		return slices.MinFunc(claimants, func(a, b *track) int {
			return cmp.Or(cmp.Compare(b.latest.Term, a.latest.Term), cmp.Compare(a.period.start, b.period.start), byIndex(a, b))
		})
	case len(others) > 0:
		return slices.MaxFunc(others, byIndex)
	}
	return nil
}

// Series returns the lag during the window of each node that was a follower in it.
func (m *Monitor) Series() []results.FollowerLag {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.log.applied() == 0 {
		return nil
	}
	seconds := func(d time.Duration) float64 { return float64(d.Milliseconds()) / 1000 }
	var all []results.FollowerLag
	for _, t := range m.tracks {
		series := results.FollowerLag{Node: t.node.ID}
		hasFollowed := false
		for _, p := range m.log.points(until(t.readings, m.loadEnd), t.faults) {
			if p.at >= m.windowStart {
				series.OffsetsS = append(series.OffsetsS, seconds(p.at-m.windowStart))
				series.LagsS = append(series.LagsS, seconds(p.lag))
				hasFollowed = hasFollowed || !p.leads
			}
		}
		if hasFollowed {
			all = append(all, series)
		}
	}
	return all
}
