package main

import (
	"context"
	"encoding/gob"
	"io"

	"github.com/lni/dragonboat/v4"
	dragonconfig "github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/logger"
	"github.com/lni/dragonboat/v4/plugin/tan"
	"github.com/lni/dragonboat/v4/statemachine"
)

const shard = 1 // the only Raft group

type dragon struct {
	id   uint64
	host *dragonboat.NodeHost
}

func newDragonboat(c config) (store, error) {
	for _, name := range []string{"config", "dragonboat", "grpc", "logdb", "raft", "rsm", "settings", "tan", "transport"} {
		logger.GetLogger(name).SetLevel(logger.ERROR)
	}
	// Tan, its own log, always calls fsync: without -durable the folder is in memory.
	o, expert := c.dragonboat, dragonconfig.GetDefaultExpertConfig()
	if o.LogDB == "tan" {
		expert.LogDBFactory = tan.Factory
	}
	expert.Engine.ExecShards, expert.Engine.ApplyShards = uint64(o.ExecShards), uint64(o.ApplyShards)
	host, err := dragonboat.NewNodeHost(dragonconfig.NodeHostConfig{
		NodeHostDir: c.dir, RTTMillisecond: uint64(o.RTTMillisecond), RaftAddress: c.peers[c.id-1], Expert: expert,
	})
	if err != nil {
		return nil, err
	}
	members := map[uint64]dragonboat.Target{}
	for i, peer := range c.peers {
		members[uint64(i+1)] = peer
	}
	d := &dragon{id: uint64(c.id), host: host}
	return d, host.StartReplica(members, false, newDragonMachine, dragonconfig.Config{
		ReplicaID: d.id, ShardID: shard, ElectionRTT: 10, HeartbeatRTT: 1, CheckQuorum: true,
		SnapshotEntries: uint64(o.SnapshotEntries), CompactionOverhead: uint64(o.SnapshotEntries / 10),
		EntryCompressionType: map[string]dragonconfig.CompressionType{"snappy": dragonconfig.Snappy}[o.EntryCompression],
	})
}

// leads keeps followers from forwarding: that would be another hop than with hashicorp/raft.
func (d *dragon) leads() bool {
	leader, _, known, err := d.host.GetLeaderID(shard)
	return err == nil && known && leader == d.id
}

func (d *dragon) put(ctx context.Context, key, value []byte) error {
	if !d.leads() {
		return errNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, timeout) // it demands a deadline
	defer cancel()
	_, err := d.host.SyncPropose(ctx, d.host.GetNoOPSession(shard), command(key, value))
	return err
}

func (d *dragon) get(ctx context.Context, key []byte) (value []byte, found bool, err error) {
	if !d.leads() {
		return nil, false, errNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	answer, err := d.host.SyncRead(ctx, shard, key)
	value, found = answer.([]byte)
	return value, found, err
}

// dragonMachine implements statemachine.IStateMachine.
type dragonMachine struct{ machine }

func newDragonMachine(uint64, uint64) statemachine.IStateMachine {
	return &dragonMachine{machine{data: map[string][]byte{}}}
}

func (m *dragonMachine) Update(e statemachine.Entry) (statemachine.Result, error) {
	m.apply(e.Cmd)
	return statemachine.Result{}, nil
}

func (m *dragonMachine) Lookup(key any) (any, error) {
	if value, found := m.get(key.([]byte)); found {
		return value, nil
	}
	return nil, nil
}

func (m *dragonMachine) SaveSnapshot(w io.Writer, _ statemachine.ISnapshotFileCollection, _ <-chan struct{}) error {
	return gob.NewEncoder(w).Encode(m.clone())
}

func (m *dragonMachine) RecoverFromSnapshot(r io.Reader, _ []statemachine.SnapshotFile, _ <-chan struct{}) error {
	return m.restore(r)
}

func (m *dragonMachine) Close() error { return nil }
