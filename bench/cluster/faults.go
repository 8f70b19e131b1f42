package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"raftlab/internal/dial"
	"raftlab/internal/timer"
	"raftlab/kv/node"
	labv1 "raftlab/proto/raftlab/lab/v1"
	"raftlab/transport"
)

// SetFaults replaces the faults on the links from node n to the given peers. Without peers it
// applies to all, including nodes that join later. Zero faults heal the links. It returns
// ErrUnsupported unless the node runs in this process or has a debug port.
func (c *Cluster) SetFaults(ctx context.Context, n *Node, peers []uint64, f transport.Faults) error {
	var err error
	switch {
	case n.local != nil:
		err = n.local.SetFaults(peers, f)
	case n.DebugAddr == "":
		err = ErrUnsupported
	default:
		var conn *grpc.ClientConn
		if conn, err = dial.To(n.DebugAddr, c.cfg.Certificate.DialOption(0)); err == nil {
			_, err = labv1.NewLabClient(conn).SetFaults(ctx, &labv1.SetFaultsRequest{PeerIds: peers, Faults: node.FaultsToProto(f)})
			err = errors.Join(err, conn.Close())
		}
	}
	if err != nil {
		return fmt.Errorf("faults of node %d: %w", n.ID, err)
	}
	return nil
}

// SetFaultsAround sets the faults of all links from and to a node. It skips stopped nodes.
func (c *Cluster) SetFaultsAround(ctx context.Context, n *Node, f transport.Faults) error {
	var errs []error
	for _, other := range c.Nodes() {
		var peers []uint64
		if other.ID != n.ID {
			peers = []uint64{n.ID}
		}
		err := c.SetFaults(ctx, other, peers, f)
		// A node that was just restarted has yet to learn its peers from its log.
		for tries := 0; err != nil && !errors.Is(err, ErrUnsupported) && tries < 500; tries++ {
			if timer.Sleep(ctx, 10*time.Millisecond) != nil {
				break
			}
			err = c.SetFaults(ctx, other, peers, f)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
