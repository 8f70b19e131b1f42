package main

import (
	"context"
	"encoding/gob"
	"errors"
	"io"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
)

// timeout of a put, in each of the libraries.
const timeout = 10 * time.Second

type hashicorp struct {
	machine
	raft  *raft.Raft
	leads atomic.Bool // and has applied all of the terms before
}

func newHashicorp(c config) (store, error) {
	cfg := raft.DefaultConfig()
	cfg.LocalID = raft.ServerID(strconv.Itoa(c.id))
	cfg.LogLevel = "ERROR"
	o := c.hashicorp
	cfg.MaxAppendEntries, cfg.BatchApplyCh, cfg.CommitTimeout = o.MaxAppendEntries, o.BatchApplyCh, o.CommitTimeout
	cfg.SnapshotThreshold, cfg.SnapshotInterval = uint64(o.SnapshotThreshold), o.SnapshotInterval
	cfg.HeartbeatTimeout, cfg.LeaderLeaseTimeout = o.HeartbeatTimeout, min(cfg.LeaderLeaseTimeout, o.HeartbeatTimeout)
	var logs interface {
		raft.LogStore
		raft.StableStore
	} = raft.NewInmemStore()
	var snapshots raft.SnapshotStore = raft.NewInmemSnapshotStore()
	if c.durable {
		var err error
		if logs, err = wal.Open(c.dir); err != nil {
			return nil, err
		}
		if snapshots, err = raft.NewFileSnapshotStore(c.dir, 1, os.Stderr); err != nil {
			return nil, err
		}
	}
	transport, err := raft.NewTCPTransportWithConfig(c.peers[c.id-1], nil, &raft.NetworkTransportConfig{
		MaxPool: 3, MaxRPCsInFlight: o.MaxRPCsInFlight, Timeout: timeout, Logger: hclog.New(&hclog.LoggerOptions{Level: hclog.Error}),
	})
	if err != nil {
		return nil, err
	}
	h := &hashicorp{machine: machine{data: map[string][]byte{}}}
	if h.raft, err = raft.NewRaft(cfg, h, logs, logs, snapshots, transport); err != nil {
		return nil, err
	}
	go func() {
		for leads := range h.raft.LeaderCh() {
			h.leads.Store(leads && h.raft.Barrier(timeout).Error() == nil)
		}
	}()
	var members raft.Configuration
	for i, peer := range c.peers {
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(strconv.Itoa(i + 1)), Address: raft.ServerAddress(peer)})
	}
	return h, h.raft.BootstrapCluster(members).Error()
}

func (h *hashicorp) put(_ context.Context, key, value []byte) error {
	err := h.raft.Apply(command(key, value), timeout).Error()
	if errors.Is(err, raft.ErrNotLeader) {
		return errNotLeader
	}
	return err
}

func (h *hashicorp) get(_ context.Context, key []byte) (value []byte, found bool, err error) {
	if !h.leads.Load() || h.raft.VerifyLeader().Error() != nil {
		return nil, false, errNotLeader
	}
	value, found = h.machine.get(key)
	return value, found, nil
}

// Apply implements raft.FSM.
func (h *hashicorp) Apply(l *raft.Log) any {
	h.apply(l.Data)
	return nil
}

// Snapshot implements raft.FSM.
func (h *hashicorp) Snapshot() (raft.FSMSnapshot, error) { return snapshot(h.clone()), nil }

// Restore implements raft.FSM.
func (h *hashicorp) Restore(r io.ReadCloser) error { return errors.Join(h.restore(r), r.Close()) }

type snapshot map[string][]byte

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if err := gob.NewEncoder(sink).Encode(map[string][]byte(s)); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (snapshot) Release() {}
