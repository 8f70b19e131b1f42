package replica

import (
	"sync"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"
)

// unappliedLog tracks the size of the entries that are in the WAL but not in the store yet. The zero value
// is empty. It is safe for concurrent use.
type unappliedLog struct {
	bytes atomic.Int64 // the sum of the sizes in runs

	mu      sync.Mutex
	runs    []entryRun // in the order of the log
	applied uint64
}

// entryRun stands for consecutive entries, and counts in full until none of them is left.
type entryRun struct {
	first, last uint64
	size        int64
}

// add records consecutive entries, which replace all from the index of the first one onward. It returns
// their size in the WAL.
func (u *unappliedLog) add(entries []*raftpb.Entry) (size int64) {
	if len(entries) == 0 {
		return 0
	}
	for _, e := range entries {
		size += int64(len(e.GetData())) + maxEntryOverhead
	}
	run := entryRun{first: entries[0].GetIndex(), last: entries[len(entries)-1].GetIndex(), size: size}

	u.mu.Lock()
	defer u.mu.Unlock()
	for n := len(u.runs); n > 0 && u.runs[n-1].last >= run.first; n = len(u.runs) {
		if replaced := &u.runs[n-1]; replaced.first < run.first {
			replaced.last = run.first - 1
		} else {
			u.bytes.Add(-replaced.size)
			u.runs = u.runs[:n-1]
		}
	}
	u.runs = append(u.runs, run)
	u.bytes.Add(size)
	u.trimLocked() // a leader may apply entries before they reach its own WAL
	return size
}

// addRecovered records the entries of a log that follow index, and returns their size in the WAL.
func (u *unappliedLog) addRecovered(log Log, index uint64) (size int64, err error) {
	const runSize = 1 << 20 // so that the total shrinks steadily while they are applied
	last, err := log.LastIndex()
	for err == nil && index < last {
		var entries []*raftpb.Entry
		entries, err = log.Entries(index+1, last+1, runSize)
		size += u.add(entries)
		index += uint64(len(entries))
	}
	return size, err
}

// advance records that the store has applied the entries up to and including index.
func (u *unappliedLog) advance(index uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.applied = index
	u.trimLocked()
}

func (u *unappliedLog) trimLocked() {
	for len(u.runs) > 0 && u.runs[0].last <= u.applied {
		u.bytes.Add(-u.runs[0].size)
		if len(u.runs) == 1 {
			u.runs = u.runs[:0] // keeps the array, or each write of an idle node would allocate one
		} else {
			u.runs = u.runs[1:]
		}
	}
}

// UnappliedBytes returns the size of the entries that are in the WAL but not in the store yet, or 0 without
// a WAL. An entry stops counting only after [kv.Store.Size] includes it. UnappliedBytes does not block.
func (r *Replica) UnappliedBytes() int64 { return r.unapplied.bytes.Load() }
