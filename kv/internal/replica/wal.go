package replica

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
)

// startAppend starts to process a MsgStorageAppend. Without a WAL, it completes immediately.
// Otherwise the WAL goroutine first saves the snapshot, if there is one, and writes the append, so
// that nothing is acknowledged before it is durable (pitfall "Storage responses must wait for
// fsync").
func (r *Replica) startAppend(m *raftpb.Message, snapshot *kv.View) error {
	timing := appendTiming{issuedAt: r.core.now.Sub(r.core.startTime)}
	if r.core.role != raft.StateLeader {
		timing.receivedAt = cmp.Or(r.core.loop.receivedAt, r.receivedAt)
	}

	if r.cfg.WAL == nil {
		return r.finishAppend(durableAppend{message: m, timing: timing})
	}
	timing.diskStart = r.diskTime(timing.issuedAt)
	r.walQueue.enqueue(func(work *walWork) {
		work.appends = append(work.appends, m)
		work.timings = append(work.timings, timing)
		if snapshot != nil {
			work.snapshots = append(work.snapshots, snapshot)
		}
	})
	if !r.core.cfg.Loop.appliesEarly {
		return nil
	}
	r.early.push(m, timing.diskStart)
	if err := r.storeEarly(); err != nil {
		return err
	}
	if len(m.GetEntries()) > 0 {
		r.countEarlyWait()
	}
	return nil
}

// diskTime reads Config.DiskClock, or returns now if there is none.
func (r *Replica) diskTime(now time.Duration) time.Duration {
	if r.cfg.DiskClock == nil {
		return now
	}
	return r.cfg.DiskClock()
}

// durableAppend is a MsgStorageAppend that no longer waits for the WAL.
type durableAppend struct {
	message *raftpb.Message
	timing  appendTiming
	// diskWait is the time until the WAL had written it, including the wait for earlier writes. It is
	// 0 without a WAL.
	diskWait time.Duration
}

// finishAppend adds a durable append to the in-memory log, unless it is there already, and sends the
// messages that were waiting for it.
func (r *Replica) finishAppend(durable durableAppend) error {
	m := durable.message
	if wasEarly := r.early.pop(); wasEarly {
		m.Responses = slices.DeleteFunc(m.Responses, isStorageResponse)
	} else if err := r.addToLog(m); err != nil {
		return err
	}

	if n := len(m.GetEntries()); n > 0 {
		r.core.histograms.recordAppend(durable.timing, time.Since(r.core.startTime), n)
	}
	r.send(r.core.Appended(m, durable.diskWait))
	return r.storeEarly()
}

// addToLog applies a MsgStorageAppend to the in-memory log.
func (r *Replica) addToLog(m *raftpb.Message) error {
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
	return nil
}

// runWAL is the main loop of the WAL goroutine. The appends that queue up during one write are
// written together by the next (group commit).
func (r *Replica) runWAL() {
	for open := true; open; {
		<-r.walQueue.wake
		var work *walWork
		work, open = r.walQueue.dequeueAll()
		if len(work.snapshots) > 0 {
			r.saveIncomingSnapshot()
			resetSlice(&work.snapshots)
		}
		if len(work.appends) == 0 || r.failed.Load() {
			continue
		}
		if err := r.writeWAL(work.appends, work.timings); err != nil {
			r.fail(err)
		}
	}
}

// writeWAL makes a batch of appends durable and reports them to the core.
func (r *Replica) writeWAL(appends []*raftpb.Message, timings []appendTiming) error {
	var written int64
	for _, m := range appends {
		written += r.unapplied.add(m.GetEntries())
	}
	if err := r.cfg.WAL.Write(appends); err != nil {
		return fmt.Errorf("writing to the WAL: %w", err)
	}

	uncontended := len(appends) == 1
	diskEnd := r.diskTime(time.Since(r.core.startTime))
	r.runOrEnqueue(uncontended, func(work *coreWork) {
		for i, m := range appends {
			durable := durableAppend{message: m, timing: timings[i], diskWait: diskEnd - timings[i].diskStart}
			work.durable = append(work.durable, durable)
		}
	})

	r.saved.walBytes.Add(written)
	r.maybeSaveSnapshot()
	return nil
}
