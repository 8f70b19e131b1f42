package storage

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"io"
	"path/filepath"

	"go.etcd.io/raft/v3/raftpb"
)

// recover reads the data directory and prepares it for writing. It modifies nothing until it has
// verified all files.
func (d *Disk) recover() error {
	contents, err := listDir(d.opts.FS, d.opts.Dir)
	if err != nil {
		return err
	}
	if contents.hasIdentity {
		if d.identity, err = loadIdentity(d.opts.FS, d.opts.Dir); err != nil {
			return err
		}
	}
	owner := d.identity.Node
	if owner == 0 {
		return d.initialize(contents)
	}
	if owner != d.opts.Node {
		return fmt.Errorf("%s belongs to node %d, not node %d; start the node with id=%d, or choose another directory",
			d.opts.Dir, owner, d.opts.Node, owner)
	}

	d.wal = d.newWAL()
	r := &replayer{wal: d.wal, log: NewMemory()}
	if err := r.replay(contents.segments); err != nil {
		return err
	}
	d.log = r.log

	catchUp, err := d.loadLatestSnapshot(contents.snapshots)
	if err != nil {
		return err
	}
	if d.wal.commit > d.log.lastIndex() {
		return corruptf(d.opts.Dir, "the log ends at index %d, but the commit index is %d", d.log.lastIndex(), d.wal.commit)
	}
	if err := d.repair(contents, r.tail, catchUp); err != nil {
		return err
	}
	if d.identity.Cluster == 0 {
		return d.SaveJoin()
	}
	return nil
}

func (d *Disk) newWAL() *wal {
	return &wal{
		fs:          d.walFS,
		wrapWait:    d.opts.WrapWait,
		dir:         d.opts.Dir,
		syncPolicy:  d.opts.Sync,
		segmentSize: d.opts.SegmentSize,
		incarnation: d.identity.Incarnation,
	}
}

// initialize sets up a new or abandoned directory. It creates the WAL first and the identity file
// last, so that a crash in between leaves a directory that still counts as new.
func (d *Disk) initialize(contents dirContents) error {
	d.identity = identity{Format: FormatVersion, Node: d.opts.Node, Join: hashJoin(d.opts.Join)}
	d.isNew = true
	for d.identity.Incarnation == 0 {
		var b [8]byte
		_, _ = rand.Read(b[:]) // never fails
		d.identity.Incarnation = binary.LittleEndian.Uint64(b[:])
	}
	d.wal = d.newWAL()

	if !contents.hasIdentity {
		if err := d.verifyUnused(contents); err != nil {
			return err
		}
	}

	// Remove what an interrupted initialization or the previous owner has left behind.
	leftovers := contents.tempFiles
	for _, number := range contents.segments {
		leftovers = append(leftovers, segmentName(number))
	}
	for _, index := range contents.snapshots {
		leftovers = append(leftovers, snapshotName(index))
	}
	for _, name := range leftovers {
		if err := d.opts.FS.Remove(filepath.Join(d.opts.Dir, name)); err != nil {
			return err
		}
	}

	if err := d.wal.createSegment(1, 0); err != nil {
		return err
	}
	if err := d.identity.save(d.opts.FS, d.opts.Dir); err != nil {
		return fmt.Errorf("save identity: %w", err)
	}
	d.log = NewMemory()
	return nil
}

// verifyUnused checks that a directory without an identity file holds no more than an interrupted
// initialization can leave behind, which is a first segment with only its preamble. Anything else
// means that the identity file was lost.
func (d *Disk) verifyUnused(contents dirContents) error {
	errLost := corruptf(d.opts.Dir, "it contains data, but %s is missing", identityName)
	if len(contents.snapshots) > 0 || len(contents.segments) > 1 {
		return errLost
	}
	if len(contents.segments) == 0 {
		return nil
	}

	preamble, err := d.wal.encodePreamble(1, 0)
	if err != nil {
		return err
	}
	number := contents.segments[0]
	return withFile(d.opts.FS, d.wal.path(number), func(_ File, size int64) error {
		if number != 1 || size > int64(len(preamble)) {
			return errLost
		}
		return nil
	})
}

// loadLatestSnapshot passes the latest of the given snapshots to Options.Load and reconciles the
// log with it. It returns a message that brings the WAL up to date with the snapshot, or nil if
// none is needed.
func (d *Disk) loadLatestSnapshot(indexes []uint64) (*raftpb.Message, error) {
	if len(indexes) == 0 {
		if d.log.baseIndex > 0 {
			return nil, corruptf(d.opts.Dir, "the WAL starts after index %d, but there is no snapshot", d.log.baseIndex)
		}
		return nil, nil
	}

	index := indexes[len(indexes)-1]
	path := filepath.Join(d.opts.Dir, snapshotName(index))
	d.snapshot = snapshotInfo{index: index, path: path}
	var meta *raftpb.SnapshotMetadata
	err := withFile(d.opts.FS, path, func(file File, size int64) (err error) {
		d.snapshot.size = size
		meta, err = d.opts.Load(io.NewSectionReader(file, 0, size))
		return err
	})
	switch {
	case err != nil:
		return nil, corruptf(path, "%w", err)
	case meta.GetIndex() != index:
		return nil, corruptf(path, "it contains a snapshot of index %d", meta.GetIndex())
	case index < d.log.baseIndex:
		return nil, corruptf(path, "it ends at index %d, but the WAL starts after index %d", index, d.log.baseIndex)
	}
	return d.reconcileLog(meta)
}

// reconcileLog makes the log continue after a snapshot, following the rules in the comment on Disk.
// Its result is that of loadLatestSnapshot.
func (d *Disk) reconcileLog(meta *raftpb.SnapshotMetadata) (*raftpb.Message, error) {
	w := d.wal
	catchUp := &raftpb.Message{}

	logTerm, err := d.log.Term(meta.GetIndex())
	switch {
	case err == nil && logTerm == meta.GetTerm():
		if meta.GetIndex() > d.log.baseIndex {
			if err := d.log.Compact(meta.GetIndex()); err != nil {
				return nil, err
			}
		}
		d.log.confState = meta.GetConfState()
	case meta.GetIndex() <= w.commit:
		return nil, corruptf(d.snapshot.path, "it has term %d at index %d, but the committed entry in the WAL has term %d",
			meta.GetTerm(), meta.GetIndex(), logTerm)
	default:
		catchUp.Snapshot = &raftpb.Snapshot{Metadata: meta}
		d.log.Restore(meta)
	}
	if d.log.confState == nil {
		d.log.confState = &raftpb.ConfState{}
	}

	hardState := &raftpb.HardState{Term: new(w.term), Vote: new(w.vote), Commit: new(max(w.commit, meta.GetIndex()))}
	if meta.GetTerm() > w.term {
		// Do what Raft does when it receives a message from a later term.
		hardState.Term = new(meta.GetTerm())
		hardState.Vote = new(uint64(0))
	}
	if err := d.log.Append(nil, hardState); err != nil {
		return nil, err
	}

	if catchUp.Snapshot == nil && hardState.GetTerm() == w.term && hardState.GetCommit() == w.commit {
		return nil, nil
	}
	catchUp.Term = hardState.Term
	catchUp.Vote = hardState.Vote
	catchUp.Commit = hardState.Commit
	return catchUp, nil
}

// repair makes the recovered state durable. It removes leftover files, truncates a torn tail, syncs
// all segments and appends catchUp if that is not nil.
func (d *Disk) repair(contents dirContents, tail invalidRecord, catchUp *raftpb.Message) error {
	for _, name := range contents.tempFiles {
		path := filepath.Join(d.opts.Dir, name)
		if err := d.opts.FS.Remove(path); err != nil {
			return err
		}
		d.opts.Logger.Info("removed leftover file", "file", path)
	}
	for _, index := range contents.snapshots[:max(0, len(contents.snapshots)-1)] {
		d.removeObsolete(filepath.Join(d.opts.Dir, snapshotName(index)))
	}

	for _, seg := range d.wal.segments[:len(d.wal.segments)-1] {
		if err := d.resyncSegment(seg); err != nil {
			return err
		}
	}
	if err := d.openCurrentSegment(tail); err != nil {
		return err
	}
	if err := d.wal.syncDir(); err != nil {
		return err
	}

	if catchUp == nil {
		return nil
	}
	d.opts.Logger.Info("advanced the log to the latest snapshot",
		"dir", d.opts.Dir, "index", catchUp.GetCommit(), "reset", catchUp.GetSnapshot() != nil)
	return d.wal.write([]*raftpb.Message{catchUp})
}

// resyncSegment ensures that a segment other than the current one is durable. This cannot be taken
// for granted, because replay may have read it from the page cache.
func (d *Disk) resyncSegment(seg segment) error {
	path := d.wal.path(seg.number)
	return withFile(d.opts.FS, path, func(file File, _ int64) error {
		if d.wal.syncPolicy == SyncNever {
			return nil
		}
		if err := rewriteUnproven(file, path, seg); err != nil {
			return err
		}
		if err := file.Sync(); err != nil {
			return &syncError{path: path, err: err}
		}
		return nil
	})
}

// openCurrentSegment opens the last segment for writing, truncates it after its last valid record
// and makes it durable. The WAL owns the file from then on, even if there is an error.
func (d *Disk) openCurrentSegment(tail invalidRecord) error {
	w := d.wal
	seg := w.current()
	path := w.path(seg.number)
	file, err := w.fs.Open(path)
	if err != nil {
		return err
	}
	w.file = file
	w.syncedSize = 0

	if seg.size != seg.fileSize {
		// Without truncation, a record in the old tail could become valid again once a new record of
		// the same length has replaced the torn one before it.
		if err := file.Truncate(seg.size); err != nil {
			return err
		}
		if !tail.isZeroed {
			d.opts.Logger.Warn("truncated the tail of the WAL",
				"file", path, "offset", seg.size, "bytes", seg.fileSize-seg.size, "reason", tail.reason)
		}
		seg.fileSize = seg.size
	}

	if w.syncPolicy != SyncNever {
		if err := rewriteUnproven(file, path, *seg); err != nil {
			return err
		}
	}
	return w.sync()
}

// rewriteUnproven reads and writes back the part of a segment that no record proves to be durable.
// If an fsync failed before the restart, the kernel has marked the unwritten pages as clean, and
// another fsync would skip them unless they are dirtied again.
func rewriteUnproven(file File, path string, seg segment) error {
	buf := make([]byte, min(seg.size-seg.provenSize, flushThreshold))
	for offset := seg.provenSize; offset < seg.size; offset += int64(len(buf)) {
		buf = buf[:min(seg.size-offset, int64(len(buf)))]
		if _, err := file.ReadAt(buf, offset); err != nil {
			return fmt.Errorf("rewrite %s: %w", path, err)
		}
		if _, err := file.WriteAt(buf, offset); err != nil {
			return fmt.Errorf("rewrite %s: %w", path, err)
		}
	}
	return nil
}
