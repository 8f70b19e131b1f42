package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/dial"
	"raftlab/kv/internal/replica"
	"raftlab/kv/setting"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport"
)

// clusterService serves raftlab.cluster.v1.Cluster.
type clusterService struct {
	clusterv1.UnimplementedClusterServer

	n          *Node
	errors     errorTranslator
	leaderWait time.Duration // how long a change waits for a leader that it can be forwarded to
}

// Init implements Cluster. It returns when the cluster's first entry is durable and a new
// cluster has a leader, so that the next call finds one.
func (s *clusterService) Init(ctx context.Context, _ *clusterv1.InitRequest) (*clusterv1.InitResponse, error) {
	ctx, cancel := answerInTime(ctx)
	defer cancel()
	var id uint64
	created, err := false, error(nil)
	if s.n.clusterID() == 0 && s.n.cfg.Join != "" {
		err = fmt.Errorf("%w: a node with the setting join makes a cluster with the others: see raftkv cluster status",
			replica.ErrRejected)
	} else {
		id, created, err = s.n.makeCluster(ctx, s.n.self)
	}
	if err == nil {
		err = s.awaitCluster(ctx, created)
	}
	return &clusterv1.InitResponse{ClusterId: id, NodeId: s.n.ID(), Created: created}, s.errors.toStatus(changing(err))
}

// makeCluster makes a cluster of this node and others, unless it is in a cluster.
func (n *Node) makeCluster(ctx context.Context, members ...*kvv1.Member) (id uint64, created bool, err error) {
	n.joining <- struct{}{}
	defer func() { <-n.joining }()
	if id = n.clusterID(); id != 0 {
		return id, false, nil
	}
	return n.replica.Init(ctx, members...)
}

// awaitCluster waits until the store has the first entry, which is then durable. It also
// waits for the leader of a new cluster.
func (s *clusterService) awaitCluster(ctx context.Context, created bool) error {
	poll := time.NewTicker(time.Millisecond)
	defer poll.Stop()
	for s.n.store.State().Index == 0 || created && s.n.replica.Leader() == 0 {
		select {
		case <-poll.C:
		case <-ctx.Done():
			return ctx.Err()
		case <-s.n.replica.Done():
			return replica.ErrUnknownOutcome
		}
	}
	return nil
}

// Describe implements Cluster.
func (s *clusterService) Describe(context.Context, *clusterv1.DescribeRequest) (*clusterv1.DescribeResponse, error) {
	return &clusterv1.DescribeResponse{
		Node: s.n.self, ClusterId: s.n.clusterID(), Join: s.n.cfg.initialMembers(), Protocol: transport.ProtocolVersion,
		MaxRequestSize: uint64(s.n.cfg.MaxRequestSize),
	}, nil
}

// lead runs a change of the cluster if the request is valid and this node is the leader. Other nodes forward the
// request. change fills in resp. Errors are gRPC statuses.
func (s *clusterService) lead(
	ctx context.Context, method string, req, resp proto.Message, invalid error, change func(context.Context) error,
) error {
	ctx, cancel := answerInTime(ctx)
	defer cancel()
	local := func() error {
		if s.n.replica.Leader() != s.n.ID() {
			return replica.ErrNotLeader
		}
		return change(ctx)
	}
	err := cmp.Or(invalid, s.errors.checkCluster(ctx), ctx.Err())
	if err == nil {
		err = local()
	}
	if s.n.forwarder.takesOver(ctx, err) && s.mayForward(method, req) {
		r := forwarded{method: method, req: req, resp: resp, local: local, changesLeader: true}
		err = s.n.forwarder.toLeader(ctx, r, s.leaderWait)
	}
	return s.errors.toStatus(err)
}

// mayForward reports whether the leader would accept a change from this node. The leader sees this node's
// certificate, not the client's. If it took a node's word for an administrator, each node would be one.
func (s *clusterService) mayForward(method string, req proto.Message) bool {
	return s.n.certificate == nil || permitted(s.n.certificate.Identity(), method, req)
}

// AddLearner implements Cluster.
func (s *clusterService) AddLearner(
	ctx context.Context, req *clusterv1.AddLearnerRequest,
) (*clusterv1.AddLearnerResponse, error) {
	invalid := checkNodeID("id", req.GetId())
	if err := setting.ValidateAddress("address", req.GetAddress(), 0); err != nil && invalid == nil {
		invalid = invalidf("%v", err)
	}
	resp := &clusterv1.AddLearnerResponse{}
	add := func(ctx context.Context) (err error) {
		resp.Membership, err = s.addLearner(ctx, req)
		return err
	}
	return resp, s.lead(ctx, clusterv1.Cluster_AddLearner_FullMethodName, req, resp, invalid, add)
}

func (s *clusterService) addLearner(ctx context.Context, req *clusterv1.AddLearnerRequest) (*kvv1.Membership, error) {
	membership := s.n.replica.Membership()
	if slices.Contains(membership.GetRemovedIds(), req.GetId()) {
		return nil, fmt.Errorf("%w: node %d was removed: an id is not used twice, add it again under a new id",
			replica.ErrRejected, req.GetId())
	}
	there, err := askNode(ctx, s.n, req.GetId(), req.GetAddress(), clusterv1.ClusterClient.Describe,
		&clusterv1.DescribeRequest{})
	if err != nil {
		known := membership.Member(req.GetId())
		switch {
		case known == nil:
			return nil, fmt.Errorf("%w: the node at %s does not answer: %s", replica.ErrRejected, req.GetAddress(),
				dial.DescribeError(err))
		case known.GetAddress() != req.GetAddress():
			return nil, fmt.Errorf("%w: node %d is a member at %s, not %s, which does not answer: %s",
				replica.ErrRejected, req.GetId(), known.GetAddress(), req.GetAddress(), dial.DescribeError(err))
		}
		return membership, nil // the member is down, but already has this address
	}
	another := transport.CheckProtocolVersion(req.GetId(), there.GetProtocol())
	switch {
	case another != nil:
		return nil, fmt.Errorf("%w: %s", replica.ErrRejected, status.Convert(another).Message())
	case there.GetNode().GetId() != req.GetId():
		return nil, fmt.Errorf("%w: the node at %s is node %d, not %d", replica.ErrRejected, req.GetAddress(),
			there.GetNode().GetId(), req.GetId())
	case there.GetClusterId() != 0 && there.GetClusterId() != membership.GetClusterId():
		return nil, fmt.Errorf("%w: node %d belongs to another cluster (%x, not %x)",
			replica.ErrRejected, req.GetId(), there.GetClusterId(), membership.GetClusterId())
	}
	added := withHostName(there.GetNode(), req.GetAddress())
	if s.n.cfg.Join != "" {
		if err := s.n.removeReplacedMember(ctx, membership, added); err != nil {
			return nil, err
		}
	}
	return s.n.replica.ChangeMembership(ctx, replica.AddLearner(added))
}

// askNode calls a method of a node at its client address.
func askNode[Request, Response any](ctx context.Context, n *Node, id uint64, address string,
	method func(clusterv1.ClusterClient, context.Context, *Request, ...grpc.CallOption) (*Response, error), r *Request,
) (*Response, error) {
	conn, err := dial.To(address, n.dialOptions(id)...)
	if err != nil {
		return nil, err
	}
	defer conn.Close() //nolint:errcheck // closing a connection that has done its work
	return method(clusterv1.NewClusterClient(conn), ctx, r)
}

// dialOptions are for connections to the client port of another node; 0 is any node.
func (n *Node) dialOptions(id uint64) []grpc.DialOption {
	return []grpc.DialOption{n.certificate.DialOption(id), grpc.WithContextDialer(n.dialClientPort)}
}

// dialClientPort opens a connection to a client port. Machines behind a router often can't reach their own public
// address, so a node reaches itself where it listens.
func (n *Node) dialClientPort(ctx context.Context, address string) (net.Conn, error) {
	if bound, tcp := n.clientListener.Addr().(*net.TCPAddr); tcp && address == n.Addr() {
		address = bound.String()
	} else if n.dial != nil {
		return n.dial(ctx, address)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// ChangeMembership implements Cluster.
func (s *clusterService) ChangeMembership(
	ctx context.Context, req *clusterv1.ChangeMembershipRequest,
) (*clusterv1.ChangeMembershipResponse, error) {
	resp := &clusterv1.ChangeMembershipResponse{}
	change := func(ctx context.Context) (err error) {
		resp.Membership, err = s.n.replica.ChangeMembership(ctx, replica.SetVoters(req.GetVoters(), req.GetRetain()))
		return err
	}
	invalid := checkVoters(req.GetVoters())
	return resp, s.lead(ctx, clusterv1.Cluster_ChangeMembership_FullMethodName, req, resp, invalid, change)
}

// RemoveNode implements Cluster.
func (s *clusterService) RemoveNode(
	ctx context.Context, req *clusterv1.RemoveNodeRequest,
) (*clusterv1.RemoveNodeResponse, error) {
	resp := &clusterv1.RemoveNodeResponse{}
	remove := func(ctx context.Context) (err error) {
		resp.Membership, err = s.n.replica.ChangeMembership(ctx, replica.RemoveNode(req.GetId()))
		return err
	}
	invalid := checkNodeID("id", req.GetId())
	return resp, s.lead(ctx, clusterv1.Cluster_RemoveNode_FullMethodName, req, resp, invalid, remove)
}

// TransferLeadership implements Cluster.
func (s *clusterService) TransferLeadership(
	ctx context.Context, req *clusterv1.TransferLeadershipRequest,
) (*clusterv1.TransferLeadershipResponse, error) {
	resp := &clusterv1.TransferLeadershipResponse{}
	transfer := func(ctx context.Context) (err error) {
		resp.LeaderId = req.GetTo()
		resp.Term, err = s.n.replica.TransferLeadership(ctx, req.GetTo())
		return changing(err)
	}
	invalid := checkNodeID("to", req.GetTo())
	return resp, s.lead(ctx, clusterv1.Cluster_TransferLeadership_FullMethodName, req, resp, invalid, transfer)
}

// changing adds that the change may still complete, for a caller that gave up.
// ErrUnknownOutcome, as returned by ChangeVoters, already says so.
func changing(err error) error {
	if contextCode(err) != codes.OK && !errors.Is(err, replica.ErrUnknownOutcome) {
		return interruptedError(err, noteChange)
	}
	return err
}

// answerInTime returns a context that ends shortly before the caller's, so that the caller
// receives the reason for a timeout.
func answerInTime(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	margin := min(time.Until(deadline)/10, 200*time.Millisecond)
	return context.WithDeadline(ctx, deadline.Add(-max(margin, 0)))
}
