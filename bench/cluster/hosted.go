package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"raftlab/internal/host"
	"raftlab/internal/shaper"
	"raftlab/kv/node"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	"raftlab/transport"
)

// hostedPatience is how long the code of a hosted node may take to report its status, or to stop.
const hostedPatience = 10 * time.Second

// statusProbeTimeout is the time in which nodes without a leader must report their status, or be blamed for that.
const statusProbeTimeout = 3 * time.Second

// Hosted is the code of a node that [Config.StartHosted] has started.
// Its methods must be safe for concurrent use, and may block.
type Hosted interface {
	// Status returns whether the node leads, its term and its applied index.
	Status() (isLeader bool, term, applied uint64)
	// State returns the node's state with its hash.
	State() (State, error)
	// Stop ends the node, whose host has been killed.
	Stop()
}

// hostedNode is the part of a [Node] that runs other code on an emulated host.
type hostedNode struct {
	host     *host.Host
	code     Hosted
	stopOnce sync.Once
	stopped  chan struct{} // closed when code.Stop has returned

	mu       sync.Mutex
	ledTerms map[uint64]bool // in which its status has said that it leads
}

// bootstrapHosted starts hosted nodes, which form their cluster themselves, and waits for a leader.
func (c *Cluster) bootstrapHosted(ctx context.Context) (err error) {
	if c.dataDir, err = os.MkdirTemp(c.cfg.DataRoot, "raftlab-data-"); err != nil {
		return err
	}
	c.hosts = host.NewNetwork(c.cfg.Nodes, c.network)
	var hosts []*host.Host // all of them listen before the first one dials
	for _, id := range c.cfg.ids() {
		hosts = append(hosts, c.bootHost(id))
	}
	c.nodes, err = c.startNodes(func(id uint64) (*Node, error) { return c.startHosted(ctx, hosts[id-1]) })
	if err != nil {
		return err
	}
	if _, err := c.Leader(ctx); err != nil {
		return c.explainNoLeader(ctx)
	}
	return nil
}

// explainNoLeader returns the error for nodes that have had no leader until ctx was done.
func (c *Cluster) explainNoLeader(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		probeCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), statusProbeTimeout)
		defer cancel()
		for _, n := range c.nodes {
			if _, err := n.hosted.status(probeCtx); err != nil {
				return fmt.Errorf("node %d started, but its Status did not return: %w", n.ID, err)
			}
		}
	}
	return fmt.Errorf("no node reported that it leads: %w", ctx.Err())
}

// bootHost boots a host with the hardware that the settings give a node.
func (c *Cluster) bootHost(id uint64) *host.Host {
	cfg := c.cfg.NodeConfig(id)
	h := c.hosts.Boot(int(id), host.Hardware{
		CPU:           c.cfg.Meter.NewCPU(c.cfg.CoresOf(id)),
		NICBandwidth:  int64(cfg.NICBandwidth),
		DiskBandwidth: int64(cfg.DiskBandwidth),
		HasDisk:       cfg.Storage == node.StorageWAL,
		FsyncLatency:  shaper.NewLogNormal(cfg.DiskDelay, cfg.DiskDelayP99, c.cfg.Seed, id),
		ClientDelay:   c.cfg.ClientDelayOf(id),
	})
	for _, peer := range c.cfg.ids() {
		if peer != id {
			h.SetFaults(int(peer), c.cfg.LinkConfig(id, peer).Faults())
		}
	}
	return h
}

// restartHosted starts a node again, once its previous code no longer uses its data.
func (c *Cluster) restartHosted(ctx context.Context, previous *Node) (*Node, error) {
	if err := previous.hosted.awaitStop(ctx); err != nil {
		return nil, err
	}
	return c.startHosted(ctx, c.bootHost(previous.ID))
}

// startHosted starts a node on a host that has just booted, and kills the host if that fails.
func (c *Cluster) startHosted(ctx context.Context, h *host.Host) (*Node, error) {
	id := uint64(h.ID())
	code, err := runOn(ctx, h, func() (Hosted, error) {
		if err := os.MkdirAll(c.DataDir(id), 0o700); err != nil {
			return nil, err
		}
		return c.cfg.StartHosted(h, c.DataDir(id))
	})
	if err != nil {
		h.Kill()
		if errors.Is(err, ctx.Err()) {
			err = fmt.Errorf("its StartNode did not return: %w", err)
		}
		return nil, fmt.Errorf("node %d did not start: %w", id, err)
	}
	hosted := &hostedNode{host: h, code: code, stopped: make(chan struct{}), ledTerms: map[uint64]bool{}}
	return &Node{ID: id, Addr: h.Addr(), PeerAddr: h.Addr(), hosted: hosted, cpu: h.CPU()}, nil
}

// runOn calls the code of a hosted node, which may never return, and waits for it until ctx is done or the host is
// killed.
func runOn[T any](ctx context.Context, h *host.Host, fn func() (T, error)) (T, error) {
	var none, result T
	done := make(chan error, 1)
	h.Go(func() {
		var err error
		result, err = fn()
		done <- err
	})
	select {
	case err := <-done:
		return result, err
	case <-h.Done():
		return none, host.ErrReset
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

// kill cuts the node off, and stops its code in the background.
func (n *hostedNode) kill() {
	n.host.Kill()
	n.stopOnce.Do(func() {
		n.host.Go(func() {
			defer close(n.stopped)
			n.code.Stop()
		})
	})
}

func (n *hostedNode) awaitStop(ctx context.Context) error {
	select {
	case <-n.stopped:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(hostedPatience):
		return fmt.Errorf("node %d has not ended: its Stop did not return within %v", n.host.ID(), hostedPatience)
	}
}

// status returns the parts of raftkv's status that the node's code and its host can tell.
func (n *hostedNode) status(ctx context.Context) (*clusterv1.StatusResponse, error) {
	if !n.host.IsAlive() {
		return nil, host.ErrRefused
	}
	ctx, cancel := context.WithTimeout(ctx, hostedPatience)
	defer cancel()
	return runOn(ctx, n.host, func() (*clusterv1.StatusResponse, error) {
		isLeader, term, applied := n.code.Status()
		st := &clusterv1.StatusResponse{
			NodeId:       uint64(n.host.ID()),
			Role:         clusterv1.Role_ROLE_FOLLOWER,
			Term:         term,
			AppliedIndex: applied,
			Counters:     n.host.Counters(),
		}
		if isLeader {
			st.Role = clusterv1.Role_ROLE_LEADER
		}
		st.Counters["elections_won"] = n.countElections(isLeader, term)
		for _, id := range n.peers() {
			st.Transport = append(st.Transport, &clusterv1.PeerTransport{Id: id, Counters: n.host.LinkCounters(int(id))})
		}
		return st, nil
	})
}

// countElections returns the number of terms in which the node has been seen to lead, including its current state.
func (n *hostedNode) countElections(isLeader bool, term uint64) uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	if isLeader {
		n.ledTerms[term] = true
	}
	return uint64(len(n.ledTerms))
}

func (n *hostedNode) state(ctx context.Context, withHash bool) (State, error) {
	if withHash {
		return runOn(ctx, n.host, n.code.State)
	}
	st, err := n.status(ctx)
	return State{Applied: st.GetAppliedIndex()}, err
}

// peers returns the IDs of the other nodes.
func (n *hostedNode) peers() []uint64 {
	var ids []uint64
	for i := range n.host.Peers() {
		if id := i + 1; id != n.host.ID() {
			ids = append(ids, uint64(id))
		}
	}
	return ids
}

// setFaults is like node.Node.SetFaults.
func (n *hostedNode) setFaults(peers []uint64, faults transport.Faults) error {
	if faults.Drop > 0 {
		return errors.New("only raftkv can drop single messages")
	}
	if err := faults.Validate(); err != nil {
		return err
	}
	for _, id := range n.peers() {
		if len(peers) == 0 || slices.Contains(peers, id) {
			n.host.SetFaults(int(id), faults)
		}
	}
	return nil
}
