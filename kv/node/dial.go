package node

import (
	"context"
	"net"

	"google.golang.org/grpc"

	"raftlab/internal/dial"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
)

// describeNode calls Describe on the node at a client address; see dialOptions for id.
func (n *Node) describeNode(ctx context.Context, id uint64, address string) (*clusterv1.DescribeResponse, error) {
	conn, err := dial.To(address, n.dialOptions(id)...)
	if err != nil {
		return nil, err
	}
	defer conn.Close() //nolint:errcheck // fails only if it is already closed
	return clusterv1.NewClusterClient(conn).Describe(ctx, &clusterv1.DescribeRequest{})
}

// fetchNodeStatus calls Status on the node at a client address; see dialOptions for id.
func (n *Node) fetchNodeStatus(ctx context.Context, id uint64, address string) (*clusterv1.StatusResponse, error) {
	conn, err := dial.To(address, n.dialOptions(id)...)
	if err != nil {
		return nil, err
	}
	defer conn.Close() //nolint:errcheck // fails only if it is already closed
	return clusterv1.NewClusterClient(conn).Status(ctx, &clusterv1.StatusRequest{})
}

// dialOptions returns the options for connecting to the client port of another node. With TLS, that
// node must present a certificate for id, or for any node if id is 0.
func (n *Node) dialOptions(id uint64) []grpc.DialOption {
	liveness := &dial.Liveness{MinTimeout: dial.DeadConnTimeout, Log: n.log.With("peer", id, "port", "client")}
	return []grpc.DialOption{n.certificate.DialOption(id), grpc.WithContextDialer(liveness.Dialer(n.dialClientPort))}
}

// dialClientPort opens a connection to a node's client port. A node connects to itself at its
// listen address, because a machine behind NAT often can't reach its own public address.
func (n *Node) dialClientPort(ctx context.Context, address string) (net.Conn, error) {
	if bound, isTCP := n.clientListener.Addr().(*net.TCPAddr); isTCP && address == n.Addr() {
		address = bound.String()
	} else if n.clientDial != nil {
		return n.clientDial(ctx, address)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}
