package main

import (
	"context"
	"encoding/gob"
	"errors"
	"io"
	"os"
	"strconv"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
)

// logCacheSize is the number of recent entries that Consul, Nomad and Vault keep in memory. Without
// the cache, a leader reads each entry back from its log store for every follower.
const logCacheSize = 512

// hashicorpStore implements store with hashicorp/raft.
type hashicorpStore struct {
	stateMachine
	raft     *raft.Raft
	isLeader atomic.Bool // true once this node is the leader and has applied all earlier entries
}

// The library looks for ApplyBatch at run time, and silently does without it.
var _ raft.BatchingFSM = (*hashicorpStore)(nil)

func newHashicorp(c config) (store, error) {
	storage, err := openHashicorpStorage(c)
	if err != nil {
		return nil, err
	}
	transport, err := raft.NewTCPTransportWithConfig(c.peers[c.id-1], nil, &raft.NetworkTransportConfig{
		MaxPool:         3,
		MaxRPCsInFlight: c.hashicorp.MaxRPCsInFlight,
		Timeout:         requestTimeout,
		Logger:          hclog.New(&hclog.LoggerOptions{Level: hclog.Error}),
	})
	if err != nil {
		return nil, err
	}

	h := &hashicorpStore{stateMachine: stateMachine{data: map[string][]byte{}}}
	h.raft, err = raft.NewRaft(hashicorpConfig(c), h, storage.logs, storage.stable, storage.snapshots, transport)
	if err != nil {
		return nil, err
	}
	go func() {
		for isLeader := range h.raft.LeaderCh() {
			h.isLeader.Store(isLeader && h.raft.Barrier(requestTimeout).Error() == nil)
		}
	}()

	var members raft.Configuration
	for i, peer := range c.peers {
		members.Servers = append(members.Servers, raft.Server{
			ID:      raft.ServerID(strconv.Itoa(i + 1)),
			Address: raft.ServerAddress(peer),
		})
	}
	return h, h.raft.BootstrapCluster(members).Error()
}

func hashicorpConfig(c config) *raft.Config {
	settings := c.hashicorp
	cfg := raft.DefaultConfig()
	cfg.LocalID = raft.ServerID(strconv.Itoa(c.id))
	cfg.LogLevel = "ERROR"
	cfg.MaxAppendEntries = settings.MaxAppendEntries
	cfg.BatchApplyCh = settings.BatchApplyCh
	cfg.CommitTimeout = settings.CommitTimeout
	cfg.SnapshotThreshold = uint64(settings.SnapshotThreshold)
	cfg.SnapshotInterval = settings.SnapshotInterval
	cfg.HeartbeatTimeout = settings.HeartbeatTimeout
	cfg.LeaderLeaseTimeout = min(cfg.LeaderLeaseTimeout, settings.HeartbeatTimeout)
	return cfg
}

// hashicorpStorage holds the stores that raft.NewRaft takes.
type hashicorpStorage struct {
	logs      raft.LogStore
	stable    raft.StableStore // the current term and vote
	snapshots raft.SnapshotStore
}

func openHashicorpStorage(c config) (hashicorpStorage, error) {
	if !c.durable {
		memory := raft.NewInmemStore()
		return hashicorpStorage{logs: memory, stable: memory, snapshots: raft.NewInmemSnapshotStore()}, nil
	}
	disk, err := wal.Open(c.dir)
	if err != nil {
		return hashicorpStorage{}, err
	}
	// The cache is write-through, so an append still returns only after its fsync.
	cached, err := raft.NewLogCache(logCacheSize, disk)
	if err != nil {
		return hashicorpStorage{}, err
	}
	snapshots, err := raft.NewFileSnapshotStore(c.dir, 1, os.Stderr)
	return hashicorpStorage{logs: cached, stable: disk, snapshots: snapshots}, err
}

func (h *hashicorpStore) put(_ context.Context, key, value []byte) error {
	err := h.raft.Apply(encodePut(key, value), requestTimeout).Error()
	if errors.Is(err, raft.ErrNotLeader) {
		return errNotLeader
	}
	return err
}

func (h *hashicorpStore) get(_ context.Context, key []byte) (value []byte, found bool, err error) {
	if !h.isLeader.Load() || h.raft.VerifyLeader().Error() != nil {
		return nil, false, errNotLeader
	}
	value, found = h.stateMachine.get(key)
	return value, found, nil
}

// Apply implements raft.FSM.
func (h *hashicorpStore) Apply(entry *raft.Log) any {
	h.apply(entry.Data)
	return nil
}

// ApplyBatch implements raft.BatchingFSM, as Vault does. Unlike Apply, it also receives
// configuration changes.
func (h *hashicorpStore) ApplyBatch(entries []*raft.Log) []any {
	for _, entry := range entries {
		if entry.Type == raft.LogCommand {
			h.apply(entry.Data)
		}
	}
	return make([]any, len(entries))
}

// Snapshot implements raft.FSM.
func (h *hashicorpStore) Snapshot() (raft.FSMSnapshot, error) { return snapshot(h.clone()), nil }

// Restore implements raft.FSM.
func (h *hashicorpStore) Restore(r io.ReadCloser) error { return errors.Join(h.restore(r), r.Close()) }

// snapshot implements raft.FSMSnapshot.
type snapshot map[string][]byte

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if err := gob.NewEncoder(sink).Encode(map[string][]byte(s)); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (snapshot) Release() {}
