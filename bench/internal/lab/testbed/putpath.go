package testbed

import (
	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment/arithmetic"
	"raftlab/bench/internal/experiment/variant"
	"raftlab/internal/simnet"
	"raftlab/kv/setting"
)

// maxEncodingFactor is how much larger than its key and value a put may be on a link.
const maxEncodingFactor = 2

// putPath returns what the hardware of a variant does to a put. It returns nil if events or packet losses can hold
// a put up for any time, so that nothing can be attributed to the code.
func putPath(s *variant.Spec) *driver.PutPath {
	c := &s.Cluster
	worst := c.WorstLink()
	if len(s.Events) > 0 || worst.LinkLoss > 0 {
		return nil
	}
	toClient := c.HardwareOf(cluster.FirstLeader).ClientDelay
	quorum := arithmetic.WritePath(s)
	if s.IsSimulated() {
		toClient = max(toClient, simnet.MeanHopDelay)
		quorum.LinkDelay = max(quorum.LinkDelay, simnet.MeanHopDelay)
		worst.LinkJitter += simnet.MaxHopDelay
	}

	p := &driver.PutPath{Unqueued: driver.Cost{Fixed: 2 * toClient}, Transfer: driver.Cost{Fixed: 2 * toClient}}
	if quorum.Syncs {
		p.Unqueued.Fixed += quorum.DiskDelay
		p.Unqueued.SecondsPerByte += secondsPerByte(quorum.DiskBandwidth)
	}
	if c.Nodes > 1 {
		onInterface := secondsPerByte(arithmetic.NICPerFollower(s))
		p.Unqueued.Fixed += 2 * quorum.LinkDelay
		p.Unqueued.SecondsPerByte += max(secondsPerByte(quorum.LinkBandwidth), onInterface)
		p.Transfer.SecondsPerByte = maxEncodingFactor * (secondsPerByte(arithmetic.LinkCapacity(worst)) + onInterface)
		p.RoundTrip = 2 * (worst.LinkDelay + worst.LinkJitter)
		p.ChunkSize, p.ChunkRoundTrip = int(arithmetic.UnaryChunkSize(s)), 2*quorum.LinkDelay
	}
	return p
}

// secondsPerByte returns 0 for a bandwidth of 0, which is unlimited.
func secondsPerByte(bandwidth setting.Rate) float64 {
	if bandwidth == 0 {
		return 0
	}
	return 1 / float64(bandwidth)
}
