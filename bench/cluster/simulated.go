package cluster

import (
	"cmp"
	"fmt"
	"time"

	"raftlab/kv/node"
)

const (
	// simulatedClientHost is the host from which [Cluster.Dial] connects.
	simulatedClientHost = "127.0.0.1"
	// simulatedMemoryLimit is the default of memory-limit in bytes. A node derives its flow-control
	// windows from that limit, so it must not be that of the machine under the simulation.
	simulatedMemoryLimit = 16 << 30
	// simulatedDrainTime lets the connection attempts of killed nodes fail. gRPC does not wait for them
	// when it closes, and synctest.Test panics if their goroutines remain.
	simulatedDrainTime = 10 * time.Second
)

// startSimulatedNode starts a node on a host of its own. The host's name is an IP address, because
// clients and nodes would ask the real DNS about any other.
func (c *Cluster) startSimulatedNode(cfg node.Config, prepare func(runner) error) (*Node, error) {
	network := c.network
	cores := c.cfg.CoresOf(cfg.ID)
	cpu := c.cfg.Meter.NewCPU(cores)
	host := fmt.Sprintf("127.1.%d.%d", cfg.ID/256, cfg.ID%256)
	network.SetCPU(host, cpu)
	cfg.Addr = host + ":1"
	cfg.PeerAddr = host + ":2"
	cfg.MemoryLimit = cmp.Or(cfg.MemoryLimit, simulatedMemoryLimit)
	opts := node.Options{
		Config:         cfg,
		ClientListener: network.Listen(cfg.Addr),
		PeerListener:   network.Listen(cfg.PeerAddr),
		ClientDial:     network.Dialer(host),
		PeerDial:       network.Dialer(host),
		UnsafeNoFsync:  true,
		DiskSeed:       new(c.cfg.Seed),
		WrapDiskWait:   cpu.Block,
		RecordingClock: cpu.Charge,

		UnsafeDiscardWAL: c.cfg.NoRestarts && cores == 0,
	}
	if cfg.HTTPAddr != "" {
		opts.Config.HTTPAddr = host + ":3"
		opts.HTTPListener = network.Listen(opts.Config.HTTPAddr)
	}

	disconnect := func() { network.Disconnect(host, false) }
	n, err := c.startLocalNode(opts, disconnect, prepare)
	if err != nil {
		disconnect()
		return nil, err
	}
	n.cpu = cpu
	return n, nil
}
