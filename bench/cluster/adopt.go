package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"raftlab/transport"
)

// Store is what an adopted cluster needs to know about a store other than raftkv. Each field may be
// nil if the methods that use it are never called.
type Store struct {
	// FindLeader returns the number of the leader, or 0 while there is none. [Cluster.Leader] uses it.
	FindLeader func(ctx context.Context) (int, error)
	// PrepareNode does whatever precedes the start of a further node with the given number.
	// [Cluster.StartEmptyNode] uses it.
	PrepareNode func(ctx context.Context, node int) (*NewNode, error)
	// Links carries the traffic between the nodes. [Cluster.SetFaultsAround] uses it.
	Links Links
}

// NewNode describes a node that is about to join a running cluster.
type NewNode struct {
	// Server says how to start the node, with an empty data directory.
	Server Server
	// Add makes the node a member once it is listening. It is nil if the node joins by itself.
	Add func(ctx context.Context) error
}

// Links is a simulated network between the nodes of a [Store].
type Links interface {
	// SetProcess says which process runs a node from now on.
	SetProcess(node, pid int)
	// BaseFaults returns the faults with which all links have started.
	BaseFaults() transport.Faults
	// SetFaultsAround replaces the faults on all links from and to a node.
	SetFaultsAround(node int, faults transport.Faults)
}

// Adopt returns a Cluster that controls the servers of a store other than raftkv. It has one node
// for each process or, if there are no processes, for each endpoint. The nodes are numbered from 1.
//
// Client, Status, TransferLeadership and SetFaults must not be called on the result. Only processes
// that this package has started can be killed and paused, and Close kills only those. Restart
// requires a process from [StartServer].
func Adopt(endpoints []string, processes []*Process, store Store) *Cluster {
	c := &Cluster{cfg: Config{Topology: Processes, Endpoints: endpoints}, store: &store}
	for i := range cmp.Or(len(processes), len(endpoints)) {
		n := &Node{ID: uint64(i) + 1}
		if i < len(endpoints) {
			n.Addr = endpoints[i]
		}
		if i < len(processes) {
			n.PID = processes[i].PID
			if processes[i].cmd != nil {
				n.child = processes[i]
			}
			c.announceProcess(n.ID, n.PID)
		}
		c.nodes = append(c.nodes, n)
	}
	return c
}

func (c *Cluster) announceProcess(id uint64, pid int) {
	if c.store.Links != nil {
		c.store.Links.SetProcess(int(id), pid)
	}
}

// startAdopted starts a node of the adopted store, whose clients connect to addr.
func (c *Cluster) startAdopted(ctx context.Context, id uint64, addr string, server *Server) (*Node, error) {
	p, err := server.start(ctx, func(pid int) { c.announceProcess(id, pid) }) // it may call its peers before it listens
	if startErr, ok := errors.AsType[*StartError](err); ok {
		startErr.Program = fmt.Sprint("node ", id) // instead of a shell, for example
	}
	if err != nil {
		return nil, err
	}
	return &Node{ID: id, Addr: addr, PID: p.PID, child: p}, nil
}

// startNewNode implements StartEmptyNode for an adopted cluster.
func (c *Cluster) startNewNode(ctx context.Context, id uint64) (*Node, error) {
	if c.store.PrepareNode == nil {
		return nil, ErrUnsupported
	}
	prepared, err := c.store.PrepareNode(ctx, int(id))
	if err != nil {
		return nil, err
	}
	n, err := c.startAdopted(ctx, id, prepared.Server.Addr, &prepared.Server)
	if startErr, ok := errors.AsType[*StartError](err); ok { // keep the node for its output
		c.mu.Lock()
		defer c.mu.Unlock()
		c.nodes = append(c.nodes, &Node{ID: id, PID: startErr.process.PID, child: startErr.process})
	}
	if err != nil {
		return nil, err
	}
	n.add = prepared.Add
	return n, nil
}
