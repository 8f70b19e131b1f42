package lab

import (
	"time"

	"raftlab/bench/internal/driver/relay"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// evaluateRelay records what the relay between the nodes has done, if there is one, and checks that
// the store's traffic really went through it. It requires the trial's latencies.
func (t *trial) evaluateRelay(m *measurement) {
	if m.before.Relay == nil || m.after.Relay == nil {
		return
	}
	r := &t.result
	s := &t.variant.Settings
	relayed := m.after.Relay.Since(*m.before.Relay)
	_, hasPuts := r.Service["put"]
	r.Relay = &results.Relay{
		OffPath:     s.Driver().AsyncReplication || !hasPuts && !hasQuorumReads(s),
		LinkDelayNs: int64(s.Node.LinkDelay),
		Bytes:       relayed.Bytes,
		BusyS:       relayed.Busy.Seconds(),
		Overflows:   relayed.Overflows,
	}
	if len(relayed.RoundTrips) > 0 {
		r.Relay.RoundTripNs = int64(stats.UpperMedian(relayed.RoundTrips))
	}
	if s.Cluster.Nodes > 1 {
		auditLinks(r, s, relayed)
	}
}

// auditLinks reports what a store could not have done over the links that it was given.
func auditLinks(r *results.Trial, s *experiment.Settings, relayed relay.Stats) {
	if _, hasPuts := r.Service["put"]; hasPuts && relayed.Bytes == 0 && len(s.Events) == 0 {
		r.Downgrade(results.OutcomeInvalid, "puts were acknowledged, but nothing went through the relay: "+
			"the nodes must reach each other only at the addresses of their relays")
		return
	}
	if relayed.Unattributed > 0 && experiment.NeedsSenders(s) {
		r.Warnings.Add(results.WarnUnknownSenders.New())
	}

	d := s.Driver()
	roundTrip := 2 * (s.Node.LinkDelay - s.Node.LinkJitter)
	isTooFast := func(op string) bool {
		latency, occurred := r.Service[op]
		return occurred && !d.AsyncReplication && time.Duration(latency.P50Ns) < roundTrip*9/10
	}
	if isTooFast("put") {
		r.Warnings.Add(results.WarnFastPuts.New("rtt", roundTrip))
	}
	if isTooFast("get") && hasQuorumReads(s) {
		r.Warnings.Add(results.WarnFastGets.New("rtt", roundTrip))
	}
}

// hasQuorumReads reports whether a variant's gets are meant to be confirmed by a quorum.
func hasQuorumReads(s *experiment.Settings) bool {
	return s.Client.Read == "linearizable" && !s.Driver().StaleReads
}
