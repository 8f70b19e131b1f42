package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"raftlab/internal/metric"
)

const (
	spill      = 1 << 20 // buffer size at which records are written to the file
	keepBuffer = 8 << 20 // largest buffer that is reused

	// An fsync after a file has grown must also write the file system's own journal. So
	// when a write of up to smallWrite bytes grows a segment, it adds zeros as room for
	// later writes. A larger extension, of 4 MiB, gains nothing and delays that fsync.
	extension  = 1 << 20
	smallWrite = 256 << 10

	// page is the page size of the file system. Writing part of a page in a spare may
	// first have to read the rest.
	page = 4 << 10

	// scarceSegments is how many segments take the place of one while space is scarce.
	scarceSegments = 8
)

// A segment is a file of the journal.
type segment struct {
	number uint64
	size   int64  // end of its last record
	length int64  // length of the file
	known  int64  // durable bytes according to its records; only set by recovery
	max    uint64 // highest index in the segment that the log may still contain
}

// wal appends messages to its last segment. Invariants: buf continues the segment at
// offset size. No message in buf is acknowledged. No spare can get its old name back
// after a power cut.
type wal struct {
	fs          FS
	dir         string
	policy      string
	segmentSize int64
	incarnation uint64

	segments []segment        // oldest first; the last one is open for writing
	spares   []segment        // by old number; none with SyncNever
	scarce   bool             // keep no spares, extend no file, and release space in small steps
	await    func(error) bool // waits for free space; false if another attempt is useless
	f        File             // last segment
	seed     uint32           // checksum of its header
	synced   int64            // its durable size
	buf      []byte

	// State after the last message.
	term, vote, commit             uint64
	baseIndex, lastIndex, lastTerm uint64 // base is the index before the first entry

	bytes  atomic.Uint64    // written since Open, without padding
	fsyncs metric.Histogram // their duration in nanoseconds
	// The histogram covers the whole run, so a disk that has just become slow hardly shows in it.
	recentFsyncs movingMedian
}

// movingMedian is the median of the last few durations. One goroutine at a time may add, and any may read median.
type movingMedian struct {
	last   [5]time.Duration
	count  int
	median atomic.Int64 // in nanoseconds
}

func (m *movingMedian) add(d time.Duration) {
	m.last[m.count%len(m.last)] = d
	m.count++
	window := m.last
	filled := window[:min(m.count, len(window))]
	slices.Sort(filled)
	m.median.Store(int64(filled[len(filled)/2]))
}

func (j *wal) path(number uint64) string { return filepath.Join(j.dir, segmentName(number)) }

func (j *wal) temp(number uint64) string { return j.path(number) + tempSuffix }

func (j *wal) current() *segment { return &j.segments[len(j.segments)-1] }

// write appends messages. If raft acknowledges any of them, one fsync makes all durable,
// except with SyncNever.
func (j *wal) write(messages []*raftpb.Message) error {
	due := false
	for _, m := range messages {
		if err := j.validate(m); err != nil {
			return fmt.Errorf("%s: %w", j.dir, err)
		}
		if err := j.rotate(); err != nil {
			return err
		}
		due = due || j.mustSync(m)
		if err := j.append(m); err != nil {
			return err
		}
		j.adopt(m)
	}
	if due {
		return j.sync()
	}
	return j.flush()
}

// validate rejects a message that would corrupt the log.
func (j *wal) validate(m *raftpb.Message) error {
	base, last := j.baseIndex, j.lastIndex
	if index := m.GetSnapshot().GetMetadata().GetIndex(); index > 0 {
		if index < j.commit {
			return fmt.Errorf("log restarts at %d, but %d is committed", index, j.commit)
		}
		base, last = index, index
	}
	for i, e := range m.GetEntries() {
		switch {
		case e.GetIndex() <= base:
			return fmt.Errorf("entry %d is not after %d, the start of the log", e.GetIndex(), base)
		case i == 0 && e.GetIndex() > last+1:
			return fmt.Errorf("entries from %d leave a gap: the last is %d", e.GetIndex(), last)
		case i > 0 && e.GetIndex() != m.GetEntries()[i-1].GetIndex()+1:
			return fmt.Errorf("entry %d follows entry %d", e.GetIndex(), m.GetEntries()[i-1].GetIndex())
		}
	}
	if m.Term == nil {
		return nil
	}
	switch {
	case m.GetTerm() < j.term:
		return fmt.Errorf("term goes back from %d to %d", j.term, m.GetTerm())
	case m.GetTerm() == j.term && j.vote != 0 && m.GetVote() != j.vote:
		return fmt.Errorf("vote of term %d changes from %d to %d", j.term, j.vote, m.GetVote())
	case m.GetCommit() < j.commit:
		return fmt.Errorf("commit goes back from %d to %d", j.commit, m.GetCommit())
	}
	return nil
}

// mustSync reports whether raft acknowledges anything in the message.
func (j *wal) mustSync(m *raftpb.Message) bool {
	return len(m.GetEntries()) > 0 || m.GetSnapshot().GetMetadata().GetIndex() > 0 ||
		m.Term != nil && (m.GetTerm() != j.term || m.GetVote() != j.vote)
}

// adopt applies a message to the in-memory state.
func (j *wal) adopt(m *raftpb.Message) {
	if m.Term != nil {
		j.term, j.vote, j.commit = m.GetTerm(), m.GetVote(), m.GetCommit()
	}
	if meta := m.GetSnapshot().GetMetadata(); meta.GetIndex() > 0 {
		j.baseIndex, j.lastIndex, j.lastTerm = meta.GetIndex(), meta.GetIndex(), meta.GetTerm()
		for i := range j.segments {
			j.segments[i].max = min(j.segments[i].max, j.lastIndex)
		}
	}
	if n := len(m.GetEntries()); n > 0 {
		e := m.GetEntries()[n-1]
		j.lastIndex, j.lastTerm = e.GetIndex(), e.GetTerm()
		j.current().max = max(j.current().max, j.lastIndex)
	}
}

// append encodes m into the buffer and flushes a large buffer.
func (j *wal) append(m *raftpb.Message) error {
	s := j.current()
	buf, err := appendRecord(j.buf, j.seed, s.size+int64(len(j.buf)), j.synced, m)
	if err != nil {
		return fmt.Errorf("%s: %w", j.path(s.number), err)
	}
	j.buf = buf
	if len(j.buf) >= spill {
		return j.flush()
	}
	return nil
}

// flush writes the buffer to the file.
func (j *wal) flush() error {
	if len(j.buf) == 0 {
		return nil
	}
	s := j.current()
	n := int64(len(j.buf))
	err := j.patiently(func() error {
		j.buf = j.buf[:n]
		if j.policy != SyncNever {
			j.pad()
		}
		_, err := j.f.WriteAt(j.buf, s.size)
		return err
	})
	if err != nil {
		return fmt.Errorf("write to %s at offset %d: %w", j.path(s.number), s.size, err)
	}
	s.length = max(s.length, s.size+int64(len(j.buf)))
	s.size += n
	j.bytes.Add(uint64(n))
	j.buf = j.buf[:0]
	if cap(j.buf) > keepBuffer {
		j.buf = nil
	}
	return nil
}

// patiently repeats an operation that fails because the disk is full. The operation must
// be idempotent.
func (j *wal) patiently(f func() error) error {
	for {
		if err := f(); err == nil || j.await == nil || !j.await(err) {
			return err
		}
	}
}

// pad appends zeros to the buffer, up to the end of the page. If the file grows, it adds
// the extension.
func (j *wal) pad() {
	s := j.current()
	end := s.size + int64(len(j.buf))
	to := (end + page - 1) &^ (page - 1)
	if to > s.length && len(j.buf) <= smallWrite && !j.scarce {
		to = max(to, min(to+min(extension, j.segmentSize/4), j.segmentSize))
	}
	j.buf = append(j.buf, make([]byte, to-end)...)
}

// sync writes the buffer and makes the segment durable. With SyncNever it only writes.
func (j *wal) sync() error {
	if err := j.flush(); err != nil {
		return err
	}
	s := j.current()
	if j.policy == SyncNever || j.synced == s.size {
		return nil
	}
	if err := j.fsync(j.f, j.path(s.number)); err != nil {
		return err
	}
	j.synced = s.size
	return nil
}

func (j *wal) fsync(f File, path string) error {
	start := time.Now()
	if err := f.Sync(); err != nil {
		return &syncError{path, err}
	}
	took := time.Since(start)
	j.fsyncs.Record(int64(took))
	j.recentFsyncs.add(took)
	return nil
}

// rotate starts a new segment if the current one is full.
func (j *wal) rotate() error {
	s := j.current()
	full := j.segmentSize
	if j.scarce {
		full /= scarceSegments
	}
	if s.size+int64(len(j.buf)) < full {
		return nil
	}
	if err := j.sync(); err != nil {
		return err
	}
	// The end record needs no fsync. It only helps to detect a missing segment.
	end, err := appendRecord(nil, j.seed, s.size, j.synced, nil)
	if err != nil {
		return err
	}
	old, path, size := j.f, j.path(s.number), s.size
	s.length = max(s.length, size+int64(len(end)))
	if err := j.create(s.number+1, size); err != nil {
		return err
	}
	err = j.patiently(func() error { _, err := old.WriteAt(end, size); return err })
	if err := errors.Join(err, old.Close()); err != nil {
		return fmt.Errorf("end of %s: %w", path, err)
	}
	return nil
}

// create starts a segment, in a spare file if there is one. The content becomes durable
// before the file gets its name, so the segment exists completely or not at all.
// SyncNever gives no such guarantee.
func (j *wal) create(number uint64, previous int64) error {
	b, err := j.beginning(number, previous)
	if err != nil {
		return err
	}
	s := segment{number: number, size: int64(len(b)), length: int64(len(b))}
	temp := j.temp(number)
	var f File
	if last := len(j.spares) - 1; last >= 0 {
		temp, s.length = j.temp(j.spares[last].number), j.spares[last].length
		j.spares = j.spares[:last]
		f, err = j.fs.Open(temp)
	} else {
		err = j.patiently(func() (err error) { f, err = j.fs.Create(temp); return err })
	}
	if err != nil {
		return fmt.Errorf("new segment: %w", err)
	}
	if err := j.name(f, b, temp, j.path(number)); err != nil {
		return errors.Join(err, f.Close())
	}
	j.f, j.seed, j.synced = f, segmentHeaderCRC(b), 0
	if j.policy != SyncNever {
		j.synced = s.size
	}
	j.segments = append(j.segments, s)
	j.bytes.Add(uint64(s.size))
	return nil
}

// name writes the beginning of a segment to a file and renames the file.
func (j *wal) name(f File, beginning []byte, temp, path string) error {
	if err := j.patiently(func() error { _, err := f.WriteAt(beginning, 0); return err }); err != nil {
		return fmt.Errorf("write to %s: %w", temp, err)
	}
	if j.policy != SyncNever {
		if err := j.fsync(f, temp); err != nil {
			return err
		}
	}
	if err := j.patiently(func() error { return j.fs.Rename(temp, path) }); err != nil {
		return fmt.Errorf("new segment: %w", err)
	}
	return j.syncDir()
}

// syncDir makes the file names durable, except with SyncNever.
func (j *wal) syncDir() error {
	if j.policy == SyncNever {
		return nil
	}
	if err := j.fs.SyncDir(j.dir); err != nil {
		return &syncError{j.dir, err}
	}
	return nil
}

// beginning encodes the header of a segment and its first record, which contains the
// current state.
func (j *wal) beginning(number uint64, previous int64) ([]byte, error) {
	m := &raftpb.Message{Index: new(j.lastIndex), LogTerm: new(j.lastTerm)}
	if j.term != 0 || j.vote != 0 || j.commit != 0 {
		m.Term, m.Vote, m.Commit = new(j.term), new(j.vote), new(j.commit)
	}
	b := appendSegmentHeader(nil, j.incarnation, number, previous)
	return appendRecord(b, segmentHeaderCRC(b), segmentHeaderSize, 0, m)
}

// release drops the oldest segments that have no entries after index. They become spares, since
// about as many will be filled before the next release, and surplus ones are removed. The
// folder is synced after each segment. Without that, a crash could restore an older segment and
// lose a newer one, which looks like damage, or give an overwritten spare its old name.
func (j *wal) release(index uint64) error {
	n := 0
	for n < len(j.segments)-1 && j.segments[n].max <= index {
		n++
	}
	for _, s := range j.segments[:n] {
		path := j.path(s.number)
		spare := j.policy != SyncNever && !j.scarce && len(j.spares) <= n
		var err error
		if spare {
			err = j.fs.Rename(path, j.temp(s.number))
		} else {
			err = j.fs.Remove(path)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("release up to index %d: %w", index, err)
		}
		j.segments = j.segments[1:]
		if err := j.syncDir(); err != nil {
			return err
		}
		if spare && err == nil {
			j.spares = append(j.spares, s)
		}
	}
	return nil
}

// finish makes the journal durable and tidy, so that recovery has nothing to trim or
// remove.
func (j *wal) finish() error {
	if err := j.sync(); err != nil {
		return err
	}
	if err := j.dropSpares(); err != nil {
		return err
	}
	s := j.current()
	if s.length == s.size {
		return nil
	}
	s.length = s.size
	return j.f.Truncate(s.size)
}

func (j *wal) dropSpares() error {
	for ; len(j.spares) > 0; j.spares = j.spares[1:] {
		if err := j.fs.Remove(j.temp(j.spares[0].number)); err != nil {
			return err
		}
	}
	return nil
}

func (j *wal) close() error {
	if j.f == nil {
		return nil
	}
	f := j.f
	j.f = nil
	return f.Close()
}
