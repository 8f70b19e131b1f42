package replica

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
)

// stepped is a replica that has no goroutines. A test does their work, in any order and at any time.
type stepped struct {
	*Replica
	t       *testing.T
	clock   func() time.Time
	appends []journalWork // each has one append
	applies []*ApplyTask
}

// noJournal makes a replica leave its appends to the test.
type noJournal struct{ Journal }

func newStepped(t *testing.T, cfg Config, log Log, store *kv.Store, clock func() time.Time) *stepped {
	t.Helper()
	cfg.Journal = noJournal{}
	r, err := New(cfg, log, store)
	require.NoError(t, err)
	r.core, err = NewCore(cfg, log, store.State(), store.Membership(), clock())
	require.NoError(t, err)
	r.ops.Store(1 << 40) // the apply goroutine applies everything, as under load
	return &stepped{Replica: r, t: t, clock: clock}
}

// advance does a round of the raft goroutine.
func (s *stepped) advance() {
	s.t.Helper()
	done, _ := s.inbox.take()
	s.deliver(done)
	for s.core.Advance(s.clock(), &s.eff) {
		require.NoError(s.t, s.perform(&s.eff))
		if work, _ := s.journal.take(); len(work.appends) > 0 {
			s.appends = append(s.appends, journalWork{slices.Clone(work.appends), slices.Clone(work.snapshots)})
		}
		tasks, _ := s.tasks.take()
		s.applies = append(s.applies, *tasks...)
	}
	s.send(s.delayed.take(s.core.now))
	s.send(s.rounds.take(s.core.now))
}

// append makes the oldest append durable, and returns it with its snapshot.
func (s *stepped) append() (m *raftpb.Message, snapshot *kv.View) {
	s.t.Helper()
	m = s.appends[0].appends[0]
	if len(s.appends[0].snapshots) > 0 {
		snapshot = s.appends[0].snapshots[0]
	}
	s.appends = s.appends[1:]
	require.NoError(s.t, s.appended(m))
	return m, snapshot
}

// apply does the oldest task of the apply goroutine.
func (s *stepped) apply() {
	s.t.Helper()
	_, err := s.applyTask(s.applies[0], nil)
	require.NoError(s.t, err)
	s.applies = s.applies[1:]
}
