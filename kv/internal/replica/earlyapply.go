package replica

import (
	"slices"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"golang.org/x/time/rate"
)

// earlyApply lets a leader apply committed entries that are not in its own WAL yet, as TiKV 8.1 can. It is
// guarded by Replica.coreLock, and is used only if the LoopPolicy asks for it.
//
// Raft applies an entry once it is committed and a MsgStorageAppendResp has reported it as stored. The
// leader adds an append to its Log and delivers that one response without waiting for the WAL. Such an
// append is called early. This goes beyond Raft's documented contract, under which all responses wait.
//
// # Safety
//
// MsgStorageAppendResp only tells Raft that it can read the entries from the Log. What is committed, and who
// is elected, depends on acknowledgments and votes. Two rules keep those truthful:
//
//   - Every other response waits for its own append and for all earlier ones, in every role, even if its
//     append has nothing to write. That includes the leader's acknowledgment to itself, so an entry is
//     committed only once a quorum has it on disk.
//   - Vote requests wait in the same way (pitfall "A candidate can win before its term is
//     durable"). A new leader's term is therefore durable, so it cannot win that term again and
//     reuse the indexes of entries that it has lost. So is the log with which it won, which Raft
//     counts as acknowledged.
//
// The WAL gets the same appends in the same order as with any other policy. After a crash, it holds a prefix
// of them that includes all that this node has acknowledged, like the WAL of a slow follower.
//
// # Restarts
//
// Three things can be ahead of the WAL, all of which cover only committed entries:
//
//   - The store is lost, and is rebuilt from the disk. A quorum of other nodes has the missing entries, so
//     this node cannot be elected, or serve a linearizable read, until it has received them again.
//   - A saved snapshot survives, and recovery restarts the log there; see storage.Disk. That discards no
//     acknowledged entry, because the WAL ends before the snapshot does.
//   - The compacted Log is lost too. The WAL's queue refers to its entries directly, and only a saved
//     snapshot truncates the WAL, so a compaction leaves no gap on disk.
//
// # A deposed leader
//
// Only a leader makes appends early. If its successor overwrites some of them, they were not committed, so
// they were not applied. The new entries follow them through the WAL, and replace them there and in the Log.
// If the successor confirms them instead, Raft finds them in the Log and has nothing to write, but by the
// first rule, the acknowledgment still waits for them.
//
// # Membership
//
// A leader may apply a change of members and then lose it in a crash. It restarts with the configuration
// that belongs to its shorter log, as a follower does that has missed the change, and no quorum has counted on
// it for more. If the leader is the only voter or one of two, every quorum includes it, so it gains nothing.
//
// # Bound
//
// Writes that have their response no longer count against Config.AdmissionBytes, so the early appends have
// their own limit; see Replica.maxEarlyBytes. Further appends become early as the WAL completes older ones,
// and their writes wait until then. A leader whose WAL stays behind gives up leadership; see handover.
type earlyApply struct {
	queue []queuedAppend // all that wait for the WAL, oldest first
	// count is the number of early appends.
	//
	// Invariant: the Log has queue[:count], and none of the others. It must get them in order.
	count int
	bytes atomic.Int64 // the size of queue[:count]; may be read without the lock

	waitLog rate.Sometimes // see Replica.countEarlyWait
}

// queuedAppend is a MsgStorageAppend that waits for the WAL.
type queuedAppend struct {
	message   *raftpb.Message
	size      int64         // an estimate of its memory in bytes, which exceeds its size in the WAL
	diskStart time.Duration // see appendTiming
}

// appendMemoryOverhead estimates the memory of a MsgStorageAppend and its responses, in bytes.
const appendMemoryOverhead = 1024

// push records an append that has been passed to the WAL.
func (e *earlyApply) push(m *raftpb.Message, diskStart time.Duration) {
	size := int64(appendMemoryOverhead)
	for _, entry := range m.GetEntries() {
		size += entryMemoryOverhead + int64(len(entry.GetData()))
	}
	e.queue = append(e.queue, queuedAppend{message: m, size: size, diskStart: diskStart})
}

// pop records that the oldest append, if any, is durable, and reports whether it was early.
func (e *earlyApply) pop() (wasEarly bool) {
	if len(e.queue) == 0 {
		return false
	}
	if wasEarly = e.count > 0; wasEarly {
		e.count--
		e.bytes.Add(-e.queue[0].size)
	}
	e.queue[0] = queuedAppend{}
	e.queue = e.queue[1:]
	return wasEarly
}

// maxEarlyBytes returns the limit on the size of the early appends. They share their entries with the Log,
// which may retain as much anyway. But unlike the Log, they cannot be released if memory runs short.
func (r *Replica) maxEarlyBytes() int64 {
	return int64(min(r.core.cfg.LogSize, uint64(r.cfg.Memory.Available()/2)))
}

// storeEarly makes as many of a leader's queued appends early as the limit allows.
func (r *Replica) storeEarly() error {
	e := &r.early
	for e.count < len(e.queue) && r.core.role == raft.StateLeader {
		next := e.queue[e.count]
		if e.bytes.Load()+next.size > r.maxEarlyBytes() {
			break
		}
		if err := r.addToLog(next.message); err != nil {
			return err
		}
		e.count++
		e.bytes.Add(next.size)
		r.core.StoredEarly(next.message, r.diskTime(time.Since(r.core.startTime))-next.diskStart)
	}
	return nil
}

// countEarlyWait counts and logs that the newest append has to wait, if maxEarlyBytes has kept it from
// becoming early.
func (r *Replica) countEarlyWait() {
	e := &r.early
	if e.count == len(e.queue) || r.core.role != raft.StateLeader {
		return
	}
	limit := r.maxEarlyBytes()
	setting := "log-retention"
	counter := &r.core.counters.EarlyRetentionReached
	if uint64(limit) < r.core.cfg.LogSize {
		setting = "memory-limit"
		counter = &r.core.counters.EarlyMemoryReached
	}
	*counter++
	e.waitLog.Do(func() {
		r.cfg.Logger.Warn("writes are waiting for the WAL despite raft-loop=early-apply; check the disk, or raise the limit",
			"limit", setting, "max_unwritten_bytes", limit)
	})
}

// StoredEarly reports that the log has a MsgStorageAppend that is not durable yet, after it has waited
// for earlier writes to the WAL for diskWait. It delivers the MsgStorageAppendResp, which the caller must
// remove from m before it calls Appended.
func (c *core) StoredEarly(m *raftpb.Message, diskWait time.Duration) {
	if i := slices.IndexFunc(m.GetResponses(), isStorageResponse); i >= 0 {
		c.recordStored(m.Responses[i].GetIndex(), diskWait)
		_ = c.rn.Step(m.Responses[i]) // never fails for this type
	}
}

func isStorageResponse(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgStorageAppendResp }
