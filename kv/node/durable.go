package node

import (
	"errors"
	"fmt"
	"io"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"raftlab/internal/timer"
	"raftlab/kv"
	"raftlab/kv/internal/replica"
	"raftlab/kv/internal/storage"
)

// recover restores the store from the last snapshot and returns the log after it. Without a
// data folder, the log is empty.
func (n *Node) recover(fs storage.FS) (*storage.Memory, error) {
	if n.cfg.Storage != StorageWAL {
		return storage.NewMemory(), nil
	}
	var err error
	snapshot := uint64(0)
	n.disk, err = storage.Open(storage.Options{
		Dir: n.cfg.DataDir, FS: fs, Sync: n.cfg.Sync, Node: n.cfg.ID, Logger: n.log,
		Load: func(data io.Reader) (*raftpb.SnapshotMetadata, error) {
			decoder := kv.NewSnapshotDecoder()
			if _, err := io.Copy(decoder, data); err != nil {
				return nil, err
			}
			view, err := decoder.Finish()
			if err != nil {
				return nil, err
			}
			n.store.Restore(view)
			snapshot = view.State().Index
			return replica.MetadataOf(view), nil
		},
	})
	if err != nil {
		return nil, fmt.Errorf("data-dir: %w", err)
	}
	log := n.disk.Log()
	first, _ := log.FirstIndex()
	last, _ := log.LastIndex()
	n.log.Info("recovered", "data_dir", n.cfg.DataDir, "snapshot_index", snapshot,
		"first_index", first, "last_index", last, "log_bytes", log.Bytes())
	if last == 0 && n.disk.ClusterID() != 0 {
		n.log.Warn("the data folder has lost its log: if no node of the cluster has the data, delete the folders of all",
			"data_dir", n.cfg.DataDir, "cluster", fmt.Sprintf("%016x", n.disk.ClusterID()))
	}
	return log, nil
}

// raiseLeasePromise records a longer promise than the last run's before the replica makes it.
func (n *Node) raiseLeasePromise(promise time.Duration) error {
	if promise <= n.disk.LeasePromise() {
		return nil
	}
	if err := n.disk.SetLeasePromise(promise); err != nil {
		return fmt.Errorf("data-dir: recording the election timeout (tick %s, election-ticks %d): %w",
			n.cfg.Tick, n.cfg.ElectionTicks, err)
	}
	return nil
}

// lowerLeasePromise records a shorter promise than the last run's once that has expired. Until then, another
// restart has to wait for the longer one again.
func (n *Node) lowerLeasePromise() {
	cfg := n.cfg.replicaConfig()
	former := n.disk.LeasePromise()
	if former <= cfg.LeasePromise() {
		return
	}
	n.log.Info("the election timeout was longer before the restart: delaying elections until any lease has expired",
		"delay", former)
	if timer.Sleep(n.life, former) != nil {
		return
	}
	if err := n.disk.SetLeasePromise(cfg.LeasePromise()); err != nil {
		n.log.Warn("the shorter election timeout was not recorded, so the next start delays elections again",
			"error", err)
	}
}

// journal adapts storage.Disk to replica.WAL.
type journal struct{ *storage.Disk }

// SaveSnapshot implements replica.WAL.
func (j journal) SaveSnapshot(meta *raftpb.SnapshotMetadata, write func(io.Writer) error) error {
	err := j.Disk.SaveSnapshot(meta, write)
	if errors.Is(err, storage.ErrNoSpace) {
		return fmt.Errorf("the disk is %w: %w", replica.ErrFull, err)
	}
	return err
}

func (n *Node) closeDisk() error {
	if n.disk == nil {
		return nil
	}
	return n.disk.Close()
}
