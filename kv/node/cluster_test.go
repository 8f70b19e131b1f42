package node

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"raftlab/internal/testutil"
	"raftlab/kv/internal/kvtest"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

func TestMembershipIsIdempotent(t *testing.T) {
	members := startStableCluster(t, 2, nil)
	leader, _ := waitForLeader(t, members)
	ctx := testutil.Context(t)
	outsider := startNode(t, 9, nil)
	foreign := startNode(t, 8, nil)
	_, err := foreign.cluster.Init(ctx, &clusterv1.InitRequest{})
	require.NoError(t, err)
	add := func(id uint64, address string) error {
		_, err := leader.cluster.AddLearner(ctx, &clusterv1.AddLearnerRequest{Id: id, Address: address})
		return err
	}
	change := func(voters ...uint64) error {
		_, err := leader.cluster.ChangeMembership(ctx, &clusterv1.ChangeMembershipRequest{Voters: voters})
		return err
	}
	remove := func(id uint64) error {
		_, err := leader.cluster.RemoveNode(ctx, &clusterv1.RemoveNodeRequest{Id: id})
		return err
	}
	const rejected, invalid = codes.FailedPrecondition, codes.InvalidArgument
	localhost := strings.Replace(members[1].Addr(), "127.0.0.1", "localhost", 1)
	for _, test := range []struct {
		name string
		err  error
		code codes.Code
		text string
	}{
		{name: "the same learner again", err: add(2, members[1].Addr()), code: codes.OK},
		{name: "the same learner by host name", err: add(2, localhost), code: codes.OK},
		{name: "an ID at another node's address", err: add(2, outsider.Addr()), code: rejected, text: "is node 9, not 2"},
		{
			name: "a member at another address",
			err:  add(2, "127.0.0.1:1"),
			code: rejected,
			text: "node 2 is a member at " + localhost + ", not 127.0.0.1:1",
		},
		{
			name: "a member's address for a new ID",
			err:  add(3, members[1].Addr()),
			code: rejected,
			text: "is node 2, not 3",
		},
		{
			name: "an unreachable address",
			err:  add(3, "127.0.0.1:1"),
			code: rejected,
			text: "the node at 127.0.0.1:1 is unavailable: dial tcp 127.0.0.1:1: connect: connection refused",
		},
		{
			name: "a node of another cluster",
			err:  add(8, foreign.Addr()),
			code: rejected,
			text: "node 8 belongs to another cluster",
		},
		{name: "no address", err: add(3, ""), code: invalid, text: `address="" is not host:port`},
		{
			name: "no ID",
			err:  add(0, outsider.Addr()),
			code: invalid,
			text: "id 0 is outside the range 1 to 18446744073709551613",
		},
		{name: "the same voters", err: change(1, 2), code: codes.OK},
		{name: "no voters", err: change(), code: rejected, text: "at least one voter"},
		{name: "unknown voter", err: change(1, 2, 7), code: rejected, text: "node 7 is not a member"},
		{
			name: "a reserved voter",
			err:  change(1, 1<<64-1),
			code: invalid,
			text: "voters 18446744073709551615 is outside",
		},
		{name: "removal of an unknown node", err: remove(7), code: rejected, text: "node 7 is not a member"},
		{name: "a new node", err: add(9, outsider.Addr()), code: codes.OK},
		{name: "its removal", err: remove(9), code: codes.OK},
		{name: "its removal again", err: remove(9), code: codes.OK},
		{name: "its ID again", err: add(9, outsider.Addr()), code: rejected, text: "node 9 was removed"},
	} {
		if test.code == codes.OK {
			require.NoError(t, test.err, test.name)
		} else {
			kvtest.RequireStatus(t, test.err, test.code, notApplied, test.text)
		}
	}
	_, err = members[1].cluster.RemoveNode(noForward(ctx), &clusterv1.RemoveNodeRequest{Id: 1})
	_, _, to := kvtest.ErrorDetails(err)
	assert.Equal(t, leader.Addr(), to.GetLeaderAddress(), "a change that a follower must not forward: %v", err)
}

// announcedDeadline is a context that reports a deadline but doesn't expire at it.
type announcedDeadline struct {
	context.Context
	deadline time.Time
}

func (c announcedDeadline) Deadline() (time.Time, bool) { return c.deadline, true }

// If a change times out, the client receives the reason before its own deadline.
func TestMembershipChangeTimeout(t *testing.T) {
	testutil.SkipIfShort(t)
	members := startCluster(t, 1, nil)
	ctx := testutil.Context(t)
	late := startNode(t, 2, nil)
	_, err := members[0].cluster.AddLearner(ctx, &clusterv1.AddLearnerRequest{Id: 2, Address: late.Addr()})
	require.NoError(t, err)
	stopNode(t, late.Node)
	testutil.Eventually(t, "the leader notices", func() bool {
		s, err := members[0].cluster.Status(ctx, &clusterv1.StatusRequest{})
		return err == nil && len(s.GetProgress()) == 1 && !s.GetProgress()[0].GetRecentActive()
	})
	// The client's deadline never fires, so only the service's earlier one can end the call.
	shortCtx := announcedDeadline{Context: ctx, deadline: time.Now().Add(3 * time.Second)}
	serviceCtx, cancel := withEarlierDeadline(shortCtx)
	defer cancel()
	serviceDeadline, _ := serviceCtx.Deadline()
	require.Less(t, serviceDeadline, shortCtx.deadline)
	_, err = members[0].newClusterService(grpcLeaderWait).ChangeMembership(shortCtx,
		&clusterv1.ChangeMembershipRequest{Voters: []uint64{1, 2}})
	require.NoError(t, shortCtx.Err())
	kvtest.RequireStatus(t, err, codes.DeadlineExceeded, notApplied, "node 2 has not caught up")
	assert.ErrorContains(t, err, "it does not respond: check that it is running")
	// The failed change doesn't block the next one.
	_, err = members[0].cluster.RemoveNode(ctx, &clusterv1.RemoveNodeRequest{Id: 2})
	assert.NoError(t, err, "the next change")
}

// A learner receives a snapshot of the entries that have been compacted. It can't become the
// leader.
func TestLearnerCatchesUpFromSnapshot(t *testing.T) {
	leader := startCluster(t, 1, func(o *Options) { o.Config.LogRetentionEntries = 10 })[0]
	ctx := testutil.Context(t)
	for i := range 30 {
		_, err := leader.kv.Put(ctx, &kvv1.PutRequest{Key: fmt.Append(nil, i)})
		require.NoError(t, err)
	}
	learner := startNode(t, 2, nil)
	_, err := leader.cluster.AddLearner(ctx, &clusterv1.AddLearnerRequest{Id: 2, Address: learner.Addr()})
	require.NoError(t, err)
	testutil.Eventually(t, "equal state", func() bool {
		return learner.Store().View().Hash() == leader.Store().View().Hash()
	})
	var s *clusterv1.StatusResponse
	testutil.Eventually(t, "the status shows the snapshot, which the store has first", func() bool {
		s = learner.fetchStatus(ctx, t)
		return s.GetRole() == clusterv1.Role_ROLE_LEARNER && s.GetCounters()["snapshots_installed"] > 0
	})
	assert.EqualValues(t, 1, s.GetCounters()["snapshots_installed"])
	_, err = leader.cluster.TransferLeadership(ctx, &clusterv1.TransferLeadershipRequest{To: 2})
	kvtest.RequireStatus(t, err, codes.FailedPrecondition, notApplied, "node 2")
}
