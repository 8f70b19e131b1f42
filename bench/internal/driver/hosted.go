package driver

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
	"raftlab/internal/host"
	"raftlab/internal/recorder"
	"raftlab/kv/client"
	"raftlab/transport"
)

// statusTimeout is how long a node may take to report its status.
const statusTimeout = 10 * time.Second

// nodeCode is one run of the code of a node, in this process or in its own. It is safe for concurrent use.
type nodeCode interface {
	// store returns the target.Node or the target.Client, or nil until the node can be called.
	store() Store
	status(ctx context.Context) (target.Status, error)
	// process returns nil if the code runs in this process.
	process() *cluster.Process
	// stop is called once the host has been killed.
	stop()
}

// newHostedNodes returns the nodes of a cluster that has yet to start.
func newHostedNodes(cfg *StartConfig, start func(*host.Host, *target.Host) (nodeCode, error)) *hostedNodes {
	return &hostedNodes{start: start, initial: cfg.Cluster.Nodes, fsyncs: newFsyncLedger(cfg.Cluster.Nodes)}
}

// startCluster starts the nodes, waits for a leader, and sets s.Cluster.
func (ns *hostedNodes) startCluster(ctx context.Context, cfg cluster.Config, s *Servers) (err error) {
	cfg.StartHosted = ns.startNode
	if s.Cluster, err = cluster.Start(ctx, cfg); err != nil {
		return failedStart(err)
	}
	s.Direct = newDirectClient(ns, cfg.Meter.NewCPU(0))
	return nil
}

// failedStart marks the error of a start as permanent, since the next attempt would run the same code.
func failedStart(err error) error {
	if errors.Is(err, context.Canceled) {
		return err
	}
	return target.Permanent(err)
}

// describe completes the servers of a target whose nodes can be called. It fails if they lack an event.
func (ns *hostedNodes) describe(s *Servers, name string, cfg *StartConfig) error {
	s.Observe, s.HasStatus = ns.observe, true
	if ns.seesFsyncs {
		s.Fsyncs = ns.fsyncs.result
	}
	first := ns.latest(1)
	if _, canHash := first.code.store().(target.Hasher); canHash {
		s.State = ns.state
	}
	if first.transport != nil {
		s.Transport = ns.transportOf
	}
	if _, canJoin := first.code.store().(target.Joiner); cfg.HasJoins && !canJoin {
		return target.Permanent(fmt.Errorf("the event join requires the method AddLearner, which the nodes of "+
			"target=%s lack; implement target.Joiner, or use the event reconnect", name))
	}
	if _, canTransfer := first.code.store().(target.LeadershipMover); cfg.HasTransfers && !canTransfer {
		return target.Permanent(fmt.Errorf("the event transfer-leadership requires the method TransferLeadership, "+
			"which the nodes of target=%s lack; implement target.LeadershipMover", name))
	}
	return nil
}

// newHostedClient implements [Backend.NewClient] for the nodes in cfg.Direct.
func newHostedClient(system *target.System, cfg ClientConfig) (Client, error) {
	if cfg.Direct == nil {
		return nil, fmt.Errorf("target=%s can be loaded only from the process that has started its nodes", system.Name)
	}
	return NewStoreClient(cfg.Direct, cfg.ReadMode == client.ReadStale), nil
}

// hostedNodes holds the nodes of one cluster, whose code is not raftkv.
type hostedNodes struct {
	// start gets the host in two forms, of which the second lacks only the settings and what was saved.
	start   func(*host.Host, *target.Host) (nodeCode, error)
	initial int // the number of nodes that form the cluster
	// statusInterval is how often a node is asked whether it leads. Asking for each request would charge it for a
	// status that may be expensive.
	statusInterval time.Duration
	// callsDirectly saves each request a goroutine and a copy. No client then gives up on a node that has been replaced.
	callsDirectly bool
	seesFsyncs    bool // whether the code calls Sync
	fsyncs        *fsyncLedger
	links         *linkLedger // may be nil
	puts          *putMeter   // may be nil

	mu  sync.Mutex                    // orders the changes of all
	all atomic.Pointer[[]*hostedNode] // the latest of each ID minus 1, or nil; every request reads it
}

// latest returns the latest run of a node, whether or not it is still running, or nil before its first start.
func (ns *hostedNodes) latest(id int) *hostedNode {
	if all := ns.list(); id <= len(all) {
		return all[id-1]
	}
	return nil
}

func (ns *hostedNodes) list() []*hostedNode {
	if all := ns.all.Load(); all != nil {
		return *all
	}
	return nil
}

// add replaces the previous run of a node, if there was one.
func (ns *hostedNodes) add(n *hostedNode) {
	ns.mu.Lock()
	defer ns.mu.Unlock()
	all := make([]*hostedNode, max(len(ns.list()), n.host.ID()))
	copy(all, ns.list())
	all[n.host.ID()-1] = n
	ns.all.Store(&all)
}

// running yields the nodes that have started, and have not been killed.
func (ns *hostedNodes) running(yield func(*hostedNode) bool) {
	for _, n := range ns.list() {
		if n != nil && n.host.IsAlive() && !yield(n) {
			return
		}
	}
}

// startNode implements cluster.Config.StartHosted.
func (ns *hostedNodes) startNode(h *host.Host, dir string) (cluster.Hosted, error) {
	messages := newRecorder(h)
	machine := &target.Host{
		ID: h.ID(), Peers: h.Peers(), Joins: h.Joins(),
		Listener: h.Listener(), Dial: h.Dial, Sync: ns.fsyncs.attach(h, recordedSync(h, messages)), Dir: dir,
	}
	machine.Sync = ns.puts.timeSync(machine.Sync, h.FsyncDeviation)
	code, err := ns.start(h, machine)
	if err != nil {
		return nil, err
	}
	n := &hostedNode{nodes: ns, host: h, code: code, recorder: messages}
	n.attachTransport()
	ns.add(n)
	h.Go(n.watch)
	return n, nil
}

// observe is an [ObserveFunc].
func (ns *hostedNodes) observe(ctx context.Context, member *cluster.Node) (*Observation, error) {
	n := ns.latest(int(member.ID))
	if member.Exited() { // n may be its next run
		return nil, host.ErrRefused
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	return host.Run(ctx, n.host, func() (*Observation, error) { return n.observe(ctx) })
}

// state is a [StateFunc] for nodes that implement target.Hasher.
func (ns *hostedNodes) state(ctx context.Context, member *cluster.Node, withHash bool) (cluster.State, error) {
	if !withHash {
		o, err := ns.observe(ctx, member)
		if err != nil {
			return cluster.State{}, err
		}
		return cluster.State{Applied: o.Applied}, nil
	}
	n := ns.latest(int(member.ID))
	return host.Run(ctx, n.host, n.hash)
}

// hostedNode adapts a nodeCode to cluster.Hosted.
type hostedNode struct {
	nodes *hostedNodes
	host  *host.Host
	code  nodeCode

	transport *transport.Transport // nil if the node uses another
	recorder  *recorder.Recorder

	// rank is 0 unless the node's latest status says that it leads, and then one more than its term.
	rank atomic.Uint64

	mu          sync.Mutex
	recorded    target.Status // see recordRole
	highestRank uint64
	elections   uint64 // the number of terms in which the node has been seen to lead
}

// observe returns what the node and its host can tell.
func (n *hostedNode) observe(ctx context.Context) (*Observation, error) {
	st, err := n.status(ctx)
	if err != nil {
		return nil, err
	}
	o := &Observation{
		IsLeader: st.IsLeader,
		Term:     st.Term,
		Applied:  st.Applied,
		Counters: n.host.Counters(),
		Links:    n.host.LinkCounters(),
	}
	if !n.nodes.seesFsyncs {
		delete(o.Counters, "wal_fsyncs")
	}
	if st.IsLeader {
		o.Histograms = n.nodes.puts.histograms()
	}
	if st.Snapshots > 0 { // otherwise the node may not count them
		o.Counters[results.CounterSnapshotsInstalled] = st.Snapshots
	}
	if st.SavedSnapshots > 0 {
		o.Counters[results.CounterSnapshotsSaved] = st.SavedSnapshots
	}
	if n.transport != nil {
		addTransportCounters(o.Links, n.transport)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	o.Counters[results.CounterElections] = n.elections
	return o, nil
}

func (n *hostedNode) Leads(ctx context.Context) (isLeader bool, term uint64) {
	st, _ := n.status(ctx) // a node that does not respond does not lead
	return st.IsLeader, st.Term
}

// status also moves the clients to the node if it has replaced a leader. One that is partitioned or stalled does not
// know that, and would hold their requests for as long as its fault lasts.
func (n *hostedNode) status(ctx context.Context) (target.Status, error) {
	st, err := n.code.status(ctx)
	if err != nil {
		return target.Status{}, err
	}
	n.recordRole(st)
	var rank uint64
	if st.IsLeader {
		rank = st.Term + 1
		n.countElection(rank)
	}
	if n.rank.Swap(rank) < rank {
		for other := range n.nodes.running {
			if theirs := other.rankOfCalls(); theirs > 0 && theirs < rank {
				other.host.AbandonCalls()
			}
		}
	}
	return st, nil
}

// rankOfCalls returns the rank in which the node has accepted the requests that it may never complete. Even a node
// that has stepped down may hold them, until its own timeout or for good.
func (n *hostedNode) rankOfCalls() uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.highestRank
}

func (n *hostedNode) countElection(rank uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if rank > n.highestRank {
		n.highestRank = rank
		n.elections++
	}
}

// watch keeps the rank up to date until the host is killed.
func (n *hostedNode) watch() {
	ticker := time.NewTicker(n.nodes.statusInterval)
	defer ticker.Stop()
	for {
		_, _ = n.status(n.host.Context()) // an observation reports the error
		select {
		case <-ticker.C:
		case <-n.host.Done():
			return
		}
	}
}

// isLatestLeader reports whether the node says that it leads, and no running node says so for a later term.
func (n *hostedNode) isLatestLeader() bool {
	rank := n.rank.Load()
	for other := range n.nodes.running {
		if other.rank.Load() > rank {
			return false
		}
	}
	return rank > 0
}

func (n *hostedNode) hash() (cluster.State, error) {
	hasher, ok := n.code.store().(target.Hasher)
	if !ok {
		return cluster.State{}, errors.New("it has no method Hash")
	}
	applied, hash := hasher.Hash()
	return cluster.State{Applied: applied, Hash: hash}, nil
}

func (n *hostedNode) AddLearner(ctx context.Context, id uint64, addr string) error {
	joiner, ok := n.code.store().(target.Joiner)
	if !ok {
		return fmt.Errorf("the leader has no method AddLearner: %w", cluster.ErrUnsupported)
	}
	return joiner.AddLearner(ctx, int(id), addr)
}

func (n *hostedNode) TransferLeadership(ctx context.Context, id uint64, addr string) error {
	mover, ok := n.code.store().(target.LeadershipMover)
	if !ok {
		return fmt.Errorf("the leader has no method TransferLeadership: %w", cluster.ErrUnsupported)
	}
	return mover.TransferLeadership(ctx, int(id), addr)
}

func (n *hostedNode) Process() *cluster.Process { return n.code.process() }

func (n *hostedNode) Stop() { n.code.stop() }
