package lag

import (
	"time"

	"raftlab/bench/internal/results"
)

// sighting is the first evidence that a node has become the leader.
type sighting struct {
	node uint64
	at   time.Duration
}

// NoteLeader tells the monitor which node leads now, so that it need not wait for its next sample
// to date a change.
func (m *Monitor) NoteLeader(id uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.IsActive() {
		m.noteLeader(id, m.now())
	}
}

// noteLeader records a node's claim to lead, unless it was asked before its successor was seen.
func (m *Monitor) noteLeader(id uint64, asked time.Duration) {
	var last sighting
	if n := len(m.leaders); n > 0 {
		last = m.leaders[n-1]
	}
	if id != last.node && asked >= last.at {
		m.leaders = append(m.leaders, sighting{node: id, at: m.now()})
	}
}

// LeaderChanges returns the leader changes up to the end of the load. atStart and atEnd are the leaders
// at the two ends of the window, or 0 if they are unknown. They settle on which side a change falls.
func (m *Monitor) LeaderChanges(atStart, atEnd uint64) []results.LeaderChange {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.leaders) == 0 {
		return nil
	}
	var changes []results.LeaderChange
	leader := m.leaders[0].node
	add := func(id uint64, phase results.Phase, offset time.Duration) {
		if id != 0 && id != leader {
			changes = append(changes, results.LeaderChange{From: leader, To: id, Phase: phase, OffsetS: offset.Seconds()})
			leader = id
		}
	}

	for _, s := range m.leaders {
		if s.at <= m.loadStart {
			add(s.node, results.PhaseSetup, 0)
		} else if s.at <= m.windowStart {
			add(s.node, results.PhaseWarmup, 0)
		}
	}
	add(atStart, results.PhaseWarmup, 0)
	for _, s := range m.leaders {
		if m.windowStart < s.at && s.at <= m.loadEnd {
			add(s.node, results.PhaseWindow, s.at-m.windowStart)
		}
	}
	add(atEnd, results.PhaseWindow, max(0, min(m.loadEnd, m.now())-m.windowStart))
	return changes
}
