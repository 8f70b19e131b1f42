package client

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc"

	"raftlab/internal/dial"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
)

// A description is what was found at one address of an endpoint.
type description struct {
	address string
	label   string                      // names the address and its endpoint in errors
	resp    *clusterv1.DescribeResponse // nil if no node responded
	problem string                      // why no node responded
}

// describeAddresses asks each address of an endpoint for its identity, in parallel. A connection to
// the endpoint reaches only one of them, and the next connection may reach another. It returns nil
// if the endpoint has only one address, or if its name can't be resolved.
func (c *Client) describeAddresses(ctx context.Context, endpoint string) []description {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	addresses := dial.Addresses(ctx, endpoint)
	if len(addresses) == 1 {
		return nil
	}
	all := make([]description, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() {
			d := description{address: address, label: fmt.Sprintf("%s (an address of %s)", address, endpoint)}
			var err error
			if d.resp, err = c.describeOnce(ctx, address, endpoint); err != nil {
				d.problem = d.label + strings.TrimPrefix(newError(methodDescribe, err, false).causeAt(address), address)
			}
			all[i] = d
		})
	}
	wg.Wait()

	// A name such as localhost has an IPv4 and an IPv6 address, of which a node often serves only one.
	isIPv4 := func(d description) bool { return netip.MustParseAddrPort(d.address).Addr().Is4() }
	familyResponds := map[bool]bool{}
	for _, d := range all {
		familyResponds[isIPv4(d)] = familyResponds[isIPv4(d)] || d.resp != nil
	}
	return slices.DeleteFunc(all, func(d description) bool {
		return !familyResponds[isIPv4(d)] && familyResponds[!isIPv4(d)]
	})
}

// describeOnce calls Describe at one address of an endpoint, on a connection of its own.
func (c *Client) describeOnce(ctx context.Context, address, endpoint string) (*clusterv1.DescribeResponse, error) {
	// A certificate or a proxy may depend on the name.
	options := append([]grpc.DialOption{grpc.WithAuthority(endpoint)}, c.cfg.dialOptions()...)
	conn, err := dial.To(address, options...)
	if err != nil {
		return nil, err
	}
	defer conn.Close() //nolint:errcheck // fails only if it is already closed
	return clusterv1.NewClusterClient(conn).Describe(ctx, &clusterv1.DescribeRequest{})
}

// describeEndpoint asks an endpoint for its identity at each of its addresses. If they all lead to
// the same node or to none, the result is a single description of the endpoint as a whole.
func (c *Client) describeEndpoint(ctx context.Context, endpoint string) []description {
	all := c.describeAddresses(ctx, endpoint)
	leadsElsewhere := func(d description) bool {
		return d.resp.GetClusterId() != all[0].resp.GetClusterId() ||
			d.resp.GetNode().GetId() != all[0].resp.GetNode().GetId()
	}
	anyResponds := slices.ContainsFunc(all, func(d description) bool { return d.resp != nil })
	if anyResponds && slices.ContainsFunc(all, leadsElsewhere) {
		// The order of a name's addresses means nothing, so a cluster at any of them comes first.
		if i := slices.IndexFunc(all, func(d description) bool { return d.resp.GetClusterId() != 0 }); i > 0 {
			all[0], all[i] = all[i], all[0]
		}
		return all
	}
	resp, problem := c.describe(ctx, endpoint)
	return []description{{address: endpoint, label: endpoint, resp: resp, problem: problem}}
}
