package main

import (
	"context"
	"encoding/gob"
	"io"
	"time"

	"github.com/lni/dragonboat/v4"
	dragonconfig "github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/logger"
	"github.com/lni/dragonboat/v4/plugin/tan"
	"github.com/lni/dragonboat/v4/statemachine"
)

const (
	shardID        = 1 // the only Raft group
	requestTimeout = 10 * time.Second
)

// dragonboatStore implements store with dragonboat.
type dragonboatStore struct {
	id   uint64
	host *dragonboat.NodeHost
}

func newDragonboat(c config) (store, error) {
	loggers := []string{"config", "dragonboat", "grpc", "logdb", "raft", "rsm", "settings", "tan", "transport"}
	for _, name := range loggers {
		logger.GetLogger(name).SetLevel(logger.ERROR)
	}

	settings := c.dragonboat
	expert := dragonconfig.GetDefaultExpertConfig()
	// Tan, dragonboat's own log store, always calls fsync. Without -durable, c.dir is on a tmpfs.
	if settings.LogDB == "tan" {
		expert.LogDBFactory = tan.Factory
	}
	expert.Engine.ExecShards = uint64(settings.ExecShards)
	expert.Engine.ApplyShards = uint64(settings.ApplyShards)
	host, err := dragonboat.NewNodeHost(dragonconfig.NodeHostConfig{
		NodeHostDir:    c.dir,
		RTTMillisecond: uint64(settings.RTTMillisecond),
		RaftAddress:    c.peers[c.id-1],
		Expert:         expert,
	})
	if err != nil {
		return nil, err
	}

	members := map[uint64]dragonboat.Target{}
	for i, peer := range c.peers {
		members[uint64(i+1)] = peer
	}
	d := &dragonboatStore{id: uint64(c.id), host: host}
	cfg := dragonconfig.Config{
		ReplicaID:          d.id,
		ShardID:            shardID,
		ElectionRTT:        10,
		HeartbeatRTT:       1,
		CheckQuorum:        true,
		SnapshotEntries:    uint64(settings.SnapshotEntries),
		CompactionOverhead: uint64(settings.SnapshotEntries / 10),
	}
	if settings.EntryCompression == "snappy" {
		cfg.EntryCompressionType = dragonconfig.Snappy
	}
	return d, host.StartReplica(members, false, newDragonboatStateMachine, cfg)
}

// isLeader reports whether this node is the leader. Followers reject requests instead of letting
// dragonboat forward them, which would add a hop that hashicorp/raft does not have.
func (d *dragonboatStore) isLeader() bool {
	leader, _, known, err := d.host.GetLeaderID(shardID)
	return err == nil && known && leader == d.id
}

func (d *dragonboatStore) put(ctx context.Context, key, value []byte) error {
	if !d.isLeader() {
		return errNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout) // dragonboat requires a deadline
	defer cancel()
	_, err := d.host.SyncPropose(ctx, d.host.GetNoOPSession(shardID), encodePut(key, value))
	return err
}

func (d *dragonboatStore) get(ctx context.Context, key []byte) (value []byte, found bool, err error) {
	if !d.isLeader() {
		return nil, false, errNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	result, err := d.host.SyncRead(ctx, shardID, key)
	value, found = result.([]byte)
	return value, found, err
}

// dragonboatStateMachine implements statemachine.IStateMachine.
type dragonboatStateMachine struct{ stateMachine }

func newDragonboatStateMachine(uint64, uint64) statemachine.IStateMachine {
	return &dragonboatStateMachine{stateMachine{data: map[string][]byte{}}}
}

func (m *dragonboatStateMachine) Update(e statemachine.Entry) (statemachine.Result, error) {
	m.apply(e.Cmd)
	return statemachine.Result{}, nil
}

func (m *dragonboatStateMachine) Lookup(key any) (any, error) {
	if value, found := m.get(key.([]byte)); found {
		return value, nil
	}
	return nil, nil
}

func (m *dragonboatStateMachine) SaveSnapshot(
	w io.Writer, _ statemachine.ISnapshotFileCollection, _ <-chan struct{},
) error {
	return gob.NewEncoder(w).Encode(m.clone())
}

func (m *dragonboatStateMachine) RecoverFromSnapshot(
	r io.Reader, _ []statemachine.SnapshotFile, _ <-chan struct{},
) error {
	return m.restore(r)
}

func (m *dragonboatStateMachine) Close() error { return nil }
