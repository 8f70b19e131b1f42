package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/dial"
	"raftlab/kv/internal/forward"
	"raftlab/kv/internal/replica"
	"raftlab/kv/internal/rpcerror"
	"raftlab/kv/setting"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport"
)

// clusterService implements raftlab.cluster.v1.Cluster.
type clusterService struct {
	clusterv1.UnimplementedClusterServer
	*Node

	errors     rpcerror.Translator
	leaderWait time.Duration // how long a change waits for a leader that it can be forwarded to
}

// Init implements clusterv1.ClusterServer. It returns once the cluster's first entry is durable
// and, for a new cluster, once there is a leader, so that the client's next call finds one.
func (s *clusterService) Init(ctx context.Context, req *clusterv1.InitRequest) (*clusterv1.InitResponse, error) {
	ctx, cancel := withEarlierDeadline(ctx)
	defer cancel()

	resp := &clusterv1.InitResponse{NodeId: s.member.id()}
	if s.member.ClusterID() == 0 && s.cfg.Join != "" {
		return resp, s.errors.Status(rejectedf(
			"a node with join set bootstraps a cluster with the other initial members: see raftkv cluster status"))
	}
	err := ctx.Err()
	if err == nil && s.member.ClusterID() == 0 && !req.GetForce() {
		err = s.checkNotCalled(ctx)
	}
	if err != nil {
		return resp, s.errors.Status(err)
	}
	resp.ClusterId, resp.Created, err = s.member.createCluster(ctx, s.member.self)
	if err == nil {
		err = s.waitUntilInitialized(ctx, resp.GetCreated())
	}
	return resp, s.errors.Status(markChangeInterrupted(err))
}

// checkNotCalled waits until the node has listened long enough, and fails if a cluster is calling it.
func (s *clusterService) checkNotCalled(ctx context.Context) error {
	if left := s.guard.listeningTimeLeft(); left > 0 {
		select {
		case <-time.After(left):
		case <-ctx.Done():
			return fmt.Errorf("a node listens for the members of an existing cluster during its first %v: %w",
				listeningTime, ctx.Err())
		case <-s.replica.Done():
			return replica.ErrStopped
		}
	}
	if reason := s.guard.whyNotAlone(); reason != "" {
		return rejectedf("%s", reason)
	}
	return nil
}

// waitUntilInitialized waits until the store has applied the first entry, which implies that the
// entry is durable. If needLeader is set, it also waits for a leader.
func (s *clusterService) waitUntilInitialized(ctx context.Context, needLeader bool) error {
	poll := time.NewTicker(time.Millisecond)
	defer poll.Stop()
	for s.store.State().Index == 0 || (needLeader && s.replica.Leader() == 0) {
		select {
		case <-poll.C:
		case <-ctx.Done():
			return ctx.Err()
		case <-s.replica.Done():
			return replica.ErrUnknownOutcome
		}
	}
	return nil
}

// Describe implements clusterv1.ClusterServer.
func (s *clusterService) Describe(
	ctx context.Context, _ *clusterv1.DescribeRequest,
) (*clusterv1.DescribeResponse, error) {
	clusterID, err := s.durableClusterID(ctx)
	if err != nil {
		return nil, err
	}
	resp := &clusterv1.DescribeResponse{
		Node:           s.member.self,
		ClusterId:      clusterID,
		Join:           s.cfg.initialMembers(),
		Protocol:       transport.ProtocolVersion,
		MaxRequestSize: uint64(s.cfg.MaxRequestSize),
	}
	if clusterID == 0 {
		resp.ListeningNanos = uint64(s.guard.listeningTimeLeft()) // first, so that no call is missed
	}
	resp.StrayReason = s.guard.whyStray()
	return resp, nil
}

// durableClusterID returns the ID of this node's cluster, or 0 if it is in none. During a bootstrap it
// waits until the first entry is durable. A node that crashes before then bootstraps again with another
// ID, and would forever reject the clients that have bound themselves to the first. Returning 0 instead
// would let an operator create a second cluster.
func (s *clusterService) durableClusterID(ctx context.Context) (uint64, error) {
	id := s.member.ClusterID()
	if id == s.member.joinedClusterID.Load() || id == 0 {
		return id, nil
	}
	ctx, cancel := withEarlierDeadline(ctx)
	defer cancel()
	if err := s.waitUntilInitialized(ctx, false); err != nil {
		return 0, status.Errorf(codes.Unavailable,
			"node %d is still waiting for its disk to save the first entry of its cluster", s.member.id())
	}
	s.member.joinedClusterID.CompareAndSwap(0, id) // later calls don't have to wait for the store's lock
	return id, nil
}

// runOnLeader serves a request that changes the cluster. On the leader it calls change, which fills
// in resp; other nodes forward the request. If validationErr isn't nil, the request fails with it.
// The returned error is a gRPC status.
func (s *clusterService) runOnLeader(
	ctx context.Context, method string, req, resp proto.Message, validationErr error, change func(context.Context) error,
) error {
	ctx, cancel := withEarlierDeadline(ctx)
	defer cancel()
	serveLocally := func() error {
		if !s.member.IsLeader() {
			return replica.ErrNotLeader
		}
		return change(ctx)
	}

	err := cmp.Or(validationErr, s.errors.CheckCluster(ctx), ctx.Err())
	if err == nil {
		err = serveLocally()
	}
	if s.forwarder.ShouldForward(ctx, err) && s.mayForward(method, req) {
		err = s.forwarder.ToLeader(ctx, forward.Call{
			Method:          method,
			Request:         req,
			Response:        resp,
			ServeLocally:    serveLocally,
			MayChangeLeader: true,
		}, s.leaderWait)
	}
	return s.errors.Status(err)
}

// mayForward reports whether the leader would authorize the request if this node sent it. The
// leader sees this node's certificate rather than the client's, and it can't let a node vouch for
// an administrator, because that would make every node an administrator.
func (s *clusterService) mayForward(method string, req proto.Message) bool {
	return s.certificate == nil || isAuthorized(s.certificate.Identity(), method, req)
}

// AddLearner implements clusterv1.ClusterServer.
func (s *clusterService) AddLearner(
	ctx context.Context, req *clusterv1.AddLearnerRequest,
) (*clusterv1.AddLearnerResponse, error) {
	validationErr := validateNodeID("id", req.GetId())
	if err := setting.ValidateAddress("address", req.GetAddress(), 0); err != nil && validationErr == nil {
		validationErr = rpcerror.Invalidf("%v", err)
	}
	resp := &clusterv1.AddLearnerResponse{}
	add := func(ctx context.Context) (err error) {
		resp.Membership, err = s.addLearner(ctx, req.GetId(), req.GetAddress())
		return err
	}
	return resp, s.runOnLeader(ctx, clusterv1.Cluster_AddLearner_FullMethodName, req, resp, validationErr, add)
}

// addLearner verifies the identity of the node at address, and then adds it to the cluster or
// updates its addresses.
func (s *clusterService) addLearner(ctx context.Context, id uint64, address string) (*kvv1.Membership, error) {
	membership := s.replica.Membership()
	if slices.Contains(membership.GetRemovedIds(), id) {
		return nil, rejectedf("node %d was removed, and IDs can't be reused: add it again under a new ID", id)
	}

	remote, err := s.dialer.describe(ctx, id, address)
	if err != nil {
		member := membership.Member(id)
		switch {
		case member == nil:
			return nil, rejectedf("the node at %s is unavailable: %s", address, dial.DescribeError(err))
		case member.GetAddress() != address:
			return nil, rejectedf("node %d is a member at %s, not %s, which is unavailable: %s",
				id, member.GetAddress(), address, dial.DescribeError(err))
		}
		return membership, nil // the member is down, but it already has this address
	}

	if err := transport.CheckProtocolVersion(id, remote.GetProtocol()); err != nil {
		return nil, rejectedf("%s", status.Convert(err).Message())
	}
	if remoteID := remote.GetNode().GetId(); remoteID != id {
		return nil, rejectedf("the node at %s is node %d, not %d", address, remoteID, id)
	}
	if cluster := remote.GetClusterId(); cluster != 0 && cluster != membership.GetClusterId() {
		return nil, rejectedf("node %d belongs to another cluster (%x, not %x)", id, cluster, membership.GetClusterId())
	}

	learner := withHostName(remote.GetNode(), address)
	if s.cfg.Join != "" {
		if err := s.keeper.removeReplacedMember(ctx, membership, learner); err != nil {
			return nil, err
		}
	}
	return s.replica.ChangeMembership(ctx, replica.AddLearner(learner))
}

// ChangeMembership implements clusterv1.ClusterServer.
func (s *clusterService) ChangeMembership(
	ctx context.Context, req *clusterv1.ChangeMembershipRequest,
) (*clusterv1.ChangeMembershipResponse, error) {
	resp := &clusterv1.ChangeMembershipResponse{}
	change := func(ctx context.Context) (err error) {
		resp.Membership, err = s.replica.ChangeMembership(ctx, replica.SetVoters(req.GetVoters(), req.GetRetain()))
		return err
	}
	validationErr := validateVoters(req.GetVoters())
	return resp, s.runOnLeader(ctx, clusterv1.Cluster_ChangeMembership_FullMethodName, req, resp, validationErr, change)
}

// RemoveNode implements clusterv1.ClusterServer.
func (s *clusterService) RemoveNode(
	ctx context.Context, req *clusterv1.RemoveNodeRequest,
) (*clusterv1.RemoveNodeResponse, error) {
	resp := &clusterv1.RemoveNodeResponse{}
	remove := func(ctx context.Context) (err error) {
		resp.Membership, err = s.replica.ChangeMembership(ctx, replica.RemoveNode(req.GetId()))
		return err
	}
	validationErr := validateNodeID("id", req.GetId())
	return resp, s.runOnLeader(ctx, clusterv1.Cluster_RemoveNode_FullMethodName, req, resp, validationErr, remove)
}

// TransferLeadership implements clusterv1.ClusterServer.
func (s *clusterService) TransferLeadership(
	ctx context.Context, req *clusterv1.TransferLeadershipRequest,
) (*clusterv1.TransferLeadershipResponse, error) {
	const method = clusterv1.Cluster_TransferLeadership_FullMethodName
	resp := &clusterv1.TransferLeadershipResponse{}
	transfer := func(ctx context.Context) (err error) {
		resp.LeaderId = req.GetTo()
		resp.Term, err = s.replica.TransferLeadership(ctx, req.GetTo())
		return markChangeInterrupted(err)
	}
	validationErr := validateNodeID("to", req.GetTo())
	return resp, s.runOnLeader(ctx, method, req, resp, validationErr, transfer)
}

// rejectedf returns the error for a cluster change that is not allowed in the current state.
func rejectedf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", replica.ErrRejected, fmt.Sprintf(format, args...))
}

// markChangeInterrupted adds to a context error that the change may still complete. Other errors
// are returned unchanged, including replica.ErrUnknownOutcome, which already says so.
func markChangeInterrupted(err error) error {
	if rpcerror.ContextCode(err) != codes.OK && !errors.Is(err, replica.ErrUnknownOutcome) {
		return rpcerror.Interrupted(err, "the change was proposed and may still complete")
	}
	return err
}

// withEarlierDeadline returns a context that expires shortly before ctx, so that a client whose
// request times out still receives the reason.
func withEarlierDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	margin := min(time.Until(deadline)/10, 200*time.Millisecond)
	return context.WithDeadline(ctx, deadline.Add(-max(margin, 0)))
}

func validateVoters(ids []uint64) error {
	for _, id := range ids {
		if err := validateNodeID("voters", id); err != nil {
			return err
		}
	}
	return nil
}

func validateNodeID(field string, id uint64) error {
	if id == 0 || id > maxNodeID {
		return rpcerror.Invalidf("%s %d is outside the range 1 to %d", field, id, uint64(maxNodeID))
	}
	return nil
}
