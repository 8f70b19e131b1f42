package node

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"strconv"
	"sync"

	"google.golang.org/grpc"

	"raftlab/internal/dial"
	"raftlab/internal/host"
	"raftlab/internal/rawconn"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	"raftlab/transport/auth"
)

// nodeDialer connects to the client ports of nodes. Every such connection must use it, so that it
// crosses the emulated link. It is safe for concurrent use.
type nodeDialer struct {
	certificate *auth.Certificate // nil without TLS
	log         *slog.Logger
	member      *localMember
	links       *host.Links // nil without emulation
	// advertised and bound are the addresses of this node's own client port.
	advertised string
	bound      net.Addr
	customDial func(ctx context.Context, addr string) (net.Conn, error) // replaces TCP unless it is nil
}

// describe calls Describe on the node at a client address; see nodeDialer.options for id.
func (d *nodeDialer) describe(ctx context.Context, id uint64, address string) (*clusterv1.DescribeResponse, error) {
	conn, err := dial.To(address, d.options(id)...)
	if err != nil {
		return nil, err
	}
	defer conn.Close() //nolint:errcheck // fails only if it is already closed
	return clusterv1.NewClusterClient(conn).Describe(ctx, &clusterv1.DescribeRequest{})
}

// status calls Status on the node at a client address; see nodeDialer.options for id.
func (d *nodeDialer) status(
	ctx context.Context, id uint64, address string, req *clusterv1.StatusRequest,
) (*clusterv1.StatusResponse, error) {
	conn, err := dial.To(address, d.options(id)...)
	if err != nil {
		return nil, err
	}
	defer conn.Close() //nolint:errcheck // fails only if it is already closed
	return clusterv1.NewClusterClient(conn).Status(ctx, req)
}

// options returns the options for connecting to the client port of another node. With TLS, that
// node must present a certificate for id, or for any node if id is 0.
func (d *nodeDialer) options(id uint64) []grpc.DialOption {
	liveness := &dial.Liveness{MinTimeout: dial.DeadConnTimeout, Log: d.log.With("peer", id, "port", "client")}
	overLink := func(ctx context.Context, address string) (net.Conn, error) {
		peer := cmp.Or(id, d.nodeAt(address))
		if peer == d.member.id() {
			return d.dialClientPort(ctx, address)
		}
		return d.links.DialClientPort(ctx, peer, d.dialClientPort, address)
	}
	return []grpc.DialOption{
		grpc.WithUserAgent(nodeUserAgent + strconv.FormatUint(d.member.id(), 10)),
		grpc.WithContextDialer(liveness.Dialer(overLink)),
		d.certificate.DialOption(id),
	}
}

// nodeAt returns the ID of the node with a client address, or 0 if it is unknown.
func (d *nodeDialer) nodeAt(address string) uint64 {
	if address == d.advertised {
		return d.member.id()
	}
	for _, member := range d.member.Membership().GetNodes() {
		if member.GetAddress() == address {
			return member.GetId()
		}
	}
	return 0
}

// dialClientPort opens a connection to a node's client port. A node connects to itself at its
// listen address, because a machine behind NAT often can't reach its own public address.
func (d *nodeDialer) dialClientPort(ctx context.Context, address string) (net.Conn, error) {
	if bound, isTCP := d.bound.(*net.TCPAddr); isTCP && address == d.advertised {
		return socketDialer(nil)(ctx, bound.String())
	}
	return socketDialer(d.customDial)(ctx, address)
}

// socketDialer returns the dialer behind all connections of a node, which uses TCP unless custom replaces it. gRPC
// cannot set TCP_USER_TIMEOUT on them, so [dial.Liveness] must watch them.
func socketDialer(custom dial.Func) dial.Func {
	connect := dial.OrTCP(custom)
	return func(ctx context.Context, address string) (net.Conn, error) {
		return rawconn.Wrap(connect(ctx, address))
	}
}

// describeAll calls Describe on the nodes at all addresses, and returns a response or an error for
// each. The calls run concurrently, so that an unreachable machine doesn't delay the others. The
// remaining calls are canceled after a response for which isEnough, unless it is nil, returns true.
func (d *nodeDialer) describeAll(
	ctx context.Context, addresses []string, isEnough func(*clusterv1.DescribeResponse) bool,
) ([]*clusterv1.DescribeResponse, []error) {
	ctx, cancel := context.WithTimeout(ctx, memberRPCTimeout)
	defer cancel()
	responses := make([]*clusterv1.DescribeResponse, len(addresses))
	errs := make([]error, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() {
			responses[i], errs[i] = d.describe(ctx, 0, address)
			if isEnough != nil && isEnough(responses[i]) {
				cancel()
			}
		})
	}
	wg.Wait()
	return responses, errs
}
