package client

import (
	"cmp"
	"context"
	"errors"
	"math"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/dial"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

var (
	methodInit             = method{path: clusterv1.Cluster_Init_FullMethodName, kind: write, anywhere: true}
	methodDescribe         = method{path: clusterv1.Cluster_Describe_FullMethodName, kind: read, anywhere: true}
	methodAddLearner       = method{path: clusterv1.Cluster_AddLearner_FullMethodName, kind: declarative, admin: true}
	methodChangeMembership = method{path: clusterv1.Cluster_ChangeMembership_FullMethodName, kind: declarative, admin: true}
	methodRemoveNode       = method{path: clusterv1.Cluster_RemoveNode_FullMethodName, kind: declarative, admin: true}
	methodTransfer         = method{path: clusterv1.Cluster_TransferLeadership_FullMethodName, kind: write, admin: true}
	methodStatus           = method{path: clusterv1.Cluster_Status_FullMethodName, kind: read, anywhere: true}
)

// Init makes a node a cluster of one: of the endpoints' nodes that with the lowest id, so that
// simultaneous calls make one cluster. If the first endpoint is a member of a cluster, Init changes
// nothing. Clients must not find two clusters, so Init first asks all endpoints, again until ctx
// ends. It refuses if another belongs to a cluster or doesn't answer. With force it asks nobody, and
// makes the first endpoint a cluster.
func (c *Client) Init(ctx context.Context, force bool) (*clusterv1.InitResponse, error) {
	address := ""
	if !force {
		var e *Error
		if address, e = c.chooseFirst(ctx); e != nil {
			return nil, e
		}
	}
	return call[clusterv1.InitResponse](ctx, c, methodInit, c.at(address), &clusterv1.InitRequest{})
}

// chooseFirst returns the address for Init, or an error if that could make a second cluster.
func (c *Client) chooseFirst(ctx context.Context) (address string, e *Error) {
	p := patience{reached: true} // UnreachableTimeout does not apply
	var why string
	for {
		lowest, alone, silent := uint64(math.MaxUint64), false, ""
		for i, endpoint := range c.cfg.Endpoints {
			there, problem := c.describe(ctx, endpoint)
			switch id := there.GetClusterId(); {
			case i == 0 && id != 0:
				return endpoint, nil
			case i == 0:
				alone = problem == ""
			case problem != "":
				problem += "; it may belong to a cluster: start it, or use --force"
			case alone && id != 0:
				return "", methodInit.notSent(codes.FailedPrecondition,
					"%s belongs to cluster %016x: add this node to it with raftkv cluster add-learner, "+
						"or make a second one with --force", endpoint, id)
			}
			if id := there.GetNode().GetId(); problem == "" && id < lowest {
				lowest, address = id, endpoint
			}
			silent = cmp.Or(silent, problem)
		}
		if silent == "" {
			return address, nil
		}
		if why == "" || ctx.Err() == nil {
			why = silent
		}
		if !p.wait(ctx, c, false) {
			return "", methodInit.notSent(codes.Unavailable, "%s", why)
		}
	}
}

// describe asks the node at an address for its identity. If it doesn't answer, problem says why.
func (c *Client) describe(ctx context.Context, address string) (resp *clusterv1.DescribeResponse, problem string) {
	n, err := c.router.at(address)
	if err != nil {
		return nil, err.Error()
	}
	resp = &clusterv1.DescribeResponse{}
	if e := c.try(ctx, methodDescribe, n, time.Second, &clusterv1.DescribeRequest{}, resp); e != nil {
		return nil, e.unconnectedTo(address)
	}
	return resp, ""
}

// unconnectedTo returns an address and its connection error.
func (e *Error) unconnectedTo(address string) string {
	why := strings.TrimPrefix(dial.DescribeError(e.status.Err()), "dial tcp "+address+": ")
	return address + ": " + strings.TrimPrefix(why, "connect: ")
}

// AddLearner adds a node without a vote, at its client address. Like ChangeMembership and
// RemoveNode, it is retried even if the outcome is unknown, because a change that is
// already done succeeds.
func (c *Client) AddLearner(ctx context.Context, id uint64, address string) (*kvv1.Membership, error) {
	return change[clusterv1.AddLearnerResponse](ctx, c, methodAddLearner,
		&clusterv1.AddLearnerRequest{Id: id, Address: address})
}

// ChangeMembership sets the voters. With retain, removed voters remain as learners. The
// call waits until learners have caught up. If ctx ends first, the change may still
// complete.
func (c *Client) ChangeMembership(ctx context.Context, voters []uint64, retain bool) (*kvv1.Membership, error) {
	req := &clusterv1.ChangeMembershipRequest{Voters: voters, Retain: retain}
	return change[clusterv1.ChangeMembershipResponse](ctx, c, methodChangeMembership, req)
}

// RemoveNode permanently removes a node.
func (c *Client) RemoveNode(ctx context.Context, id uint64) (*kvv1.Membership, error) {
	return change[clusterv1.RemoveNodeResponse](ctx, c, methodRemoveNode, &clusterv1.RemoveNodeRequest{Id: id})
}

// change makes a call that returns the membership, and updates the client's members.
func change[R any, P interface {
	messageOf[R]
	GetMembership() *kvv1.Membership
}](ctx context.Context, c *Client, m method, req proto.Message) (*kvv1.Membership, error) {
	resp, err := call[R, P](ctx, c, m, destination{}, req)
	if err != nil {
		return nil, err
	}
	c.router.updateMembers(resp.GetMembership())
	return resp.GetMembership(), nil
}

// TransferLeadership transfers leadership to a voter and returns when it leads.
func (c *Client) TransferLeadership(ctx context.Context, to uint64) (*clusterv1.TransferLeadershipResponse, error) {
	req := &clusterv1.TransferLeadershipRequest{To: to}
	return call[clusterv1.TransferLeadershipResponse](ctx, c, methodTransfer, destination{}, req)
}

// Status returns the status of the node at an address, by default the first endpoint. With
// withHash it includes a hash of the node's state, which takes a read of all keys. Status
// makes one attempt.
func (c *Client) Status(ctx context.Context, address string, withHash bool) (*clusterv1.StatusResponse, error) {
	to := c.at(address)
	if to.err != nil {
		return nil, methodStatus.notSent(codes.InvalidArgument, "%v", to.err)
	}
	resp := &clusterv1.StatusResponse{}
	if e := c.try(ctx, methodStatus, to.pinned, 0, &clusterv1.StatusRequest{WithStateHash: withHash}, resp); e != nil {
		return nil, e
	}
	return resp, nil
}

// FirstStatus returns the status of the first address that knows a leader, or else of the first that
// answers; by default, the addresses are the endpoints. It gives each Config.AttemptTimeout. If none
// answers, the error lists the reason for each.
func (c *Client) FirstStatus(ctx context.Context, addresses ...string) (*clusterv1.StatusResponse, error) {
	failed, why, patience := &Error{}, []string(nil), c.cfg.AttemptTimeout
	var leaderless *clusterv1.StatusResponse
	if len(addresses) == 0 {
		addresses = c.cfg.Endpoints
	}
	for _, endpoint := range addresses {
		attempt, cancel := within(ctx, patience)
		st, err := c.Status(attempt, endpoint, false)
		cancel()
		switch {
		case errors.As(err, &failed):
			why = append(why, failed.unconnectedTo(endpoint))
		case st.GetLeaderId() != 0:
			return st, nil
		case leaderless == nil:
			leaderless, patience = st, time.Second // for each that may know more
		}
	}
	if leaderless != nil {
		return leaderless, nil
	}
	failed.status = status.Newf(failed.Code, "no node answers: %s", strings.Join(why, ", "))
	return nil, failed
}
