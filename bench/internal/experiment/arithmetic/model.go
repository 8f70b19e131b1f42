package arithmetic

import (
	"cmp"
	"math"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment/variant"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/humanize"
	"raftlab/kv"
	"raftlab/kv/node"
	"raftlab/kv/setting"
)

// Of returns all that follows from the settings of a variant, or nothing if raftbench does not configure its hardware.
// For a store that does not describe its design, that is only what holds for any implementation of Raft. Of takes the
// same time for a store of any size.
//
// A ceiling is an upper bound on the long-run throughput of the cluster as it is before any event. Only emulated
// hardware has one. If a formula does not apply to the variant, its figure is left out.
func Of(s *variant.Spec) results.Arithmetic {
	switch {
	case !s.ConfiguresHardware():
		return results.Arithmetic{}
	case !s.HasKnownLimits():
		return ofAnyRaft(s)
	}
	m := newModel(asRaftkv(s))
	a := results.Arithmetic{Ceilings: m.ceilings(), MinLatency: m.minLatency().estimate()}
	if len(s.Events) > 0 && s.HasFollowers() {
		a.Snapshot, a.LongestRPC = m.catchUp()
		a.RetainedLog = m.retainedLog(a.Ceilings)
	}
	return a
}

// The fewest bytes that surround a key and its value, so that the ceilings are upper bounds.
const (
	commandFraming = 8 // the kind of the command, and the tags and lengths of it, its key and its value
	raftFraming    = 6 // the tags and numbers of an entry's term, index and length
	entryFraming   = kv.HeaderSize + raftFraming
)

// model has the terms that the formulas share. Sizes are in bytes, and times in seconds.
type model struct {
	*variant.Spec

	leader    member
	followers []member
	// quorum is the number of followers that make a majority with the leader.
	quorum int
	// writes and reads are the shares of the operations that do so. A read-modify-write does both.
	writes, reads float64
	// item is the mean size of a key and its value, and write that of their part of the log.
	item, write float64
}

// member is a node, with the link between the leader and it.
type member struct {
	node.Config

	id   uint64
	link node.Config
}

func newModel(s *variant.Spec) *model {
	cfg := &s.Load
	m := &model{Spec: s, quorum: s.Cluster.Nodes / 2}
	m.leader = m.member(cluster.FirstLeader)
	for id := uint64(cluster.FirstLeader + 1); id <= uint64(s.Cluster.Nodes); id++ {
		m.followers = append(m.followers, m.member(id))
	}
	m.writes = cfg.PutRatio() + cfg.InsertRatio + cfg.RMWRatio
	m.reads = cfg.ReadRatio + cfg.ScanRatio + cfg.RMWRatio
	m.item = float64(MeanValueSize(cfg)) + float64(cmp.Or(cfg.KeySize, load.DefaultKeySize))
	m.write = m.item + commandFraming
	if !m.packs() {
		m.write += entryFraming
	}
	return m
}

func (m *model) member(id uint64) member {
	cfg := m.Cluster.NodeConfig(id).Effective()
	if !Syncs(cfg) { // no write waits for its disk
		cfg.DiskDelay = 0
		cfg.DiskDelayP99 = 0
		cfg.DiskBandwidth = 0
	}
	return member{Config: cfg, id: id, link: m.Cluster.LinkConfig(cluster.FirstLeader, id)}
}

func (n *member) roundTrip() float64 { return 2 * n.link.LinkDelay.Seconds() }

// fsync returns the mean time in which a node makes a number of bytes durable.
func (n *member) fsync(bytes float64) float64 {
	return n.DiskDelay.Seconds() + transfer(bytes, n.DiskBandwidth)
}

func (n *member) isSerial() bool { return n.RaftLoop == param.LoopSerial.Value }

// loopWaits reports whether the node's Raft loop stands still during an fsync.
func (n *member) loopWaits() bool { return n.isSerial() || n.RaftLoop == param.LoopBlocking.Value }

// appliesEarly reports whether a quorum of followers can stand in for the leader's disk.
func (m *model) appliesEarly() bool {
	return m.leader.RaftLoop == param.LoopEarlyApply.Value && len(m.followers) > m.quorum
}

// packs reports whether several writes can share an entry.
func (m *model) packs() bool {
	return m.leader.Packing == node.PackingPacked && m.leader.Batching != param.BatchingNone.Value
}

// gathers reports whether the clients or the leader hold writes back so that they are proposed together.
func (m *model) gathers() bool {
	isPrompt := m.leader.Batching == param.BatchingNone.Value || m.leader.Batching == param.BatchingGreedy.Value
	return !isPrompt || m.Client.Calls == param.CallsBatched.Value
}

func (m *model) hasOneSize() bool { return int(LargestValue(&m.Load)) == MeanValueSize(&m.Load) }

// paces reports whether the leader cuts writes into several entries, at a pace that no formula gives.
func (m *model) paces() bool {
	return m.leader.Chunking == param.ChunkingPaced.Value && LargestValue(&m.Load) >= m.leader.ChunkSize
}

func (m *model) isUnary() bool { return m.leader.PeerTransport == param.TransportUnary.Value }

// onWire returns what the leader sends for a number of bytes of its log or its store.
func (m *model) onWire(bytes float64) float64 {
	if m.leader.Compression == param.CompressionNone.Value {
		return bytes
	}
	// Keys and framing repeat, so only the random part of a value is certain to remain.
	return bytes * max(1, (1-m.Load.Compressibility)*float64(MeanValueSize(&m.Load))) / m.write
}

// sendTime returns how long the leader takes to put a number of bytes of its log on the link to a follower.
func (m *model) sendTime(f *member, bytes float64) float64 {
	return max(transfer(m.onWire(bytes), f.link.LinkBandwidth), transfer(m.onWire(bytes), m.leader.NICBandwidth))
}

// transfer returns the time that a number of bytes takes at a bandwidth, of which 0 is unlimited.
func transfer(bytes float64, bandwidth setting.Rate) float64 {
	if bandwidth == 0 {
		return 0
	}
	return bytes / float64(bandwidth)
}

// count is a number of writes, and the setting that limits it. It is infinite if that sets no limit.
type count struct {
	writes  float64
	setting string
}

func fewer(a, b count) count {
	if b.writes < a.writes {
		return b
	}
	return a
}

// fitting returns the most writes that fit into a limit on average. It admits at least one, however large.
func (m *model) fitting(limit setting.Size, name string) count {
	if m.hasOneSize() {
		return count{max(1, math.Floor(float64(limit)/m.write)), name}
	}
	return count{float64(max(limit, LargestValue(&m.Load))) / m.write, name}
}

// perProposal returns the most writes that a proposal holds.
func (m *model) perProposal() count {
	if m.leader.Batching == param.BatchingNone.Value {
		return count{1, param.Batching.Name}
	}
	byCount := count{float64(m.leader.BatchCount), param.BatchCount.Name}
	return fewer(byCount, m.fitting(m.leader.BatchSize, param.BatchSize.Name))
}

// perAppend returns the most writes that an append holds.
func (m *model) perAppend() count {
	size := m.leader.AppendSize
	if m.packs() { // at least one entry's framing is left
		size -= entryFraming
	}
	return fewer(m.fitting(size, param.AppendSize.Name), m.byAppendCount())
}

// byAppendCount returns the most writes that append-count admits.
func (m *model) byAppendCount() count {
	writes := math.Inf(1)
	if m.leader.AppendCount > 0 && m.leader.loopWaits() {
		writes = float64(m.leader.AppendCount)
	}
	if m.packs() {
		writes *= m.perProposal().writes
	}
	return count{writes, param.AppendCount.Name}
}

// frameSize returns the size of the largest message with entries that a follower gets.
func (m *model) frameSize(f *member) (setting.Size, string) {
	if m.leader.ChunkingStrategy().BoundsFrames() && m.leader.ChunkSize <= f.MaxMessageSize {
		return m.leader.ChunkSize, m.key(param.ChunkSize.Name, &m.leader)
	}
	return f.MaxMessageSize, m.key(param.MaxMessageSize.Name, f)
}

// key returns the key from which the first of the nodes that has its own takes a setting, or else its name.
func (m *model) key(name string, nodes ...*member) string {
	for _, n := range nodes {
		if key := setting.KeyFor(m.Cluster.PerNode, name, n.id); key != name {
			return key
		}
	}
	return name
}

func formatTime(seconds float64) string { return humanize.Latency(seconds * float64(time.Second)) }

// formatCount formats a number of things, which may be a mean: "1 write", "2.5 writes".
func formatCount(n float64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return humanize.Number(n) + " " + noun + "s"
}
