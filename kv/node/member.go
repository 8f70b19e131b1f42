package node

import (
	"cmp"
	"context"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/kv/internal/replica"
	"raftlab/kv/internal/storage"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// localMember is this node's place in its cluster: which cluster it belongs to, and who leads that
// cluster. It is safe for concurrent use.
type localMember struct {
	self    *kvv1.Member // immutable
	replica *replica.Replica
	disk    *storage.Disk // nil unless storage=wal

	// joinLock is a semaphore of capacity 1 that is held while the node creates or joins a cluster.
	joinLock chan struct{}
	// joinedClusterID is the cluster that the data directory belongs to, or whose log this node has
	// started to receive or to apply. It can be known before the membership has been applied, but never
	// before it is as durable as the node's storage.
	joinedClusterID atomic.Uint64
}

func newLocalMember(self *kvv1.Member, r *replica.Replica, disk *storage.Disk) *localMember {
	m := &localMember{self: self, replica: r, disk: disk, joinLock: make(chan struct{}, 1)}
	if disk != nil {
		m.joinedClusterID.Store(disk.ClusterID())
	}
	return m
}

func (m *localMember) id() uint64 { return m.self.GetId() }

// Membership returns the latest membership that this node knows. The caller must not modify it.
func (m *localMember) Membership() *kvv1.Membership { return m.replica.Membership() }

// IsLeader reports whether this node is the leader.
func (m *localMember) IsLeader() bool { return m.replica.Leader() == m.id() }

// LeaderHint returns the ID and address of the leader. They are zero if the leader is unknown.
func (m *localMember) LeaderHint() *kvv1.NotLeader {
	id := m.replica.Leader()
	return &kvv1.NotLeader{LeaderId: id, LeaderAddress: m.replica.Membership().Member(id).GetAddress()}
}

// ClusterID returns the ID of this node's cluster, or 0 if it is in none. A node that has restarted
// or has just joined knows the ID before it has applied its log.
func (m *localMember) ClusterID() uint64 {
	return cmp.Or(m.replica.Membership().GetClusterId(), m.joinedClusterID.Load())
}

// createCluster creates a cluster with the given members and returns its ID. If this node already
// belongs to a cluster, it returns the ID of that one.
func (m *localMember) createCluster(
	ctx context.Context, members ...*kvv1.Member,
) (id uint64, created bool, err error) {
	m.joinLock <- struct{}{}
	defer func() { <-m.joinLock }()
	if id = m.ClusterID(); id != 0 {
		return id, false, nil
	}
	return m.replica.Init(ctx, members...)
}

// runInCluster calls f if this node belongs to the given cluster or to none, and otherwise fails.
// startsLog means that f gives the node its first entries, which binds the node to that cluster.
// This ensures that a log never mixes the entries of two clusters.
func (m *localMember) runInCluster(clusterID uint64, startsLog bool, f func()) error {
	ownID := m.ClusterID()
	if ownID == 0 {
		// Hold the lock until f returns, so that a message from another cluster can't get ahead of it.
		m.joinLock <- struct{}{}
		defer func() { <-m.joinLock }()
		if ownID = m.ClusterID(); ownID == 0 && startsLog {
			if m.disk != nil {
				if err := m.disk.SetClusterID(clusterID); err != nil {
					return err
				}
			}
			m.joinedClusterID.Store(clusterID)
		}
	}
	if ownID != 0 && ownID != clusterID {
		return status.Errorf(codes.FailedPrecondition, "node %d has joined cluster %016x, not %016x",
			m.id(), ownID, clusterID)
	}
	f()
	return nil
}
