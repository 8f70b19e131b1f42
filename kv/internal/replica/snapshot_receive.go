package replica

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"raftlab/kv"
)

// errStillInstalling keeps a node with a stalled disk from queuing one snapshot after another.
var errStillInstalling = errors.New("the node has not finished saving and loading the previous snapshot: " +
	"if this lasts, check its disk")

// SnapshotSink receives the contents of the snapshot that a MsgSnap describes, possibly over
// several resumed attempts. Only Needed is safe for concurrent use.
//
// It decodes the snapshot as it arrives, and on a node with a WAL it also writes it to a file. If
// memory runs short on such a node, the sink keeps only the file, which is loaded once the old store
// has been released.
type SnapshotSink struct {
	replica *Replica
	index   uint64
	decoder *kv.SnapshotDecoder
	file    SnapshotFile // nil without a WAL, and before the first write

	stepped bool          // Raft has seen the snapshot; guarded by Replica.coreLock
	saved   chan struct{} // closed when the file has been committed or the replica has failed
}

// AcceptSnapshot returns a sink for the snapshot that an incoming MsgSnap describes. It fails if
// the message has no snapshot index, or if the replica is still installing an earlier snapshot.
func (r *Replica) AcceptSnapshot(m *raftpb.Message) (*SnapshotSink, error) {
	s := &SnapshotSink{
		replica: r,
		index:   m.GetSnapshot().GetMetadata().GetIndex(),
		decoder: kv.NewSnapshotDecoder(),
		saved:   make(chan struct{}),
	}
	if s.index == 0 {
		return nil, errors.New("the snapshot has no index")
	}
	if s.Needed() && r.incoming.Load() != nil {
		return nil, errStillInstalling
	}
	return s, nil
}

// Write decodes the next part of the snapshot, which may be split at any byte. It fails if the data
// is malformed or cannot be written to disk.
func (s *SnapshotSink) Write(p []byte) (n int, err error) {
	cfg := &s.replica.cfg
	if cfg.WAL == nil {
		return s.decoder.Write(p)
	}

	if cfg.Memory.UnderPressure() {
		s.decoder.DiscardItems()
	}
	if _, err := s.decoder.Write(p); err != nil {
		return 0, err
	}
	if s.file == nil {
		if s.file, err = cfg.WAL.CreateSnapshot(); err != nil {
			return 0, s.checkDiskError(err)
		}
	}
	n, err = s.file.Write(p)
	return n, s.checkDiskError(err)
}

// checkDiskError returns err, and stops the replica if err is fatal according to [WAL]. Nothing else
// would notice a broken disk, because a follower that waits for a snapshot does not write its WAL.
func (s *SnapshotSink) checkDiskError(err error) error {
	if err != nil && !isShortage(err) {
		s.replica.enqueueCall(func(*core) {
			s.replica.fail(fmt.Errorf("writing the received snapshot at index %d: %w", s.index, err))
		})
	}
	return err
}

// Needed reports whether the snapshot is still ahead of this node's commit index. If it is not,
// Raft would ignore it.
func (s *SnapshotSink) Needed() bool { return s.replica.committed.Load() < s.index }

// Commit verifies the snapshot and passes it to Raft together with m, the MsgSnap of the last
// attempt. It discards the snapshot and fails if the snapshot is incomplete, corrupt or not the one
// that m describes, or if the replica has started to install another one in the meantime.
func (s *SnapshotSink) Commit(m *raftpb.Message) error {
	view, err := s.finish(m)
	if err == nil && !s.replica.incoming.CompareAndSwap(nil, s) {
		err = errStillInstalling
	}
	if err != nil {
		s.Abort()
		return err
	}

	s.decoder = nil
	s.replica.enqueueCall(func(c *core) {
		c.StepSnapshot(m, view)
		s.stepped = true
	})
	return nil
}

// finish returns the snapshot if it is complete and is the one that m describes.
func (s *SnapshotSink) finish(m *raftpb.Message) (*kv.View, error) {
	view, err := s.decoder.Finish()
	if err != nil {
		return nil, err
	}

	// Raft goes by the metadata in the message and the store by the contents, so they must agree.
	received := MetadataOf(view)
	announced := m.GetSnapshot().GetMetadata()
	if !proto.Equal(received, announced) {
		return nil, fmt.Errorf("snapshot {%v} was announced as {%v}", received, announced)
	}
	if s.file != nil {
		err = s.checkDiskError(s.file.Flush())
	}
	return view, err
}

// Abort discards the data received so far. Write and Commit must not be called afterward.
func (s *SnapshotSink) Abort() {
	s.decoder = nil
	if s.file != nil {
		s.file.Discard()
	}
}

// saveIncomingSnapshot makes the snapshot that Raft has chosen durable, even if the replica is
// stopping. It runs on the WAL goroutine.
func (r *Replica) saveIncomingSnapshot() {
	s := r.incoming.Load()
	defer close(s.saved)
	if r.failed.Load() {
		return
	}
	r.saved.lock <- struct{}{}
	defer func() { <-r.saved.lock }()
	if err := r.commitSnapshot(s.file, s.index, r.saved.walBytes.Load()); err != nil {
		r.fail(err)
	}
}

// restoreStore replaces the contents of the store with the snapshot that Raft has chosen. It runs on
// the apply goroutine.
func (r *Replica) restoreStore(view *kv.View) error {
	if index := view.State().Index; view.State().Unloaded {
		// The old store serves stale reads until the snapshot is safely on disk.
		<-r.incoming.Load().saved
		if r.failed.Load() {
			return ErrStopped
		}
		r.cfg.Logger.Info("releasing the store before loading the snapshot, because both do not fit in memory",
			"index", index)
		r.store.Unload()
		r.cfg.Memory.ReleaseViews()

		var err error
		if view, err = r.cfg.WAL.LoadSnapshot(); err != nil {
			return fmt.Errorf("loading the snapshot at index %d: %w", index, err)
		}
	}
	r.store.Restore(view)
	r.saved.size.Store(r.store.Size())
	r.applied.Store(view.State().Index)
	return nil
}

// maybeFinishIncoming makes room for the next snapshot once Raft has ignored the incoming one, or
// both the log and the store have it. The caller must hold coreLock.
func (r *Replica) maybeFinishIncoming() {
	s := r.incoming.Load()
	if s == nil || !s.stepped || r.core.isInstallingSnapshot() {
		return
	}
	s.stepped = false
	r.wg.Go(func() { // removing the file may block
		s.Abort()
		r.incoming.Store(nil)
	})
}
