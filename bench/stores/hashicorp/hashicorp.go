// Package hashicorp is a key-value store on github.com/hashicorp/raft, whose nodes run on the hosts of
// raftlab with the library's own NetworkTransport, or with one on gRPC.
//
// It uses only raftlab's public API. To measure a service of your own, copy this directory, replace the
// state machine, and pass [System] to raftbench.Main.
package hashicorp

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"raftlab/bench/target"
	"raftlab/kv/setting"
)

// System returns the store as the target hashicorp.
func System() target.System {
	settings := new(Settings)
	setting.SetDefaults(settings)
	return target.System{
		Name:        "hashicorp",
		Usage:       "a key-value store on hashicorp/raft, over its own TCP transport or over gRPC",
		Settings:    settings,
		StartNode:   startNode,
		Consistency: func(any) string { return "linearizable" },
		Design:      design,
	}
}

// startNode gives the library the host's network and disk.
func startNode(h *target.Host) (target.Node, error) {
	if h.Saved == nil {
		h.Saved = newDisk()
	}
	storage := h.Saved.(*disk).mount(h.Sync)
	n, err := Open(h.Settings.(*Settings), h.ID, h.Peers, streamLayer{Listener: h.Listener, host: h}, storage)
	if err != nil {
		return nil, err
	}
	n.verifyLeader = newVerifier(n.verifyLeader).verify
	return n, nil
}

// streamLayer implements raft.StreamLayer with the network of a host.
type streamLayer struct {
	net.Listener

	host *target.Host
}

func (s streamLayer) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return s.host.Dial(ctx, string(to))
}
