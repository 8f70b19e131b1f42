package simulation

import (
	"context"
	"io"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"raftlab/internal/simnet"
	"raftlab/kv"
	"raftlab/kv/internal/replica"
	"raftlab/kv/internal/storage"
)

// cutPowerDuringSlowFsync writes while the leader's disk stalls, and then cuts its power. All followers get the
// first writes, which raft-loop=early-apply acknowledges. The last reaches so few that only the leader's fsync
// could complete its quorum. Those few then miss the next election, in which the former leader is behind.
func (s *simulation) cutPowerDuringSlowFsync() {
	s.waitConverged(100)
	machines, voters := s.members()
	if voters < 3 {
		return
	}
	leader := s.leaderOr(machines[0])
	n := leader.node()
	followers := slices.DeleteFunc(machines, func(m *machine) bool {
		return m == leader || !slices.Contains(n.Membership().GetVoters(), m.nodeID())
	})
	few, others := followers[:voters/2], followers[voters/2:]

	u := s.newPinnedUser(leader)
	defer u.client.Close() //nolint:errcheck // always nil
	put := func(value string) operation {
		ctx, cancel := context.WithTimeout(context.Background(), s.electionTimeout()/3)
		defer cancel()
		return u.putFirstKey(ctx, value)
	}
	s.logf("the disk of %s stalls", leader.host)
	leader.syncDelay.Store(int64(2 * s.electionTimeout()))
	put("in the stalled fsync") // this one may survive the power failure
	put("behind the stalled fsync")
	s.partition(others)
	needsLeader := put("on a few followers")

	wasLeading := leader.leads()
	leader.stop(powerOff)
	applied, durable := n.Store().State().Index, leader.recoverableIndex()
	s.logf("%s had applied entry %d, and its disk ends at %d", leader.host, applied, durable)
	if needsLeader.index > durable {
		s.failf("entry %d was acknowledged, although no quorum had it on disk", needsLeader.index)
	}
	if wasLeading && applied > durable {
		s.crashesAheadOfWAL++
	}

	s.net.Heal()
	s.partition(few)
	leader.syncDelay.Store(0)
	leader.start()
	time.Sleep(5 * s.electionTimeout())
	s.heal()
	s.waitAvailable("after the leader lost power during a slow fsync")
}

// partition cuts each of the machines off from all others.
func (s *simulation) partition(machines []*machine) {
	for _, m := range machines {
		s.logf("%s is partitioned", m.host)
		in, out := s.routesOf(m)
		s.net.SetLinks(simnet.Link{Partitioned: true}, append(in, out...)...)
	}
}

// recoverableIndex returns the last index that a stopped node would find on its disk. It reads a copy, because
// a recovery writes to the disk.
func (m *machine) recoverableIndex() uint64 {
	opts := storage.Options{Dir: "/data", Load: readSnapshotMetadata}
	m.withLock(func() {
		opts.FS = m.disk.Crash(100, nil)
		opts.Node = m.id
	})
	disk, err := storage.Open(opts)
	if err != nil {
		m.s.failf("the disk of %s cannot be recovered: %v", m.host, err)
		return 0
	}
	defer disk.Close()                //nolint:errcheck // the copy is discarded
	last, _ := disk.Log().LastIndex() // never fails
	return last
}

func readSnapshotMetadata(data io.Reader) (*raftpb.SnapshotMetadata, error) {
	decoder := kv.NewSnapshotDecoder()
	if _, err := io.Copy(decoder, data); err != nil {
		return nil, err
	}
	view, err := decoder.Finish()
	if err != nil {
		return nil, err
	}
	return replica.MetadataOf(view), nil
}
