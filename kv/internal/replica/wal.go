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

// saveRetryTimeouts is the time between attempts to save the leader's snapshot on a full disk, in
// election timeouts.
const saveRetryTimeouts = 5

// startAppend makes an append durable. With a journal, the journal goroutine writes it first,
// after the snapshot at which it restarts the log (pitfall 7).
func (r *Replica) startAppend(m *raftpb.Message, snapshot *kv.View) error {
	if len(m.GetEntries()) > 0 {
		start := appendTiming{issuedAt: r.core.now.Sub(r.core.startTime)}
		if r.core.role != raft.StateLeader {
			start.receivedAt = r.receivedAt
		}
		r.appendTimings = append(r.appendTimings, start)
	}
	if r.cfg.WAL == nil {
		return r.finishAppend(m)
	}
	r.walQueue.enqueue(func(w *walWork) {
		w.appends = append(w.appends, m)
		if snapshot != nil {
			w.snapshots = append(w.snapshots, snapshot)
		}
	})
	return nil
}

// finishAppend adds a durable append to the log that raft reads, and sends the
// acknowledgements.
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

// savedSnapshots tracks the snapshots on disk.
type savedSnapshots struct {
	lock       chan struct{} // full while one is written
	index      atomic.Uint64 // of the last snapshot
	size       atomic.Int64  // of the last snapshot
	count      atomic.Uint64
	inProgress atomic.Bool // a snapshot is queued or being written

	walBytes int64 // bytes written since the last snapshot was started; used by the journal goroutine
}

// runWAL is the journal goroutine.
func (r *Replica) runWAL() {
	for open := true; open; {
		<-r.walQueue.wake
		var work *walWork
		if work, open = r.walQueue.dequeueAll(); len(work.appends) == 0 || r.failed.Load() {
			continue
		}
		if err := r.writeWAL(work); err != nil {
			r.fail(err)
		}
	}
}

func (r *Replica) writeWAL(work *walWork) error {
	for _, snapshot := range work.snapshots {
		if err := r.saveReceivedSnapshot(snapshot); err != nil {
			return err
		}
	}
	if err := r.cfg.WAL.Write(work.appends); err != nil {
		return fmt.Errorf("writing the journal: %w", err)
	}
	r.runOrEnqueue(len(work.appends) == 1, func(e *coreWork) { e.durable = append(e.durable, work.appends...) })
	for _, m := range work.appends {
		for _, e := range m.GetEntries() {
			r.saved.walBytes += int64(len(e.GetData())) + maxEntryOverhead
		}
	}
	// At this rate snapshots write no more bytes than the journal, and recovery reads at
	// most about twice the size of the state.
	if r.saved.walBytes >= max(r.cfg.SnapshotThreshold, r.saved.size.Load()) && r.SaveSnapshot() {
		r.saved.walBytes = 0
	}
	return nil
}

// SaveSnapshot starts to save a snapshot, after which the journal is cut. It returns false
// if one is being saved already, or if nothing was applied since the last one.
func (r *Replica) SaveSnapshot() bool {
	if r.applied.Load() <= r.saved.index.Load() || !r.saved.inProgress.CompareAndSwap(false, true) {
		return false
	}
	r.enqueueApplyTasks(&applyTask{saveSnapshot: true})
	return true
}

// saveInBackground saves a view while the store continues. Stopping the replica aborts
// it, which loses nothing: the journal has all entries.
func (r *Replica) saveInBackground(v *kv.View) {
	r.wg.Go(func() {
		err := r.saveSnapshot(v, &r.stopping)
		switch {
		case errors.Is(err, ErrFull):
			r.cfg.Logger.Warn("no snapshot saved", "error", err)
		case err != nil && !errors.Is(err, ErrStopped):
			r.fail(err)
		}
		r.saved.inProgress.Store(false)
	})
}

// saveReceivedSnapshot saves a snapshot from the leader to the end, even when the replica stops. It
// waits while the disk is full.
func (r *Replica) saveReceivedSnapshot(v *kv.View) error {
	for {
		err := r.saveSnapshot(v, new(atomic.Bool))
		if !errors.Is(err, ErrFull) {
			return err
		}
		r.cfg.Logger.Warn("the leader's snapshot waits for space", "error", err)
		select {
		case <-r.quit:
			return err
		case <-time.After(saveRetryTimeouts * r.cfg.electionTimeout()):
		}
	}
}

// saveSnapshot writes a view to disk, unless a newer snapshot is there, and cuts the
// journal. It returns ErrStopped once stop is true.
func (r *Replica) saveSnapshot(v *kv.View, stop *atomic.Bool) error {
	r.saved.lock <- struct{}{}
	defer func() { <-r.saved.lock }()
	state := v.State()
	if state.Index <= r.saved.index.Load() {
		return nil
	}
	var size int64
	err := r.cfg.WAL.SaveSnapshot(MetadataOf(v), func(w io.Writer) error {
		counted := &countingWriter{w: w, stop: stop}
		err := kv.WriteSnapshot(counted, v)
		size = counted.n
		return err
	})
	if err != nil {
		return fmt.Errorf("saving a snapshot at index %d: %w", state.Index, err)
	}
	r.saved.size.Store(size)
	r.saved.index.Store(state.Index)
	r.saved.count.Add(1)
	if err := r.cfg.WAL.Release(state.Index); err != nil {
		return fmt.Errorf("cutting the journal: %w", err)
	}
	return nil
}

type countingWriter struct {
	w    io.Writer
	n    int64
	stop *atomic.Bool
}

func (c *countingWriter) Write(p []byte) (int, error) {
	if c.stop.Load() {
		return 0, ErrStopped
	}
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}
