package arithmetic

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/results/param"
)

// clientLimits returns the ceiling of the number of clients. By Little's law, that is their number divided by the
// time from one operation of a client to its next.
func (m *model) clientLimits() limits {
	return m.clientLimitsFor(m.minLatency(), slices.Concat(m.readTurns(), m.writeTurns())...)
}

// clientLimitsFor is like clientLimits, given the steps of an operation that waits for no other, which may be nil, and
// any further lower bounds on its time.
func (m *model) clientLimitsFor(alone steps, bounds ...steps) (l limits) {
	cfg := &m.Load
	if cfg.MaxClients > 0 || alone == nil {
		return nil
	}
	if cfg.Rate == 0 {
		alone = append(alone, once(param.ThinkTime.Name, cfg.ThinkTime.Seconds()))
	}
	cycle := slices.MaxFunc(append([]steps{alone}, bounds...), by(steps.total))
	l.add(param.Clients.Name, float64(cfg.Clients)/cycle.total(),
		fmt.Sprintf("an operation takes at least %s (%v)", formatTime(cycle.total()), cycle))
	return l
}

// turns returns how many turns an operation takes at a stage that serves all that is pending at once, such as a disk,
// and has a number of turns in flight.
//
// The first client to arrive starts a turn alone, and the others wait for the next. So the clients split into groups
// until the stage is always busy: there is one for each turn in flight, and one that waits. That does not hold if a
// group can catch up with another, because a few clients then go on together for many turns.
func (m *model) turns(inFlight float64) float64 {
	return min(float64(m.Load.Clients), inFlight+1) / inFlight
}

// readTurns returns the lower bounds on the time of an operation that follow from the waits of reads for each other.
func (m *model) readTurns() []steps {
	if m.Client.Calls == param.CallsBatched.Value { // the clients arrive together
		return nil
	}
	rounds := float64(m.leader.InflightReadRounds)
	if m.isUnary() {
		rounds = 1
	}
	if rounds > 1 && m.linksVary() { // one round in flight can catch up with another
		return nil
	}
	return []steps{{{name: "round of heartbeats", seconds: m.heartbeatRound(), times: m.reads * m.turns(rounds)}}}
}

// writeTurns is like readTurns for writes.
func (m *model) writeTurns() (bounds []steps) {
	if m.gathers() {
		return nil
	}
	add := func(name string, seconds, times float64) {
		bounds = append(bounds, steps{{name: name, seconds: seconds, times: m.writes * times}})
	}
	clients, fsync := float64(m.Load.Clients), m.leader.DiskDelay.Seconds()
	if !m.appliesEarly() {
		turns := m.turns(1)
		if m.leader.loopWaits() && m.varies() { // groups whose acknowledgments arrive during one fsync go on together
			turns = 1
		}
		bounds = append(bounds, steps{
			{name: "fsync", seconds: fsync, times: m.writes * turns},
			{name: "write to the disk", seconds: transfer(m.write, m.leader.DiskBandwidth), times: m.writes * clients},
		})
	}
	if m.quorum == 0 || m.varies() {
		return bounds
	}

	untilAck := func(f member) float64 { return f.roundTrip() + f.DiskDelay.Seconds() }
	f := decidingNode(&m.Cluster, m.followers, untilAck)
	// Followers that differ in speed commit the groups at varying intervals.
	if !slices.ContainsFunc(m.followers, func(other member) bool { return untilAck(other) != untilAck(f) }) {
		// A write takes the turn of whichever followers are free first, so those that a quorum can spare add turns.
		choice := float64(len(m.followers)) / float64(m.quorum)
		add("append", untilAck(f), m.turns(choice*float64(m.leader.InflightMessages)))
		if m.isUnary() {
			add("unary RPC", f.roundTrip(), m.turns(choice))
		}
	}

	switch {
	case !m.leader.loopWaits():
		// The appends in flight queue up for its disk. No formula tells how many there are if some clients read.
		if appends := float64(m.leader.InflightMessages); f.isSerial() && m.reads == 0 {
			add("follower's fsync", f.DiskDelay.Seconds(), appends*m.turns(appends))
		}
	case untilAck(f) > fsync:
		// The acknowledgment just misses the end of an fsync, and waits for the next.
		fsyncs := 3.0 // the one in flight, the write's own, and that next one
		if m.leader.isSerial() {
			fsyncs++ // the follower's begins only after the leader's
		}
		add("fsync", fsync, min(clients/2, fsyncs)) // unless each group has a client to spare, the disk can fall idle
	}
	return bounds
}

// varies reports whether the delay of any fsync or link of the cluster is random.
func (m *model) varies() bool {
	hasTail := func(n member) bool { return n.DiskDelayP99 > n.DiskDelay }
	return m.linksVary() || hasTail(m.leader) || slices.ContainsFunc(m.followers, hasTail)
}

// linksVary reports whether the delay of the link to any follower is random. A lost packet counts, because
// those behind it wait for its retransmission and then arrive together.
func (m *model) linksVary() bool {
	return slices.ContainsFunc(m.followers, func(f member) bool { return f.link.LinkJitter > 0 || f.link.LinkLoss > 0 })
}
