package lag

import (
	"context"
	"math"
	"slices"
	"time"

	"raftlab/bench/cluster"
	"raftlab/internal/timer"
)

const (
	// closeLag is the lag up to which a follower is always close to the leader. It leaves room for a
	// heartbeat interval and for the pauses of a busy machine.
	closeLag = 500 * time.Millisecond
	// StayTime is how long a node must stay close, without another snapshot, to have caught up.
	StayTime = time.Second
	// confirmInterval is the time between two samples of that stay, if a trial waits for its end.
	confirmInterval = StayTime / 5
	// lagJitter is a difference between two lags that means nothing.
	lagJitter = 50 * time.Millisecond
	// catchUpResolution is the time between two samples of a node that is catching up, as a fraction of
	// the time so far. That bounds the relative error, and takes little of the node's CPU time.
	catchUpResolution = 0.02
)

// CatchUp says how a node caught up.
type CatchUp struct {
	// Time is how long it took or, if the node never caught up, how long it has been observed.
	Time time.Duration
	// Done reports whether the node caught up, and UnderLoad whether it did before the load ended.
	Done, UnderLoad bool
	// UsedSnapshot reports whether a node that caught up had installed a snapshot on the way.
	UsedSnapshot bool
	// WasNotBehind reports that the node had nothing to catch up on. Time is then 0.
	WasNotBehind bool
	// Keys is the number of keys that the leader had at the start, or 0 if that is unknown.
	Keys uint64
}

// tolerance returns the highest lag of a follower that is close to the leader.
func (m *Monitor) tolerance() time.Duration { return max(closeLag, m.cfg.Delay+2*lagJitter) }

// Return tells the monitor that a node has joined or returned, and has been catching up since start.
func (m *Monitor) Return(n *cluster.Node, start time.Time) *Period {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.trackOf(n)
	t.endPeriod()
	t.isFaulted = false
	t.latest = nil
	t.period = &Period{
		track:    t,
		isReturn: true,
		start:    start.Sub(m.origin),
		from:     len(t.readings),
		to:       math.MaxInt,
		goal:     len(m.log),
	}
	return t.period
}

// Await samples a returning node often enough to time its catch-up, and reports whether it has come
// close to the leader. It gives up when ctx is done or the node has another fault. Whether the node
// stays close is known only later; see [Monitor.CatchUp].
//
// It calls onArrival when the node appears to have caught up, and again whenever a later sample
// revises that time.
func (m *Monitor) Await(ctx context.Context, p *Period, onArrival func()) bool {
	// The node may claim to lead, which only the current state of the others can refute.
	m.sample(ctx, func(t *track) bool { return t != p.track && isUnfaulted(t) })

	m.mu.Lock()
	defer m.mu.Unlock()
	lastFar := m.now()
	arrival := time.Duration(-1)
	for !p.hasEnded() && !p.track.node.Exited() {
		// The other nodes are left alone for as long as the node works off its initial backlog.
		asksAll := p.goal >= len(m.log) || len(m.sinceGoal(p)) > 0
		m.sampleAt(ctx, m.now(), func(t *track) bool { return t == p.track || asksAll && isUnfaulted(t) })

		if c := m.catchUp(p); c.Done && c.Time > arrival {
			arrival = c.Time
			m.mu.Unlock()
			onArrival()
			m.mu.Lock()
		}

		readings := m.sinceGoal(p)
		if last := len(readings) - 1; last < 0 || !asksAll || m.isFar(readings[last]) {
			lastFar = m.now()
		} else if m.log.lag(readings[last]) <= lagJitter || m.now()-lastFar >= StayTime {
			return true
		}

		interval := max(minPollInterval, time.Duration(catchUpResolution*float64(m.now()-p.start)))
		m.mu.Unlock()
		err := timer.Sleep(ctx, interval)
		m.mu.Lock()
		if err != nil {
			break
		}
	}
	return false
}

// Confirm samples the nodes until no later sample can change a node's catch-up, or until ctx is done.
// It reports whether the node has caught up for good.
func (m *Monitor) Confirm(ctx context.Context, p *Period) bool {
	for {
		m.mu.Lock()
		m.sampleAt(ctx, m.now(), isUnfaulted)
		c := m.catchUp(p)
		readings := p.readings()
		isFinal := p.hasEnded() || c.Done && readings[len(readings)-1].asked >= p.start+c.Time+StayTime
		m.mu.Unlock()
		if isFinal {
			return c.Done
		}
		if timer.Sleep(ctx, confirmInterval) != nil {
			return false
		}
	}
}

func (m *Monitor) isFar(r reading) bool { return r.isRival || m.log.lag(r) > m.tolerance() }

// sinceGoal returns the readings of a period from the first in which the node had applied everything
// that the leader had at the period's start.
func (m *Monitor) sinceGoal(p *Period) []reading {
	if p.goal >= len(m.log) {
		return nil
	}
	readings := p.readings()
	goal := m.log[p.goal]
	// After all nodes have restarted, the next leader may begin at the same index as the node, but much later.
	hasReached := func(r reading) bool { return r.applied >= goal.applied && r.answered >= goal.asked }
	if i := slices.IndexFunc(readings, hasReached); i >= 0 {
		return readings[i:]
	}
	return nil
}

// CatchUp evaluates the series of a returning node.
func (m *Monitor) CatchUp(p *Period) CatchUp {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.catchUp(p)
}

func (m *Monitor) catchUp(p *Period) CatchUp {
	c := CatchUp{Time: m.now() - p.start}
	if readings := p.readings(); p.hasEnded() && len(readings) > 0 {
		c.Time = readings[len(readings)-1].answered - p.start
	}
	if p.goal < len(m.log) {
		c.Keys = m.log[p.goal].keys
	}

	readings := m.sinceGoal(p)
	for i, r := range readings {
		stay := until(readings[i:], r.asked+StayTime)
		stays := !slices.ContainsFunc(stay, m.isFar) && countSnapshots(stay[1:]) == 0
		// Being close is too coarse for a short catch-up, so the lag must also have stopped shrinking.
		if stays && m.log.lag(r) <= m.log.medianLag(stay)+lagJitter {
			c.Time = r.answered - p.start
			c.Done = true
			c.UnderLoad = r.asked <= m.loadEnd
			c.UsedSnapshot = p.track.hasInstalledSnapshot(p.start, r.answered)
			if c.Time == 0 || m.missedNothing(p) {
				return CatchUp{Done: true, UnderLoad: true, WasNotBehind: true}
			}
			break
		}
	}
	return c
}

// missedNothing reports whether a node's process had applied the goal of a period even before that began.
func (m *Monitor) missedNothing(p *Period) bool {
	return slices.ContainsFunc(p.track.readings[min(p.track.restarted, p.from):p.from], func(r reading) bool {
		return r.answered <= p.start && !r.isRival && r.applied >= m.log[p.goal].applied
	})
}

// hasInstalledSnapshot reports whether a response between two times has shown a new snapshot. It looks beyond
// the current period, because a fault may have interrupted a catch-up.
func (t *track) hasInstalledSnapshot(from, to time.Duration) bool {
	return slices.ContainsFunc(t.readings, func(r reading) bool {
		return r.snapshots > 0 && from < r.answered && r.answered <= to
	})
}
