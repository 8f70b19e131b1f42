package driver

import (
	"context"
	"errors"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/target"
	"raftlab/kv/client"
	"raftlab/kv/node"
)

// FromSystem returns the driver of a store that is described with the public API. It does not
// validate the system; [Registry.AddSystem] does.
func FromSystem(system target.System) *Driver {
	backend := systemBackend{system: &system}
	return &Driver{
		Name:  system.Name,
		Usage: system.Usage,
		Capabilities: Capabilities{
			Topologies:       []string{cluster.Processes, cluster.External},
			ExternalOnly:     system.Start == nil,
			SuspendWhenIdle:  system.SuspendWhenIdle,
			SupportsJoins:    system.SupportsJoins,
			ReportsApplied:   system.Observe != nil,
			ReportsLeader:    system.Observe != nil,
			SupportsConns:    system.SupportsConns,
			SupportsScans:    system.SupportsScans,
			StaleReads:       system.StaleReads,
			AsyncReplication: system.AsyncReplication,
		},
		Backend:          backend,
		Settings:         system.Settings,
		StartTimeout:     system.StartTimeout,
		Schemes:          system.Schemes,
		ValidateEndpoint: system.ValidateEndpoint,
		CredentialsHint:  system.CredentialsHint,
		Consistency:      system.Consistency,
		Check:            system.Check,
		ConnectionNotes:  backend.connectionNotes,
	}
}

// systemBackend implements Backend with the callbacks of a target.System.
type systemBackend struct{ system *target.System }

func (b systemBackend) Start(ctx context.Context, cfg StartConfig) (*Servers, error) {
	external := cfg.Cluster.Topology == cluster.External
	started := &target.Servers{Endpoints: cfg.Cluster.Endpoints}
	var err error
	if !external {
		c := target.Cluster{
			Nodes:    cfg.Cluster.Nodes,
			Durable:  cfg.Cluster.Node.Storage == node.StorageWAL,
			Dir:      cfg.Cluster.DataRoot,
			Settings: cfg.Settings,
			Explicit: cfg.Explicit,
		}
		started, err = b.system.Start(ctx, c)
	}
	switch {
	case started == nil && err == nil:
		return nil, errors.New("System.Start returned neither servers nor an error")
	case started == nil:
		return nil, err
	}

	s := &Servers{Servers: *started}
	if b.system.Observe == nil {
		return s, err
	}
	observe := func(ctx context.Context, endpoint string) (*target.Observation, error) {
		c := target.Connection{Endpoints: []string{endpoint}, Settings: cfg.Settings, External: external}
		return b.system.Observe(ctx, c)
	}
	s.Observe = func(ctx context.Context, n *cluster.Node) (*target.Observation, error) { return observe(ctx, n.Addr) }
	if s.Leader == nil {
		s.Leader = func(ctx context.Context) (int, error) { return observedLeader(ctx, s.Endpoints, observe), nil }
	}
	return s, err
}

// observedLeader returns the number of the leader, counting from 1, or 0 if there is none. It asks
// all nodes and picks the highest term, because a deposed leader may not know about its successor.
func observedLeader(
	ctx context.Context, endpoints []string, observe func(context.Context, string) (*target.Observation, error),
) int {
	var leader int
	var term uint64
	for i, endpoint := range endpoints {
		attemptCtx, cancel := context.WithTimeout(ctx, time.Second) // a paused node never responds
		o, err := observe(attemptCtx, endpoint)
		cancel()
		if err == nil && o.IsLeader && o.Term >= term {
			leader = i + 1
			term = o.Term
		}
	}
	return leader
}

func (b systemBackend) NewClient(cfg ClientConfig) (Client, error) {
	connection := target.Connection{
		Endpoints: cfg.Endpoints,
		Settings:  cfg.SystemSettings,
		Conns:     cfg.Conns,
		External:  cfg.External,
	}
	return newSystemClient(b.system, connection, cfg.ReadMode == client.ReadStale), nil
}

func (b systemBackend) connectionNotes(ctx context.Context, connection target.Connection) []string {
	c, err := b.system.Connect(ctx, connection)
	if err != nil || c == nil {
		return nil
	}
	defer c.Close() //nolint:errcheck // it has sent nothing
	if reporter, ok := c.(target.NoteReporter); ok {
		return reporter.Notes()
	}
	return nil
}
