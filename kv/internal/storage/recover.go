package storage

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"go.etcd.io/raft/v3/raftpb"
)

// contents lists the files of a folder.
type contents struct {
	identity  bool
	temps     []string
	segments  []uint64 // numbers, ascending
	snapshots []uint64 // indexes, ascending
}

func list(fsys FS, dir string) (contents, error) {
	var c contents
	names, err := fsys.List(dir)
	if err != nil {
		return c, fmt.Errorf("data folder %s can't be read: %w", dir, err)
	}
	for _, name := range names {
		base, temp := strings.CutSuffix(name, tempSuffix)
		segment, isSegment := number(base, segmentPrefix, segmentName)
		snapshot, isSnapshot := number(base, snapshotPrefix, snapshotName)
		switch {
		case name == lockName || name == "lost+found":
		case temp && (base == identityName || isSegment || isSnapshot):
			c.temps = append(c.temps, name)
		case name == identityName:
			c.identity = true
		case isSegment:
			c.segments = append(c.segments, segment)
		case isSnapshot:
			c.snapshots = append(c.snapshots, snapshot)
		default:
			return c, fmt.Errorf("%s is not part of a data folder: move it away, or choose another folder",
				filepath.Join(dir, name))
		}
	}
	slices.Sort(c.segments)
	slices.Sort(c.snapshots)
	return c, nil
}

// number extracts the number from a file name. The name must be exactly as write formats
// it.
func number(name, prefix string, write func(uint64) string) (uint64, bool) {
	n, err := strconv.ParseUint(strings.TrimPrefix(name, prefix), 10, 64)
	return n, err == nil && n > 0 && write(n) == name
}

// recover reads the folder and, if it is sound, prepares it for writes.
func (d *Disk) recover() error {
	c, err := list(d.o.FS, d.o.Dir)
	if err != nil {
		return err
	}
	if c.identity {
		if d.identity, err = loadIdentity(d.o.FS, d.o.Dir); err != nil {
			return err
		}
	}
	if owner := d.identity.Node; owner == 0 {
		return d.create(c)
	} else if owner != d.o.Node {
		return fmt.Errorf("%s belongs to node %d, started as node %d: start it as node %d, or choose another folder", d.o.Dir,
			owner, d.o.Node, owner)
	}
	d.journal = d.newJournal()
	r := &replay{journal: d.journal, log: NewMemory()}
	if err := r.read(c.segments); err != nil {
		return err
	}
	d.log = r.log
	restart, err := d.place(c.snapshots)
	if err != nil {
		return err
	}
	if d.journal.commit > d.log.last() {
		return fmt.Errorf("%s is %w: the log ends at index %d, but %d is committed: %s",
			d.o.Dir, ErrCorrupt, d.log.last(), d.journal.commit, giveUp)
	}
	return d.repair(r, c, restart)
}

func (d *Disk) newJournal() *wal {
	return &wal{
		fs: d.o.FS, dir: d.o.Dir, policy: d.o.Sync, segmentSize: d.o.SegmentSize, incarnation: d.identity.Incarnation,
	}
}

// create initializes a new or abandoned folder. It writes the journal first and the identity last.
// Files without an identity come from an interrupted create, or belong to something else.
func (d *Disk) create(c contents) error {
	d.identity = identity{Format: FormatVersion, Node: d.o.Node}
	for d.identity.Incarnation == 0 {
		var b [8]byte
		_, _ = rand.Read(b[:]) // never fails
		d.identity.Incarnation = binary.LittleEndian.Uint64(b[:])
	}
	d.journal = d.newJournal()
	left, err := d.leftover(c)
	if err != nil {
		return err
	}
	for _, name := range left {
		if err := d.o.FS.Remove(filepath.Join(d.o.Dir, name)); err != nil {
			return err
		}
	}
	if err := d.journal.create(1, 0); err != nil {
		return err
	}
	if err := d.identity.save(d.o.FS, d.o.Dir); err != nil {
		return fmt.Errorf("identity: %w", err)
	}
	d.log = NewMemory()
	return nil
}

// leftover returns the files that an interrupted create or a removed node has left.
func (d *Disk) leftover(c contents) ([]string, error) {
	left := c.temps
	for _, number := range c.segments {
		left = append(left, segmentName(number))
	}
	for _, index := range c.snapshots {
		left = append(left, snapshotName(index))
	}
	if c.identity {
		return left, nil
	}
	missing := fmt.Errorf("%s is missing, but the folder is in use: %w: %s", filepath.Join(d.o.Dir, identityName),
		ErrCorrupt, giveUp)
	if len(c.snapshots) > 0 || len(c.segments) > 1 {
		return nil, missing
	}
	if len(c.segments) == 1 {
		created, err := d.journal.beginning(1, 0)
		if err != nil {
			return nil, err
		}
		err = inFile(d.o.FS, filepath.Join(d.o.Dir, segmentName(c.segments[0])), func(_ File, size int64) error {
			if c.segments[0] != 1 || size > int64(len(created)) {
				return missing
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return left, nil
}

// repair makes the recovered state durable. It removes leftovers, cuts off a torn tail
// and syncs all files, because their content may come from the page cache. After a failed
// fsync, the kernel treats the unwritten pages as clean and would skip them. So repair
// first rewrites all data that no record calls durable.
func (d *Disk) repair(r *replay, c contents, restart *raftpb.Message) error {
	fsys, dir, j := d.o.FS, d.o.Dir, d.journal
	for _, name := range c.temps {
		if err := fsys.Remove(filepath.Join(dir, name)); err != nil {
			return err
		}
		d.o.Logger.Info("removed a leftover file", "file", filepath.Join(dir, name))
	}
	for _, older := range c.snapshots[:max(0, len(c.snapshots)-1)] {
		d.discard(filepath.Join(dir, snapshotName(older)))
	}
	for i := range j.segments {
		if err := d.openSegment(r, i); err != nil {
			return err
		}
	}
	if err := j.syncDir(); err != nil {
		return err
	}
	if restart != nil {
		d.o.Logger.Info("raised the log to the newest snapshot", "dir", dir,
			"index", restart.GetCommit(), "restart", restart.GetSnapshot() != nil)
		return j.write([]*raftpb.Message{restart})
	}
	return nil
}

// openSegment trims and syncs a segment. The last one stays open.
func (d *Disk) openSegment(r *replay, i int) error {
	j := d.journal
	s := &j.segments[i]
	path := j.path(s.number)
	f, err := d.o.FS.Open(path)
	if err != nil {
		return err
	}
	last := i == len(j.segments)-1
	if last {
		j.f, j.synced = f, 0
	}
	if last && s.size != s.length {
		// Otherwise the old tail could become valid again behind a new record of the same
		// length.
		if err := f.Truncate(s.size); err != nil {
			return err
		}
		if r.reason != zeros {
			d.o.Logger.Warn(fmt.Sprintf("truncated %d bytes at offset %d", s.length-s.size, s.size), //nolint:sloglint // the figures are the message
				"file", path, "reason", r.reason)
		}
		s.length = s.size
	}
	if j.policy != SyncNever {
		if err := rewrite(f, s.known, s.size); err != nil {
			err = fmt.Errorf("write to %s: %w", path, err)
			if last {
				return err // the journal closes it
			}
			return errors.Join(err, f.Close())
		}
	}
	if last {
		return j.sync()
	}
	if j.policy != SyncNever {
		if err := f.Sync(); err != nil {
			return errors.Join(&syncError{path, err}, f.Close())
		}
	}
	return f.Close()
}

// rewrite writes a range of a file again.
func rewrite(f File, from, to int64) error {
	buf := make([]byte, min(to-from, spill))
	for ; from < to; from += int64(len(buf)) {
		buf = buf[:min(to-from, int64(len(buf)))]
		if _, err := f.ReadAt(buf, from); err != nil {
			return err
		}
		if _, err := f.WriteAt(buf, from); err != nil {
			return err
		}
	}
	return nil
}

// place continues the log from the newest snapshot. It returns the message to write for that, or
// nil.
func (d *Disk) place(indexes []uint64) (*raftpb.Message, error) {
	if len(indexes) == 0 {
		if d.log.base > 0 {
			return nil, fmt.Errorf("%s is %w: the journal starts after index %d, and there is no snapshot: %s", d.o.Dir,
				ErrCorrupt, d.log.base, giveUp)
		}
		return nil, nil
	}
	index := indexes[len(indexes)-1]
	path := filepath.Join(d.o.Dir, snapshotName(index))
	d.snapshot = snapshotInfo{index: index, path: path}
	var meta *raftpb.SnapshotMetadata
	err := inFile(d.o.FS, path, func(f File, size int64) (err error) {
		d.snapshot.size = size
		meta, err = d.o.Load(io.NewSectionReader(f, 0, size))
		return err
	})
	if err == nil && (meta.GetIndex() != index || index < d.log.base) {
		err = fmt.Errorf("it has index %d, and the journal starts after %d", meta.GetIndex(), d.log.base)
	}
	if err != nil {
		return nil, fmt.Errorf("%s is %w: %w: %s", path, ErrCorrupt, err, giveUp)
	}
	return d.goOnFrom(meta)
}

// goOnFrom continues the log from a snapshot, as described at Disk.
func (d *Disk) goOnFrom(meta *raftpb.SnapshotMetadata) (*raftpb.Message, error) {
	j, m := d.journal, &raftpb.Message{}
	term, err := d.log.Term(meta.GetIndex())
	switch {
	case err == nil && term == meta.GetTerm():
		if meta.GetIndex() > d.log.base {
			if err := d.log.Compact(meta.GetIndex()); err != nil {
				return nil, err
			}
		}
		d.log.confState = meta.GetConfState()
	case meta.GetIndex() <= j.commit:
		return nil, fmt.Errorf("%s is %w: it has index %d term %d, but the journal has committed term %d there: %s",
			d.snapshot.path, ErrCorrupt, meta.GetIndex(), meta.GetTerm(), term, giveUp)
	default:
		m.Snapshot = &raftpb.Snapshot{Metadata: meta}
		d.log.Restore(meta)
	}
	if d.log.confState == nil {
		d.log.confState = &raftpb.ConfState{}
	}
	hard := &raftpb.HardState{Term: new(j.term), Vote: new(j.vote), Commit: new(max(j.commit, meta.GetIndex()))}
	if meta.GetTerm() > j.term { // as if raft had received a message of that term
		hard.Term, hard.Vote = new(meta.GetTerm()), new(uint64(0))
	}
	if err := d.log.Append(nil, hard); err != nil {
		return nil, err
	}
	if m.Snapshot == nil && hard.GetTerm() == j.term && hard.GetCommit() == j.commit {
		return nil, nil
	}
	m.Term, m.Vote, m.Commit = hard.Term, hard.Vote, hard.Commit
	return m, nil
}
