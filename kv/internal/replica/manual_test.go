package replica

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
)

// manualReplica is a replica that has no goroutines. A test does their work, in any order and at any time.
type manualReplica struct {
	*Replica
	t       *testing.T
	clock   func() time.Time
	appends []walWork // each has one append
	applies []*applyTask
}

// nopWAL makes a replica leave its appends to the test.
type nopWAL struct{ WAL }

func newManualReplica(t *testing.T, cfg Config, log Log, store *kv.Store, clock func() time.Time) *manualReplica {
	t.Helper()
	cfg.WAL = nopWAL{}
	r, err := New(cfg, log, store)
	require.NoError(t, err)
	r.core, err = newCore(cfg, log, store.State(), store.Membership(), clock())
	require.NoError(t, err)
	r.admittedOps.Store(1 << 40) // the apply goroutine applies everything, as under load
	return &manualReplica{Replica: r, t: t, clock: clock}
}

// advance does a round of the raft goroutine.
func (s *manualReplica) advance() {
	s.t.Helper()
	done, _ := s.inbox.dequeueAll()
	s.dispatch(done)
	for s.core.Advance(s.clock(), &s.effects) {
		require.NoError(s.t, s.executeEffects(&s.effects))
		if work, _ := s.walQueue.dequeueAll(); len(work.appends) > 0 {
			s.appends = append(s.appends, walWork{slices.Clone(work.appends), slices.Clone(work.snapshots)})
		}
		tasks, _ := s.applyQueue.dequeueAll()
		s.applies = append(s.applies, *tasks...)
	}
	s.send(s.delayedCommits.takeDue(s.core.now))
	s.send(s.readHeartbeats.takeDue(s.core.now))
}

// append makes the oldest append durable, and returns it with its snapshot.
func (s *manualReplica) append() (m *raftpb.Message, snapshot *kv.View) {
	s.t.Helper()
	m = s.appends[0].appends[0]
	if len(s.appends[0].snapshots) > 0 {
		snapshot = s.appends[0].snapshots[0]
	}
	s.appends = s.appends[1:]
	require.NoError(s.t, s.finishAppend(m))
	return m, snapshot
}

// apply does the oldest task of the apply goroutine.
func (s *manualReplica) apply() {
	s.t.Helper()
	_, err := s.runApplyTask(s.applies[0], nil)
	require.NoError(s.t, err)
	s.applies = s.applies[1:]
}
