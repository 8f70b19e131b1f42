package cluster

import (
	"context"
	"fmt"
)

// State describes the state machine of a node at one moment.
type State struct {
	// Applied is the index of the last entry that the node has applied.
	Applied uint64
	// Hash is the same on all correct nodes that have applied the same index. It is nil unless it was
	// requested.
	Hash []byte
}

// State returns the state of a node. If withHash is true, it includes the hash, for which the node has
// to read every key. State fails like [Cluster.Status], and if another node responds in place of n, as
// it may if an external cluster advertises addresses that mean something else on this host.
func (c *Cluster) State(ctx context.Context, n *Node, withHash bool) (State, error) {
	if c.admin == nil {
		return State{}, ErrUnsupported
	}
	st, err := c.admin.Status(ctx, n.Addr, withHash)
	if err != nil {
		return State{}, err
	}
	isOtherCluster := c.id != 0 && st.GetClusterId() != c.id
	if st.GetNodeId() != n.ID || isOtherCluster {
		return State{}, fmt.Errorf("its address %s leads to node %d of cluster %016x",
			n.Addr, st.GetNodeId(), st.GetClusterId())
	}
	return State{Applied: st.GetAppliedIndex(), Hash: st.GetStateHash()}, nil
}
