package replica

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
)

// startAppend starts to process a MsgStorageAppend. Without a WAL, it completes immediately.
// Otherwise the WAL goroutine first saves the snapshot, if there is one, and writes the append, so
// that nothing is acknowledged before it is durable (pitfall 7).
func (r *Replica) startAppend(m *raftpb.Message, snapshot *kv.View) error {
	if len(m.GetEntries()) > 0 {
		timing := appendTiming{issuedAt: r.core.now.Sub(r.core.startTime)}
		if r.core.role != raft.StateLeader {
			timing.receivedAt = r.receivedAt
		}
		r.appendTimings = append(r.appendTimings, timing)
	}

	if r.cfg.WAL == nil {
		return r.finishAppend(m)
	}
	r.walQueue.enqueue(func(work *walWork) {
		work.appends = append(work.appends, m)
		if snapshot != nil {
			work.snapshots = append(work.snapshots, snapshot)
		}
	})
	return nil
}

// finishAppend adds a durable append to the in-memory log and sends the messages that were waiting
// for it.
func (r *Replica) finishAppend(m *raftpb.Message) error {
	if snap := m.GetSnapshot(); !raft.IsEmptySnap(snap) {
		r.log.Restore(snap.GetMetadata())
	}
	var hs *raftpb.HardState
	if m.Term != nil {
		hs = &raftpb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}
	}
	if err := r.log.Append(m.GetEntries(), hs); err != nil {
		return fmt.Errorf("appending to the log: %w", err)
	}

	if n := len(m.GetEntries()); n > 0 {
		r.core.histograms.recordAppend(r.appendTimings[0], time.Since(r.core.startTime), n)
		r.appendTimings = r.appendTimings[1:]
	}
	r.send(r.core.Appended(m))
	return nil
}

// savedSnapshots tracks the snapshots that are saved to disk.
type savedSnapshots struct {
	lock       chan struct{} // held (full) while a snapshot is being written
	index      atomic.Uint64 // index of the latest snapshot
	size       atomic.Int64  // size of the latest snapshot in bytes
	count      atomic.Uint64 // number of snapshots saved since the start
	inProgress atomic.Bool   // whether a local snapshot is queued or being written

	// walBytes is how much has been written to the WAL since the last snapshot was triggered. It is
	// only used by the WAL goroutine.
	walBytes int64
}

// runWAL is the main loop of the WAL goroutine. The appends that queue up during one write are
// written together by the next (group commit).
func (r *Replica) runWAL() {
	for open := true; open; {
		<-r.walQueue.wake
		var work *walWork
		work, open = r.walQueue.dequeueAll()
		if len(work.appends) == 0 || r.failed.Load() {
			continue
		}
		if err := r.writeWAL(work); err != nil {
			r.fail(err)
		}
	}
}

// writeWAL makes a batch of appends durable, reports them to the core, and triggers a snapshot if
// the WAL has grown enough.
func (r *Replica) writeWAL(batch *walWork) error {
	for _, snapshot := range batch.snapshots {
		if err := r.saveReceivedSnapshot(snapshot); err != nil {
			return err
		}
	}
	if err := r.cfg.WAL.Write(batch.appends); err != nil {
		return fmt.Errorf("writing to the WAL: %w", err)
	}

	uncontended := len(batch.appends) == 1
	r.runOrEnqueue(uncontended, func(work *coreWork) { work.durable = append(work.durable, batch.appends...) })

	for _, m := range batch.appends {
		for _, e := range m.GetEntries() {
			r.saved.walBytes += int64(len(e.GetData())) + maxEntryOverhead
		}
	}
	// Scaling the threshold with the snapshot's size bounds write amplification: snapshots write no
	// more bytes than the WAL does, and recovery reads at most about twice the size of the state.
	threshold := max(r.cfg.SnapshotThreshold, r.saved.size.Load())
	if r.saved.walBytes >= threshold && r.SaveSnapshot() {
		r.saved.walBytes = 0
	}
	return nil
}

// SaveSnapshot starts to save a snapshot in the background, after which the WAL is truncated. It
// returns false if one is already being saved, or if nothing has been applied since the last one.
// The replica must have a WAL.
func (r *Replica) SaveSnapshot() bool {
	if r.applied.Load() <= r.saved.index.Load() || !r.saved.inProgress.CompareAndSwap(false, true) {
		return false
	}
	r.enqueueApplyTasks(&applyTask{saveSnapshot: true})
	return true
}

// saveInBackground saves a view while the store keeps applying entries. Stopping the replica aborts
// the save, which loses nothing, because the WAL still has all entries.
func (r *Replica) saveInBackground(view *kv.View) {
	r.wg.Go(func() {
		err := r.saveSnapshot(view, &r.stopping)
		switch {
		case errors.Is(err, ErrFull):
			r.cfg.Logger.Warn("skipped a snapshot because the disk is full", "error", err)
		case err != nil && !errors.Is(err, ErrStopped):
			r.fail(err)
		}
		r.saved.inProgress.Store(false)
	})
}

// saveRetryTimeouts is the number of election timeouts between attempts to save a received snapshot
// while the disk is full.
const saveRetryTimeouts = 5

// saveReceivedSnapshot saves a snapshot from the leader. An attempt runs to completion even if the
// replica is stopping. While the disk is full, it retries until the replica stops.
func (r *Replica) saveReceivedSnapshot(view *kv.View) error {
	for {
		neverAbort := new(atomic.Bool)
		err := r.saveSnapshot(view, neverAbort)
		if !errors.Is(err, ErrFull) {
			return err
		}
		r.cfg.Logger.Warn("waiting for disk space to save the leader's snapshot", "error", err)
		select {
		case <-r.quit:
			return err
		case <-time.After(saveRetryTimeouts * r.cfg.electionTimeout()):
		}
	}
}

// saveSnapshot writes a view to disk and truncates the WAL, unless a snapshot at least as recent
// has already been saved. It fails with ErrStopped as soon as abort is set.
func (r *Replica) saveSnapshot(view *kv.View, abort *atomic.Bool) error {
	r.saved.lock <- struct{}{}
	defer func() { <-r.saved.lock }()
	index := view.State().Index
	if index <= r.saved.index.Load() {
		return nil
	}

	var size int64
	err := r.cfg.WAL.SaveSnapshot(MetadataOf(view), func(w io.Writer) error {
		counter := &countingWriter{w: w, abort: abort}
		err := kv.WriteSnapshot(counter, view)
		size = counter.n
		return err
	})
	if err != nil {
		return fmt.Errorf("saving a snapshot at index %d: %w", index, err)
	}
	r.saved.size.Store(size)
	r.saved.index.Store(index)
	r.saved.count.Add(1)

	if err := r.cfg.WAL.Release(index); err != nil {
		return fmt.Errorf("truncating the WAL: %w", err)
	}
	return nil
}

// countingWriter counts the bytes written to w, and fails with ErrStopped once abort is set.
type countingWriter struct {
	w     io.Writer
	n     int64
	abort *atomic.Bool
}

func (c *countingWriter) Write(p []byte) (int, error) {
	if c.abort.Load() {
		return 0, ErrStopped
	}
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}
