package arithmetic

import (
	"cmp"
	"slices"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment/variant"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/shaper"
	"raftlab/kv/node"
	"raftlab/kv/setting"
)

// WritePath returns the effective settings that a write meets. They are those of the leader, with the lowest
// max-message-size of any node, and the link and the disk that the fastest quorum waits for.
func WritePath(s *variant.Spec) node.Config {
	c := &s.Cluster
	path := c.NodeConfig(cluster.FirstLeader).Effective()
	var links []node.Config
	var diskDelays []time.Duration
	var diskBandwidths []setting.Rate
	for id := uint64(cluster.FirstLeader + 1); id <= uint64(c.Nodes); id++ {
		follower := c.NodeConfig(id)
		path.MaxMessageSize = min(path.MaxMessageSize, follower.MaxMessageSize)
		diskDelays = append(diskDelays, follower.DiskDelay)
		diskBandwidths = append(diskBandwidths, follower.DiskBandwidth)
		links = append(links, c.LinkConfig(cluster.FirstLeader, id))
	}
	if len(links) == 0 {
		return path
	}

	slices.SortFunc(links, func(a, b node.Config) int {
		return cmp.Or(cmp.Compare(a.LinkDelay, b.LinkDelay), fastestFirst(LinkCapacity(a), LinkCapacity(b)))
	})
	slices.Sort(diskDelays)
	slices.SortFunc(diskBandwidths, fastestFirst)
	last := c.Nodes/2 - 1 // the follower that completes the quorum
	path.DiskDelay = max(path.DiskDelay, diskDelays[last])
	path.DiskBandwidth = slices.MaxFunc([]setting.Rate{path.DiskBandwidth, diskBandwidths[last]}, fastestFirst)
	path.LinkDelay = links[last].LinkDelay
	path.LinkJitter = links[last].LinkJitter
	path.LinkBandwidth = links[last].LinkBandwidth
	path.LinkLoss = links[last].LinkLoss
	path.TCPBuffer = links[last].TCPBuffer
	return path
}

// fastestFirst orders bandwidths, of which 0 is unlimited.
func fastestFirst(a, b setting.Rate) int {
	const unlimited = 1 << 62
	return cmp.Compare(cmp.Or(b, unlimited), cmp.Or(a, unlimited))
}

// LinkCapacity estimates what one connection carries over a link, given its bandwidth and TCP. It returns 0
// if there is no limit.
func LinkCapacity(link node.Config) setting.Rate {
	if link.LinkDelay == 0 {
		return link.LinkBandwidth
	}
	tcp := shaper.TCP{Loss: float64(link.LinkLoss), Buffer: int64(link.TCPBuffer)}
	capacity := setting.Rate(tcp.MaxThroughput(2 * link.LinkDelay))
	return min(capacity, cmp.Or(link.LinkBandwidth, capacity))
}

// NICPerFollower returns each follower's share of the leader's interface, or 0 if there is no limit.
func NICPerFollower(s *variant.Spec) setting.Rate {
	return s.Cluster.NodeConfig(cluster.FirstLeader).NICBandwidth / setting.Rate(max(1, s.Cluster.Nodes-1))
}

// ReadsAskQuorum reports whether a read is known to wait for other nodes.
func ReadsAskQuorum(s *variant.Spec) bool {
	read := s.Client.Read
	isLinearizable := read == param.ReadLinearizable.Value || read == param.ReadFollower.Value
	return s.Cluster.Nodes > 1 && s.HasKnownConsistency() && isLinearizable
}

// readServers returns the IDs of the nodes to which the clients send reads. There is at least one, and all of them
// have the same client-delay.
func readServers(s *variant.Spec) []uint64 {
	nearest := []uint64{cluster.FirstLeader}
	if s.Client.Read != param.ReadFollower.Value && s.Client.Read != param.ReadStale.Value {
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

// MeanClientDelay returns the mean one-way delay between a client and the node that serves its operation.
func MeanClientDelay(s *variant.Spec) time.Duration {
	toLeader := s.Cluster.ClientDelayOf(cluster.FirstLeader)
	savedByRead := toLeader - s.Cluster.ClientDelayOf(readServers(s)[0])
	return toLeader - time.Duration((s.Load.ReadRatio+s.Load.ScanRatio)*float64(savedByRead))
}

// TrailsByChance reports whether a follower has the same lossy link as the one that completes the quorum. Each
// connection draws its own losses and the luckier ones set the pace, so the lag of the others wanders without bound,
// although they are just as fast.
func TrailsByChance(s *variant.Spec, follower uint64) bool {
	c := &s.Cluster
	link := c.LinkConfig(cluster.FirstLeader, follower)
	hasOwnSettings := c.NodeConfig(follower) != c.NodeConfig(0) || c.CoresOf(follower) != c.Cores // no key names node 0
	return link.LinkLoss > 0 && link.Faults() == WritePath(s).Faults() && !hasOwnSettings
}
