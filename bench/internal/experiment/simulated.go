package experiment

import (
	"fmt"
	"math"
	"slices"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/simnet"
	"raftlab/kv/node"
	"raftlab/kv/setting"
)

// This file rejects what a simulation cannot measure. Most of that concerns cores=0, with which computing
// takes no time.

// groupBySimulation makes the topology a condition if only some variants are simulated. A simulation would
// win every comparison with a real cluster, but nobody can deploy it.
func (e *Experiment) groupBySimulation() {
	isSimulated := map[bool]bool{}
	for _, fields := range e.combinations() {
		isSimulated[slices.Concat(e.Fixed, fields).Map()["topology"] == cluster.Simulated] = true
	}
	if len(isSimulated) > 1 {
		e.groupByTopology()
	}
}

// groupByTopology repeats the experiment's comparison in each topology.
func (e *Experiment) groupByTopology() {
	e.Baseline = slices.DeleteFunc(e.Baseline, hasKey("topology"))
	if !slices.Contains(e.GroupBy, "topology") {
		e.GroupBy = append(e.GroupBy, "topology")
	}
}

// checkSimulation returns a *results.UsageError if the user has asked for a simulation, and only variants
// in real time are left. If none at all is left, the reason may have nothing to do with the topology.
func (m *Matrix) checkSimulation(candidates []candidate) error {
	i := slices.IndexFunc(candidates, func(c candidate) bool { return c.settings.IsSimulated() })
	if i < 0 || !m.IsExplicit("topology") || len(m.Variants) == 0 ||
		slices.ContainsFunc(m.Measured(), (*Variant).IsSimulated) {
		return nil
	}
	return results.Usagef("no variant can run with topology=simulated: %s", m.infeasibleReason(&candidates[i]))
}

// unlimited stands between what a simulation cannot measure and the settings that would help.
const unlimited = " has no limit with cores=0; add "

// unsimulatedReason says why a simulation with these settings cannot measure a metric. It returns "" if it
// can, or if the variant runs in real time.
func (s *Settings) unsimulatedReason(metric string) string {
	timesCatchUp := metric == results.MetricCatchUp || s.Events.SendsAllKeys()
	switch {
	case !s.IsSimulated():
		return ""
	case metric == results.MetricPeakMemory:
		return fmt.Sprintf("metric %s requires topology=multi-process", results.MetricByKey(metric).FlagValue())
	case s.Cluster.CoresOf(cluster.FirstLeader) > 0:
		return ""
	case metric == results.MetricLeaderCPU:
		return "metric leader-cpu has no value with cores=0"
	case timesCatchUp && !s.limitsCatchUp():
		return "the speed of a catch-up" + unlimited + "link-bandwidth or link-delay"
	case s.Load.Rate > 0, s.Load.ThinkTime > 0, s.MeanClientDelay() > 0:
		return ""
	}

	reason := s.unlimitedLoopReason(anyBandwidth)
	if reason == "" && s.unlimitedLoopReason(s.fillableBandwidth()) != "" {
		return fmt.Sprintf("clients=%d with value-size=%s cannot fill the emulated bandwidth, so a closed loop",
			s.Load.Clients, s.ValueSize) + unlimited + "a rate, or a delay such as client-delay"
	}
	return reason
}

// maxBandwidth is the largest bandwidth that counts as a limit, in bytes per second.
type maxBandwidth float64

const anyBandwidth maxBandwidth = math.MaxFloat64

// fillableBandwidth returns the bandwidth that carries an operation of every client within one hop. Above
// it, a closed loop would measure little but the delay of the hops, which stands for no hardware.
func (s *Settings) fillableBandwidth() maxBandwidth {
	cfg := s.LoadConfig()
	keysInFlight := float64(cfg.Clients) * max(1, cfg.ScanRatio*float64(cfg.ScanLength.Max))
	return maxBandwidth(keysInFlight * float64(s.MeanValueSize()+entryOverhead) / simnet.MeanHopDelay.Seconds())
}

// unlimitedLoopReason says why nothing limits a closed loop, or returns "".
func (s *Settings) unlimitedLoopReason(b maxBandwidth) string {
	// Every client draws from the same mix, so one type of operation that waits holds up the whole loop.
	cfg := s.LoadConfig()
	hasWrites := cfg.Writes()
	readsAskQuorum := s.ReadsAskQuorum()
	switch {
	case hasWrites && s.writesWait(b), !hasWrites && readsAskQuorum && s.quorumWaits(s.hasDelayTo):
		return ""
	case cfg.ReadRatio+cfg.ScanRatio+cfg.RMWRatio > 0 && s.responsesWait(b):
		return ""
	case !hasWrites && !readsAskQuorum:
		return "a closed loop of reads that one node serves alone" + unlimited +
			"a rate, client-delay or nic-bandwidth" + s.onEveryReadServer()
	case !hasWrites:
		return "a closed loop of reads" + unlimited + "a rate, or link-delay" + s.onEveryQuorum()
	case s.Cluster.Nodes == 1:
		return "a closed loop on one node" + unlimited + "a rate, or " + s.slowDiskHint()
	}
	return "a closed loop" + unlimited + "a rate, link-delay, link-bandwidth, or " + s.slowDiskHint() + s.onEveryQuorum()
}

// slowDiskHint names the settings that would make a write wait for a disk.
func (s *Settings) slowDiskHint() string {
	switch {
	case s.Node.Storage != node.StorageWAL:
		return "disk-delay with storage=wal"
	case s.Node.Sync == "never":
		return "disk-delay with sync=batched"
	}
	return "disk-delay"
}

// onEveryQuorum completes a hint for a cluster that may already have some slow nodes.
func (s *Settings) onEveryQuorum() string {
	if len(s.Cluster.PerNode) == 0 {
		return ""
	}
	return ", on enough nodes that no quorum avoids it"
}

// onEveryReadServer is like onEveryQuorum, for reads that need no quorum.
func (s *Settings) onEveryReadServer() string {
	if len(s.Cluster.PerNode) == 0 {
		return ""
	}
	return ", on every node that serves them"
}

// writesWait reports whether simulated hardware delays every write to the first leader.
func (s *Settings) writesWait(b maxBandwidth) bool {
	c := s.ClusterConfig()
	leader := c.NodeConfig(cluster.FirstLeader)
	nicPerFollower := leader.NICBandwidth / setting.Rate(max(1, c.Nodes-1))
	if b.hasSlowDisk(leader) && param.RaftLoop.With(leader.RaftLoop) != param.LoopEarlyApply {
		return true
	}
	return s.quorumWaits(func(id uint64) bool {
		if id == cluster.FirstLeader {
			return b.hasSlowDisk(leader)
		}
		link := c.LinkConfig(cluster.FirstLeader, id)
		return b.isLimit(nicPerFollower) || b.hasSlowLink(link) || b.hasSlowDisk(c.NodeConfig(id))
	})
}

// responsesWait reports whether each node that serves reads has an emulated interface.
func (s *Settings) responsesWait(b maxBandwidth) bool {
	c := s.ClusterConfig()
	return !slices.ContainsFunc(s.readServers(), func(id uint64) bool { return !b.isLimit(c.NodeConfig(id).NICBandwidth) })
}

// limitsCatchUp reports whether anything other than the CPU may limit a node that catches up.
func (s *Settings) limitsCatchUp() bool {
	isSlow := func(cfg node.Config) bool {
		return anyBandwidth.hasSlowDisk(cfg) || cfg.SnapshotRate > 0 || cfg.NICBandwidth > 0
	}
	return anyBandwidth.hasSlowLink(s.ClusterConfig().WorstLink()) || slices.ContainsFunc(s.NodeConfigs(), isSlow)
}

// quorumWaits reports whether the first leader has no quorum without a slow node, which may be itself.
func (s *Settings) quorumWaits(isSlow func(id uint64) bool) bool {
	fast := 0
	for id := uint64(cluster.FirstLeader); id <= uint64(s.Cluster.Nodes); id++ {
		if !isSlow(id) {
			fast++
		}
	}
	return fast <= s.Cluster.Nodes/2
}

// hasDelayTo reports whether the link from the first leader to a node delays reads. Its bandwidth does
// not, because any number of them share one heartbeat.
func (s *Settings) hasDelayTo(id uint64) bool {
	return id != cluster.FirstLeader && s.ClusterConfig().LinkConfig(cluster.FirstLeader, id).LinkDelay > 0
}

func (b maxBandwidth) isLimit(bandwidth setting.Rate) bool {
	return bandwidth > 0 && maxBandwidth(bandwidth) <= b
}

func (b maxBandwidth) hasSlowLink(cfg node.Config) bool {
	return cfg.LinkDelay > 0 || b.isLimit(cfg.LinkBandwidth)
}

func (b maxBandwidth) hasSlowDisk(cfg node.Config) bool {
	return cfg.Storage == node.StorageWAL && cfg.Sync != "never" && (cfg.DiskDelay > 0 || b.isLimit(cfg.DiskBandwidth))
}
