package arithmetic

import (
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/humanize"
	"raftlab/internal/shaper"
)

// step is a part of the time of an operation.
type step struct {
	name    string
	seconds float64
}

// steps follow each other.
type steps []step

func (s steps) total() (seconds float64) {
	for _, step := range s {
		seconds += step.seconds
	}
	return seconds
}

// String returns the sum as text: "round trip 2 ms + fsync 10 ms".
func (s steps) String() string {
	var terms []string
	for _, step := range s {
		if step.seconds > 0 {
			terms = append(terms, step.name+" "+formatTime(step.seconds))
		}
	}
	return strings.Join(terms, " + ")
}

func (s steps) estimate() results.Estimate {
	return results.Estimate{Seconds: s.total(), Basis: s.String()}
}

// minLatency returns the mean time of the operations if none waits for another, or nil if no formula gives it.
func (m *model) minLatency() steps {
	switch {
	case m.writes == 0:
		return m.readLatency()
	case m.paces():
		return nil
	case m.reads == 0:
		return m.writeLatency()
	}
	share := func(ratio float64, noun string, s steps) step {
		return step{fmt.Sprintf("%s %s of %s:", humanize.Percent(ratio), noun, formatTime(s.total())), ratio * s.total()}
	}
	return steps{share(m.writes, "writes", m.writeLatency()), share(m.reads, "reads", m.readLatency())}
}

// luck returns the quantile of a random delay that the follower which completes the quorum has on average.
func (m *model) luck() float64 { return float64(m.quorum) / float64(len(m.followers)+1) }

// luckyRoundTrip returns the round trip to a follower if it is the one that completes the quorum.
func (m *model) luckyRoundTrip(f *member) float64 {
	return f.roundTrip() + 2*f.link.LinkJitter.Seconds()*(2*m.luck()-1)
}

// writeLatency returns the steps of a write that waits for no other.
func (m *model) writeLatency() steps {
	path := steps{
		{"client's round trip", 2 * m.Cluster.ClientDelayOf(m.leader.id).Seconds()},
		{"linger", m.linger()},
	}
	own := steps{{"leader's fsync", m.leader.fsync(m.write)}}
	if m.quorum == 0 {
		return append(path, own...)
	}

	var acks []steps
	for i := range m.followers {
		f := &m.followers[i]
		roundTrips := step{"round trip", m.luckyRoundTrip(f)}
		if perRPC, _ := m.perUnaryRPC(f); m.isUnary() && perRPC < 1 {
			roundTrips = step{"unary round trips", roundTrips.seconds / perRPC}
		}
		fsync := shaper.NewLogNormal(f.DiskDelay, f.DiskDelayP99, 0, 0).Quantile(m.luck()).Seconds()
		acks = append(acks, steps{
			roundTrips,
			{"transfer", m.sendTime(f, m.write)},
			{"fsync", fsync + transfer(m.write, f.DiskBandwidth)},
		})
	}
	if m.appliesEarly() {
		return append(path, nthLowest(append(acks, own), m.quorum+1, steps.total)...)
	}
	ack := nthLowest(acks, m.quorum, steps.total)
	switch {
	case m.leader.isSerial():
		return slices.Concat(path, own, ack)
	case own.total() > ack.total():
		return append(path, own...)
	}
	return append(path, ack...)
}

// linger returns the least time for which a write waits for others on average.
func (m *model) linger() float64 {
	cfg := &m.Load
	linger := m.leader.Linger.Seconds()
	switch {
	case m.leader.Batching != param.BatchingLinger.Value:
		return 0
	case cfg.Rate > 0 && cfg.Rate*m.writes*linger+1 >= m.perProposal().writes,
		cfg.Rate == 0 && float64(cfg.Clients) >= m.perProposal().writes:
		return 0 // a full batch leaves at once
	case cfg.Rate == 0 && (cfg.Clients == 1 || cfg.ThinkTime == 0 && m.reads == 0):
		return linger // the writes of a batch arrive together
	}
	return linger / 2
}

// heartbeatRound returns the time in which a quorum confirms the leader.
func (m *model) heartbeatRound() float64 {
	if !ReadsAskQuorum(m.Spec) {
		return 0
	}
	var roundTrips []float64
	for i := range m.followers {
		roundTrips = append(roundTrips, m.luckyRoundTrip(&m.followers[i]))
	}
	slices.Sort(roundTrips)
	return roundTrips[m.quorum-1]
}

// readLatency returns the steps of a read that waits for no other, as a mean over the nodes that serve reads.
func (m *model) readLatency() steps {
	servers := m.readServers()
	var toLeader, response float64
	for _, n := range servers {
		response += transfer(float64(MeanValueSize(&m.Load)), n.NICBandwidth) / float64(len(servers))
		if n != &m.leader && ReadsAskQuorum(m.Spec) {
			toLeader += n.roundTrip() / float64(len(servers))
		}
	}
	return steps{
		{"client's round trip", 2 * m.Cluster.ClientDelayOf(servers[0].id).Seconds()},
		{"mean round trip to the leader", toLeader},
		{"round of heartbeats", m.heartbeatRound()},
		{"transfer", response},
	}
}

// clientLimits returns the ceiling of the number of clients, by Little's law.
func (m *model) clientLimits() (l limits) {
	cfg := &m.Load
	cycle := m.minLatency()
	if cfg.MaxClients > 0 || cycle == nil {
		return nil
	}
	if cfg.Rate == 0 {
		cycle = append(cycle, step{"think-time", cfg.ThinkTime.Seconds()})
	}
	for _, other := range m.turns() {
		if other.total() > cycle.total() {
			cycle = other
		}
	}
	l.add(param.Clients.Name, float64(cfg.Clients)/cycle.total(),
		fmt.Sprintf("each takes at least %s: %v", formatTime(cycle.total()), cycle))
	return l
}

// turns returns lower bounds on the time between the operations of a client that follow from its waits for others.
//
// A disk serves all that is pending at once, and so does a unary RPC. The first client to arrive starts such a turn
// alone, so the clients form two groups that wait for each other. With n turns in flight, there are n+1 groups.
func (m *model) turns() (bounds []steps) {
	clients := float64(m.Load.Clients)
	if m.Client.Calls == param.CallsBatched.Value { // the clients arrive together
		return nil
	}
	add := func(share float64, name string, inFlight, seconds, transfers float64) {
		turns := min(clients, inFlight+1) / inFlight
		bounds = append(bounds, steps{
			{formatCount(share*turns, name) + " of " + formatTime(seconds) + ":", share * turns * seconds},
			{"all clients' transfers", share * transfers},
		})
	}
	rounds := float64(m.leader.InflightReadRounds)
	if m.isUnary() {
		rounds = 1
	}
	add(m.reads, "heartbeat round", rounds, m.heartbeatRound(), 0)

	gathers := m.leader.Batching != param.BatchingNone.Value && m.leader.Batching != param.BatchingGreedy.Value
	if gathers {
		return bounds
	}
	if !m.appliesEarly() {
		add(m.writes, "fsync", 1, m.leader.DiskDelay.Seconds(), transfer(clients*m.write, m.leader.DiskBandwidth))
	}
	return bounds
}
