package storage

import (
	"fmt"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"raftlab/internal/metric"
)

const (
	// flushThreshold is the number of buffered bytes at which records are written to the file even
	// though more will follow.
	flushThreshold = 1 << 20

	// maxRetainedBuffer is the capacity of the largest write buffer that is reused.
	maxRetainedBuffer = 8 << 20

	// An fsync after a file has grown is slower, because it also has to commit the file system's
	// metadata. So when a write of up to maxPreallocatingWrite bytes grows a segment, it appends
	// preallocationSize zeros for later writes to overwrite. Preallocating 4 MiB was measured to gain
	// nothing and to delay that fsync.
	preallocationSize     = 1 << 20
	maxPreallocatingWrite = 256 << 10

	// pageSize is the page size of the file system. Writes end on a page boundary, because writing
	// part of a page in a recycled segment may force the kernel to read the rest of it first.
	pageSize = 4 << 10
)

// A wal is the write-ahead log. It appends messages to its last segment. A released segment moves from
// segments to retired, and is then either removed or kept in spares until it gets a new number.
//
// Disk.writeMu guards the fields that change, except for the metrics and the two queues, which are
// safe for concurrent use. That lets reclaim run under Disk.reclaimMu alone. The invariants hold from
// the end of Open until Close or a fatal error, and those about durability do not hold with SyncNever.
type wal struct {
	fs          FS
	wrapWait    waitWrapper // not part of fs, so that fsyncs can be timed inside it
	dir         string
	syncPolicy  string
	segmentSize int64
	incarnation uint64

	// segments holds the oldest segment first. The last one is the current segment. A write that finds
	// the disk full retires segments while it holds a pointer to the current one, so retiring must not
	// move the elements.
	//
	// Invariant: segments is not empty. Every segment starts with the hard state, so the term and the
	// vote survive any release.
	//
	// Invariant: every segment but the last is durable up to its size. Recovery accepts a torn write
	// only in the last one.
	segments []segment

	// retired holds the released segments whose files have yet to be reclaimed.
	//
	// Invariant: the numbers in retired, followed by those in segments, are consecutive, and so are
	// those of the files that a power loss can leave. Recovery takes a gap for corruption.
	//
	// Invariant: the maxIndex of a retired segment is at most the index of the latest durable snapshot.
	// Otherwise acknowledged entries would be lost with the file.
	retired segmentQueue

	// spares holds the files to recycle, under their old numbers. It is always empty with SyncNever.
	//
	// Invariant: the temporary name of a spare is durable. Otherwise a power loss could give the file
	// its old name back after it has been overwritten.
	spares segmentQueue

	// lowSpace turns off spares and preallocation, and makes segments smaller so that they can be
	// released sooner.
	lowSpace bool
	// waitForSpace is called when an operation fails, and reports whether to retry it. It may be nil.
	waitForSpace func(error) bool

	file File   // the current segment
	seed uint32 // checksum of the current segment's header

	// syncedSize is the durable size of the current segment, which each record repeats.
	//
	// Invariant: syncedSize <= current().size, and an fsync of that many bytes has succeeded. Otherwise
	// recovery could take a torn write for corruption.
	syncedSize int64

	// buf holds the records that have not been written yet.
	//
	// Invariant: buf belongs at offset current().size, the only place where its checksums are valid. It
	// is empty between calls of write, so it never holds an acknowledged message.
	buf []byte

	// The hard state and the bounds of the log after the last message.
	term      uint64
	vote      uint64
	commit    uint64
	baseIndex uint64 // the index before the first entry
	lastIndex uint64
	lastTerm  uint64

	bytesWritten atomic.Uint64    // since Open, not counting page padding and preallocation
	fsyncLatency metric.Histogram // in nanoseconds
	// The histogram covers the lifetime of the process, so it is slow to reveal a disk that has just
	// degraded.
	recentFsyncLatency movingMedian
	fsyncs             metric.SpanLog
	fsyncCount         atomic.Uint64
	syncTime           metric.BusyTime           // only with wrapWait
	lastActive         atomic.Pointer[time.Time] // when an fsync of entries last began or ended, or nil
}

// write appends messages. If Raft will acknowledge any of them, it makes them all durable with a
// single fsync (group commit), unless the policy is SyncNever.
func (w *wal) write(messages []*raftpb.Message) error {
	needsSync := false
	hasEntries := false
	for _, m := range messages {
		if err := w.validate(m); err != nil {
			return fmt.Errorf("%s: %w", w.dir, err)
		}
		if err := w.rotateIfFull(); err != nil {
			return err
		}
		needsSync = needsSync || w.mustSync(m)
		hasEntries = hasEntries || len(m.GetEntries()) > 0
		if err := w.append(m); err != nil {
			return err
		}
		w.updateState(m)
	}
	if !needsSync {
		return w.flush()
	}
	if hasEntries && w.syncPolicy != SyncNever {
		w.markActive()
		defer w.markActive()
	}
	return w.sync()
}

func (w *wal) markActive() { w.lastActive.Store(new(time.Now())) }

// validate rejects a message that would corrupt the log.
func (w *wal) validate(m *raftpb.Message) error {
	base := w.baseIndex
	last := w.lastIndex
	if index := m.GetSnapshot().GetMetadata().GetIndex(); index > 0 {
		if index < w.commit {
			return fmt.Errorf("snapshot index %d is below the commit index %d", index, w.commit)
		}
		base = index
		last = index
	}

	entries := m.GetEntries()
	for i, e := range entries {
		switch {
		case e.GetIndex() <= base:
			return fmt.Errorf("entry %d is before the log, which starts after index %d", e.GetIndex(), base)
		case i == 0 && e.GetIndex() > last+1:
			return fmt.Errorf("entry %d leaves a gap after the last index %d", e.GetIndex(), last)
		case i > 0 && e.GetIndex() != entries[i-1].GetIndex()+1:
			return fmt.Errorf("entries %d and %d are not consecutive", entries[i-1].GetIndex(), e.GetIndex())
		}
	}

	if m.Term == nil {
		return nil
	}
	switch {
	case m.GetTerm() < w.term:
		return fmt.Errorf("term decreases from %d to %d", w.term, m.GetTerm())
	case m.GetTerm() == w.term && w.vote != 0 && m.GetVote() != w.vote:
		return fmt.Errorf("vote in term %d changes from node %d to node %d", w.term, w.vote, m.GetVote())
	case m.GetCommit() < w.commit:
		return fmt.Errorf("commit index decreases from %d to %d", w.commit, m.GetCommit())
	}
	return nil
}

// mustSync reports whether m has to be durable before Raft's responses to it are sent. That is the
// case for everything except a new commit index (pitfall "Storage responses must wait for fsync").
func (w *wal) mustSync(m *raftpb.Message) bool {
	hasSnapshot := m.GetSnapshot().GetMetadata().GetIndex() > 0
	changesTermOrVote := m.Term != nil && (m.GetTerm() != w.term || m.GetVote() != w.vote)
	return len(m.GetEntries()) > 0 || hasSnapshot || changesTermOrVote
}

// updateState updates the hard state and the bounds of the log to reflect m.
func (w *wal) updateState(m *raftpb.Message) {
	if m.Term != nil {
		w.term = m.GetTerm()
		w.vote = m.GetVote()
		w.commit = m.GetCommit()
	}
	if meta := m.GetSnapshot().GetMetadata(); meta.GetIndex() > 0 {
		w.baseIndex = meta.GetIndex()
		w.lastIndex = meta.GetIndex()
		w.lastTerm = meta.GetTerm()
		for i := range w.segments {
			w.segments[i].maxIndex = min(w.segments[i].maxIndex, w.lastIndex)
		}
	}
	if entries := m.GetEntries(); len(entries) > 0 {
		last := entries[len(entries)-1]
		w.lastIndex = last.GetIndex()
		w.lastTerm = last.GetTerm()
		w.current().maxIndex = max(w.current().maxIndex, w.lastIndex)
	}
}

// append encodes m into the buffer, and flushes the buffer if it has become large.
func (w *wal) append(m *raftpb.Message) error {
	seg := w.current()
	buf, err := appendRecord(w.buf, w.seed, seg.size+int64(len(w.buf)), w.syncedSize, m)
	if err != nil {
		return fmt.Errorf("%s: %w", w.path(seg.number), err)
	}
	w.buf = buf
	if len(w.buf) >= flushThreshold {
		return w.flush()
	}
	return nil
}

// flush writes the buffer to the file without syncing it.
func (w *wal) flush() error {
	if len(w.buf) == 0 {
		return nil
	}
	seg := w.current()
	recordBytes := int64(len(w.buf))
	err := w.retryWhileFull(func() error {
		w.buf = w.buf[:recordBytes] // a retry may need less padding
		if w.syncPolicy != SyncNever {
			w.pad()
		}
		_, err := w.file.WriteAt(w.buf, seg.size)
		return err
	})
	if err != nil {
		return fmt.Errorf("write to %s at offset %d: %w", w.path(seg.number), seg.size, err)
	}

	seg.fileSize = max(seg.fileSize, seg.size+int64(len(w.buf)))
	seg.size += recordBytes
	exemptPreallocation(w.file, seg.size)
	w.bytesWritten.Add(uint64(recordBytes))
	w.buf = w.buf[:0]
	if cap(w.buf) > maxRetainedBuffer {
		w.buf = nil
	}
	return nil
}

// pad appends zeros to the buffer up to the next page boundary. If a small write is about to grow
// the file, it also appends the zeros that preallocate space.
func (w *wal) pad() {
	seg := w.current()
	end := seg.size + int64(len(w.buf))
	paddedEnd := roundUpToPage(end)
	growsFile := paddedEnd > seg.fileSize
	if growsFile && len(w.buf) <= maxPreallocatingWrite && !w.lowSpace {
		extra := min(preallocationSize, w.segmentSize/4)
		paddedEnd = max(paddedEnd, min(paddedEnd+extra, w.segmentSize))
	}
	w.buf = append(w.buf, make([]byte, paddedEnd-end)...)
}

func roundUpToPage(offset int64) int64 { return (offset + pageSize - 1) &^ (pageSize - 1) }

// retryWhileFull calls op, which must be idempotent, and retries it for as long as it fails because
// the disk is full.
func (w *wal) retryWhileFull(op func() error) error {
	for {
		err := op()
		if err == nil || w.waitForSpace == nil || !w.waitForSpace(err) {
			return err
		}
	}
}

// sync flushes the buffer and makes the current segment durable. With SyncNever it only flushes.
func (w *wal) sync() error {
	if err := w.flush(); err != nil {
		return err
	}
	seg := w.current()
	if w.syncPolicy == SyncNever || w.syncedSize == seg.size {
		return nil
	}
	if err := w.fsync(w.file, w.path(seg.number)); err != nil {
		return err
	}
	w.syncedSize = seg.size
	return nil
}

// fsync syncs a segment file and records the latency.
func (w *wal) fsync(file File, path string) error {
	if w.wrapWait == nil { // avoids the allocation of a closure
		return w.timeFsync(file, path)
	}
	return w.awaitDisk(func() error { return w.timeFsync(file, path) })
}

func (w *wal) timeFsync(file File, path string) error {
	start := w.fsyncs.Begin()
	err := file.Sync()
	latency := w.fsyncs.End(start)
	if err != nil {
		return &syncError{path: path, err: err}
	}
	w.fsyncCount.Add(1)
	w.fsyncLatency.Record(int64(latency))
	w.recentFsyncLatency.add(latency)
	return nil
}

// syncDir makes the names of the segments durable, unless the policy is SyncNever.
func (w *wal) syncDir() error {
	if w.syncPolicy == SyncNever {
		return nil
	}
	if err := w.awaitDisk(func() error { return w.fs.SyncDir(w.dir) }); err != nil {
		return &syncError{path: w.dir, err: err}
	}
	return nil
}

// finish prepares for a clean shutdown. It syncs the WAL, removes the spares and trims the current
// segment, so that the next recovery has nothing to clean up.
func (w *wal) finish() error {
	if err := w.sync(); err != nil {
		return err
	}
	if err := w.trimSpares(0); err != nil {
		return err
	}
	seg := w.current()
	if seg.fileSize == seg.size {
		return nil
	}
	seg.fileSize = seg.size
	return w.file.Truncate(seg.size)
}

// close closes the current segment without flushing it.
func (w *wal) close() error {
	if w.file == nil {
		return nil
	}
	file := w.file
	w.file = nil
	return file.Close()
}
