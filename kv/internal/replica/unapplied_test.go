package replica

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
	"raftlab/kv/internal/storage"
)

// emptyEntries returns entries without data from first to last.
func emptyEntries(first, last uint64) (entries []*raftpb.Entry) {
	for i := first; i <= last; i++ {
		entries = append(entries, &raftpb.Entry{Index: new(i), Term: new(uint64(1))})
	}
	return entries
}

func TestUnappliedLog(t *testing.T) {
	var u unappliedLog
	count := func() int { return int(u.bytes.Load() / maxEntryOverhead) }
	u.add(emptyEntries(1, 2))
	u.add(emptyEntries(3, 6))
	u.add(emptyEntries(7, 9))
	assert.Equal(t, 9, count())
	u.advance(3)
	assert.Equal(t, 7, count(), "a run counts in full")
	u.add(emptyEntries(5, 5))
	assert.Equal(t, 5, count(), "a new leader has replaced one run and a part of another")
	u.advance(5)
	assert.Zero(t, count())
	u.advance(20)
	u.add(emptyEntries(6, 20))
	assert.Zero(t, count(), "applied before they were written")
}

func TestRecoveredLogIsUnappliedAndDelaysSnapshots(t *testing.T) {
	log, entries := storage.NewMemory(), emptyEntries(1, 10)
	require.NoError(t, log.Append(entries, &raftpb.HardState{Term: new(uint64(1)), Commit: new(uint64(10))}))
	cfg := testConfig(1)
	cfg.WAL, cfg.SnapshotThreshold = newTestWAL(t), 1
	r, err := New(cfg, log, kv.NewStore())
	require.NoError(t, err)
	assert.EqualValues(t, 10*maxEntryOverhead, r.UnappliedBytes())

	_, err = r.applyEntries(&applyTask{entries: entries[:5]}, nil)
	require.NoError(t, err)
	assert.False(t, r.SaveSnapshot())
	_, err = r.applyEntries(&applyTask{entries: entries[5:]}, nil)
	require.NoError(t, err)
	assert.Zero(t, r.UnappliedBytes())
	assert.True(t, r.SaveSnapshot())
}

// unreadableLog has entries that it cannot return.
type unreadableLog struct{ sizedLog }

func (unreadableLog) Entries(_, _, _ uint64) ([]*raftpb.Entry, error) { return nil, assert.AnError }

func TestUnreadableLogEndsTheRecovery(t *testing.T) {
	_, err := new(unappliedLog).addRecovered(unreadableLog{sizedLog{sizes: []int{1}}}, 0)
	assert.ErrorIs(t, err, assert.AnError)
}
