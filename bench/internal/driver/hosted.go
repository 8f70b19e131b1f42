package driver

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/target"
	"raftlab/internal/host"
	"raftlab/kv/client"
)

// statusInterval is how often a node is asked whether it leads. Asking for each request would charge it for a status
// that may be expensive.
const statusInterval = 10 * time.Millisecond

// hostedBackend implements Backend with the StartNode of a target.System.
type hostedBackend struct{ system *target.System }

func (b hostedBackend) Start(ctx context.Context, cfg StartConfig) (*Servers, error) {
	nodes := &hostedNodes{
		start:    b.system.StartNode,
		settings: cfg.Settings,
		latest:   make([]atomic.Pointer[hostedNode], cfg.Cluster.Nodes),
	}
	cfg.Cluster.StartHosted = nodes.startNode
	c, err := cluster.Start(ctx, cfg.Cluster)
	if err != nil {
		if !errors.Is(ctx.Err(), context.Canceled) { // the next attempt would run the same code
			err = target.Permanent(err)
		}
		return nil, err
	}

	s := &Servers{Cluster: c, Direct: newDirectClient(nodes, cfg.Cluster.Meter.NewCPU(0))}
	s.Observe = func(ctx context.Context, n *cluster.Node) (*Observation, error) {
		st, err := c.Status(ctx, n)
		if err != nil {
			return nil, err
		}
		return ObservationOf(st), nil
	}
	if _, canHash := nodes.latest[0].Load().node.(target.Hasher); canHash {
		s.State = c.State
	}
	return s, nil
}

func (b hostedBackend) NewClient(cfg ClientConfig) (Client, error) {
	switch {
	case cfg.Direct == nil:
		return nil, errors.New("hosted nodes can be loaded only from their own process")
	case cfg.ReadMode == client.ReadStale:
		return nil, errors.New(`System.Consistency is "stale", but with System.StartNode, all gets go to the leader; ` +
			`return "lease" if it responds without asking its followers`)
	}
	system := *b.system
	system.Connect = func(context.Context, target.Connection) (target.Client, error) { return cfg.Direct, nil }
	return newSystemClient(&system, target.Connection{}, false), nil
}

// hostedNodes holds the nodes of one cluster.
type hostedNodes struct {
	start    func(*target.Host) (target.Node, error)
	settings any
	latest   []atomic.Pointer[hostedNode] // by ID minus 1, whether or not they are still running
}

// running yields the nodes that have started, and have not been killed.
func (ns *hostedNodes) running(yield func(*hostedNode) bool) {
	for i := range ns.latest {
		if n := ns.latest[i].Load(); n != nil && n.host.IsAlive() && !yield(n) {
			return
		}
	}
}

// startNode implements cluster.Config.StartHosted.
func (ns *hostedNodes) startNode(h *host.Host, dir string) (cluster.Hosted, error) {
	machine := &target.Host{
		ID: h.ID(), Peers: h.Peers(), Settings: ns.settings, Listener: h.Listener(), Dial: h.Dial, Sync: h.Sync, Dir: dir,
	}
	slot := &ns.latest[h.ID()-1]
	if previous := slot.Load(); previous != nil {
		machine.Saved = previous.saved
	}
	node, err := ns.start(machine)
	switch {
	case err != nil:
		return nil, err
	case node == nil:
		return nil, errors.New("System.StartNode returned neither a node nor an error")
	}
	n := &hostedNode{nodes: ns, host: h, node: node, saved: machine.Saved}
	slot.Store(n)
	h.Go(n.watch)
	return n, nil
}

// hostedNode adapts a target.Node to cluster.Hosted.
type hostedNode struct {
	nodes *hostedNodes
	host  *host.Host
	node  target.Node
	saved any // see target.Host

	// rank is 0 unless the node's latest status says that it leads, and then one more than its term.
	rank atomic.Uint64
}

// Status also moves the clients to the node if it has replaced a leader. One that is partitioned or stalled does not
// know that, and would hold their requests for as long as its fault lasts.
func (n *hostedNode) Status() (isLeader bool, term, applied uint64) {
	st := n.node.Status()
	var rank uint64
	if st.IsLeader {
		rank = st.Term + 1
	}
	if n.rank.Swap(rank) < rank {
		for other := range n.nodes.running {
			if theirs := other.rank.Load(); theirs > 0 && theirs < rank {
				other.host.AbandonCalls()
			}
		}
	}
	return st.IsLeader, st.Term, st.Applied
}

// watch keeps the rank up to date until the host is killed.
func (n *hostedNode) watch() {
	ticker := time.NewTicker(statusInterval)
	defer ticker.Stop()
	for {
		n.Status()
		select {
		case <-ticker.C:
		case <-n.host.Done():
			return
		}
	}
}

// leads reports whether the node says that it leads, and no running node says so for a later term.
func (n *hostedNode) leads() bool {
	rank := n.rank.Load()
	for other := range n.nodes.running {
		if other.rank.Load() > rank {
			return false
		}
	}
	return rank > 0
}

func (n *hostedNode) State() (cluster.State, error) {
	hasher, ok := n.node.(target.Hasher)
	if !ok {
		return cluster.State{}, errors.New("it has no method Hash")
	}
	applied, hash := hasher.Hash()
	return cluster.State{Applied: applied, Hash: hash}, nil
}

func (n *hostedNode) Stop() { n.node.Stop() }
