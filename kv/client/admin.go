package client

import (
	"context"
	"errors"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// AddLearner adds the node with the given ID and client address to the cluster as a learner, which
// receives the log but does not vote. It returns the new membership.
//
// Membership changes are idempotent: requesting one that has already happened succeeds. The client
// therefore retries them even if the outcome of an attempt is unknown. If ctx expires first, the
// change may still take effect.
func (c *Client) AddLearner(ctx context.Context, id uint64, address string) (*kvv1.Membership, error) {
	req := &clusterv1.AddLearnerRequest{Id: id, Address: address}
	return invokeMembershipChange[clusterv1.AddLearnerResponse](ctx, c, methodAddLearner, req)
}

// ChangeMembership replaces the set of voters and returns the new membership. If retain is true,
// former voters stay in the cluster as learners. The call blocks until the learners that it
// promotes have caught up.
//
// It is retried like [Client.AddLearner]. If ctx expires first, the change may still take effect.
func (c *Client) ChangeMembership(ctx context.Context, voters []uint64, retain bool) (*kvv1.Membership, error) {
	req := &clusterv1.ChangeMembershipRequest{Voters: voters, Retain: retain}
	return invokeMembershipChange[clusterv1.ChangeMembershipResponse](ctx, c, methodChangeMembership, req)
}

// RemoveNode permanently removes a node from the cluster and returns the new membership. The node's
// ID can never be used again.
//
// It is retried like [Client.AddLearner]. If ctx expires first, the change may still take effect.
func (c *Client) RemoveNode(ctx context.Context, id uint64) (*kvv1.Membership, error) {
	req := &clusterv1.RemoveNodeRequest{Id: id}
	return invokeMembershipChange[clusterv1.RemoveNodeResponse](ctx, c, methodRemoveNode, req)
}

// A membershipResponse is a pointer to a response of type R that contains the new membership.
type membershipResponse[R any] interface {
	messagePointer[R]
	GetMembership() *kvv1.Membership
}

// invokeMembershipChange calls a method that changes the membership, and tells the router about the
// new members.
func invokeMembershipChange[R any, P membershipResponse[R]](
	ctx context.Context, c *Client, m method, req proto.Message,
) (*kvv1.Membership, error) {
	resp, err := invoke[R, P](ctx, c, m, destination{}, req)
	if err != nil {
		return nil, err
	}
	c.router.updateMembers(resp.GetMembership())
	return resp.GetMembership(), nil
}

// TransferLeadership transfers leadership to the voter with the given ID and returns once that node
// is the leader. After an error, [Applied] tells whether the transfer may still have happened.
//
// Writes wait while the voter catches up, for at most five election timeouts (5s by default).
func (c *Client) TransferLeadership(ctx context.Context, to uint64) (*clusterv1.TransferLeadershipResponse, error) {
	req := &clusterv1.TransferLeadershipRequest{To: to}
	return invoke[clusterv1.TransferLeadershipResponse](ctx, c, methodTransferLeadership, destination{}, req)
}

// Status returns the status of the node at address, or of the first endpoint if address is empty.
// If withHash is true, the response includes a hash of the node's state, for which the node has to
// read every key.
//
// Status makes a single attempt, which only ctx limits.
func (c *Client) Status(ctx context.Context, address string, withHash bool) (*clusterv1.StatusResponse, error) {
	return c.status(ctx, address, &clusterv1.StatusRequest{WithStateHash: withHash})
}

// StatusWithActivity is like [Client.Status], but includes the node's fsyncs, garbage collections and
// snapshots since a time on the node's clock, which must be after the Unix epoch.
func (c *Client) StatusWithActivity(
	ctx context.Context, address string, since time.Time,
) (*clusterv1.StatusResponse, error) {
	return c.status(ctx, address, &clusterv1.StatusRequest{ActivitySinceUnixNanos: since.UnixNano()})
}

func (c *Client) status(
	ctx context.Context, address string, req *clusterv1.StatusRequest,
) (*clusterv1.StatusResponse, error) {
	dest := c.pinnedTo(address)
	if dest.err != nil {
		return nil, notSentError(methodStatus, codes.InvalidArgument, "%v", dest.err)
	}
	resp := &clusterv1.StatusResponse{}
	if e := c.attempt(ctx, methodStatus, dest.pinned, 0, req, resp); e != nil {
		return nil, e
	}
	return resp, nil
}

// FirstStatus queries the given addresses in order, or the endpoints if there are none, and returns
// the status of the first node that knows a leader. If no node does, it returns the status of the
// first one that responded. If none responds, the error lists the cause for each address.
//
// Each address gets one attempt, limited by [Config.AttemptTimeout]. Once a node has responded
// without a leader, the limit for each remaining address is one second.
func (c *Client) FirstStatus(ctx context.Context, addresses ...string) (*clusterv1.StatusResponse, error) {
	if len(addresses) == 0 {
		addresses = c.cfg.Endpoints
	}

	timeout := c.cfg.AttemptTimeout
	var leaderless *clusterv1.StatusResponse
	var lastErr *Error
	var causes []string
	for _, address := range addresses {
		attemptCtx, cancel := withOptionalTimeout(ctx, timeout)
		resp, err := c.Status(attemptCtx, address, false)
		cancel()
		switch {
		case errors.As(err, &lastErr):
			causes = append(causes, lastErr.causeAt(address))
		case resp.GetLeaderId() != 0:
			return resp, nil
		case leaderless == nil:
			leaderless = resp
			timeout = time.Second
		}
	}

	if leaderless != nil {
		return leaderless, nil
	}
	lastErr.status = status.Newf(lastErr.Code, "no node responded: %s", strings.Join(causes, ", "))
	return nil, lastErr
}
