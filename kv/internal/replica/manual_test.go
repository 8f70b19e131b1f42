package replica

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
)

// manualReplica is a replica without goroutines. The test does their work step by step, in any
// order and at any time.
type manualReplica struct {
	*Replica
	t       *testing.T
	clock   func() time.Time
	appends []walWork    // queued for the WAL, one append per element
	applies []*applyTask // queued for the store
}

// nopWAL makes a replica queue its appends, which the test then completes. It is never called.
type nopWAL struct{ WAL }

func newManualReplica(t *testing.T, cfg Config, log Log, store *kv.Store, clock func() time.Time) *manualReplica {
	t.Helper()
	cfg.WAL = nopWAL{}
	r, err := New(cfg, log, store)
	require.NoError(t, err)
	r.core, err = newCore(cfg, log, store.State(), store.Membership(), clock())
	require.NoError(t, err)
	r.admittedOps.Store(1 << 40) // disables inline applying, as if the node were under load
	return &manualReplica{Replica: r, t: t, clock: clock}
}

// advance does the work of one call to runCore, using the test's clock.
func (r *manualReplica) advance() {
	r.t.Helper()
	arrived, _ := r.inbox.dequeueAll()
	r.dispatch(arrived)
	for r.core.Advance(r.clock(), &r.effects) {
		require.NoError(r.t, r.executeEffects(&r.effects))
		if work, _ := r.walQueue.dequeueAll(); len(work.appends) > 0 {
			r.appends = append(r.appends, walWork{
				appends:   slices.Clone(work.appends),
				snapshots: slices.Clone(work.snapshots),
			})
		}
		tasks, _ := r.applyQueue.dequeueAll()
		r.applies = append(r.applies, *tasks...)
	}
	r.send(r.delayedCommits.takeDue(r.core.now))
	r.send(r.readHeartbeats.takeDue(r.core.now))
}

// append makes the oldest queued append durable, and returns it with its snapshot, if any.
func (r *manualReplica) append() (m *raftpb.Message, snapshot *kv.View) {
	r.t.Helper()
	m = r.appends[0].appends[0]
	if len(r.appends[0].snapshots) > 0 {
		snapshot = r.appends[0].snapshots[0]
	}
	r.appends = r.appends[1:]
	require.NoError(r.t, r.finishAppend(durableAppend{message: m}))
	return m, snapshot
}

// apply runs the oldest queued apply task.
func (r *manualReplica) apply() {
	r.t.Helper()
	_, err := r.runApplyTask(r.applies[0], nil)
	require.NoError(r.t, err)
	r.applies = r.applies[1:]
}
