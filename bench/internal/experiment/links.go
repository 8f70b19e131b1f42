package experiment

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/results/eventscript"
	"raftlab/internal/shaper"
	"raftlab/kv/node"
	"raftlab/kv/setting"
)

// waitsForLinks reports whether a put has to wait for a round trip over links that the run emulates.
func (s *Settings) waitsForLinks() bool {
	return s.Cluster.Nodes > 1 && s.Uses("link-delay")
}

// ReadsAskQuorum reports whether a read has to wait for other nodes.
func (s *Settings) ReadsAskQuorum() bool {
	return s.Cluster.Nodes > 1 && (s.Client.Read == "linearizable" || s.Client.Read == "follower")
}

// readServers returns the IDs of the nodes to which the clients send reads until a fault occurs. There is at
// least one, and all of them have the same client-delay.
func (s *Settings) readServers() []uint64 {
	nearest := []uint64{cluster.FirstLeader}
	if s.Client.Read != "follower" && s.Client.Read != "stale" {
		return nearest
	}
	for id := uint64(cluster.FirstLeader + 1); id <= uint64(s.Cluster.Nodes); id++ {
		switch extra := s.Cluster.ClientDelayOf(id) - s.Cluster.ClientDelayOf(nearest[0]); {
		case extra < 0:
			nearest = []uint64{id}
		case extra == 0:
			nearest = append(nearest, id)
		}
	}
	return nearest
}

// MeanClientDelay returns the mean client-delay of the operations until the leader changes or a node fails.
func (s *Settings) MeanClientDelay() time.Duration {
	cfg := s.LoadConfig()
	toLeader := s.Cluster.ClientDelayOf(cluster.FirstLeader)
	savedByRead := toLeader - s.Cluster.ClientDelayOf(s.readServers()[0])
	return toLeader - time.Duration((cfg.ReadRatio+cfg.ScanRatio)*float64(savedByRead))
}

// shortTimeoutReason checks that attempt-timeout leaves a put the time to reach a quorum.
func (s *Settings) shortTimeoutReason() string {
	timeout, _ := time.ParseDuration(s.Get("attempt-timeout")) // 0 means no limit
	roundTrip := 2 * s.Cluster.ClientDelayOf(cluster.FirstLeader)
	var causes []string
	if roundTrip > 0 {
		key := setting.KeyFor(s.Cluster.PerNode, "client-delay", cluster.FirstLeader)
		causes = append(causes, key+"="+s.Get(key))
	}
	if path := s.WritePath(); path.LinkDelay > 0 && s.waitsForLinks() {
		roundTrip += 2 * (path.LinkDelay - path.LinkJitter)
		causes = append(causes, fmt.Sprint("link-delay=", path.LinkDelay))
	}
	if timeout == 0 || timeout > roundTrip || !s.Uses("attempt-timeout") {
		return ""
	}
	return fmt.Sprintf("attempt-timeout=%v must exceed the round trip of %v that a put takes with %s",
		timeout, roundTrip, strings.Join(causes, " and "))
}

// excessiveDelayReason names an event that would make a link slower than it can be, or
// returns "".
func (s *Settings) excessiveDelayReason() string {
	for _, step := range s.Events {
		faults := s.ClusterConfig().WorstLink().Faults()
		base := faults.Delay
		faults.Delay += step.DelayOf(eventscript.Links)
		if err := faults.Validate(); err != nil {
			return fmt.Sprintf("event %q adds to a link-delay of %v: %v", step, base, err)
		}
	}
	return ""
}

func tcpOf(link node.Config) *shaper.TCP {
	return &shaper.TCP{Loss: float64(link.LinkLoss), Buffer: int64(link.TCPBuffer)}
}

// LinkCapacity estimates what one connection carries over a link, given its bandwidth and TCP. It returns 0
// if there is no limit.
func LinkCapacity(link node.Config) setting.Rate {
	if link.LinkDelay == 0 {
		return link.LinkBandwidth
	}
	capacity := setting.Rate(tcpOf(link).MaxThroughput(2 * link.LinkDelay))
	return min(capacity, cmp.Or(link.LinkBandwidth, capacity))
}

// TrailsByChance reports whether a follower has the same lossy link as the one that completes the first
// leader's quorum. Each connection draws its own losses and the luckier ones set the pace, so the lag of the
// others wanders without bound, although they are just as fast.
func (s *Settings) TrailsByChance(follower uint64) bool {
	c := s.ClusterConfig()
	link := c.LinkConfig(cluster.FirstLeader, follower)
	hasOwnSettings := c.NodeConfig(follower) != c.NodeConfig(0) || c.CoresOf(follower) != c.Cores // no key names node 0
	return link.LinkLoss > 0 && link.Faults() == s.WritePath().Faults() && !hasOwnSettings
}
