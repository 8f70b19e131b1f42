package driver

import (
	"context"
	"errors"
	"fmt"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/builtin"
	"raftlab/bench/target"
)

// Start starts the servers of the target or, in the external topology, attaches to those at
// cfg.Cluster.Endpoints. An added system receives spec, and a built-in target receives cfg.
//
// If the servers are not nil, the caller must pass them to [Driver.Adopt] and close them, even
// after an error.
func (d *Driver) Start(ctx context.Context, spec target.Cluster, cfg builtin.StartConfig) (*Servers, error) {
	if d.IsBuiltin() {
		started, err := d.builtin.Start(ctx, cfg)
		if started == nil {
			return nil, err
		}
		return &Servers{Servers: started.Servers, cluster: started.Cluster, observe: started.Observe}, err
	}
	if cfg.Cluster.Topology == cluster.External {
		return &Servers{Servers: target.Servers{Endpoints: cfg.Cluster.Endpoints}, external: true}, nil
	}

	started, err := d.System.Start(ctx, spec)
	if started != nil {
		return &Servers{Servers: *started}, err
	}
	if err == nil {
		err = errors.New("System.Start returned neither servers nor an error")
	}
	return nil, err
}

// Servers describes the running servers of a target.
type Servers struct {
	target.Servers

	external bool                // an added system at --endpoints
	cluster  *cluster.Cluster    // set only for raftkv
	observe  builtin.ObserveFunc // set only together with cluster
}

// Adopt returns a cluster that controls the servers, and a function that samples their metrics. The
// function is nil if they expose none. settings are the variant's values of System.Settings.
func (d *Driver) Adopt(s *Servers, settings any) (*cluster.Cluster, builtin.ObserveFunc) {
	if s.cluster != nil {
		return s.cluster, s.observe
	}

	var observe builtin.ObserveFunc
	if d.Observe != nil {
		observe = func(ctx context.Context, n *cluster.Node) (*target.Observation, error) {
			return d.Observe(ctx, s.connection(n.Addr, settings))
		}
	}
	findLeader := func(ctx context.Context) (int, error) {
		switch {
		case s.Leader != nil:
			return s.Leader(ctx)
		case d.Observe != nil:
			return d.observedLeader(ctx, s, settings), nil
		case len(s.Processes) == 1:
			return 1, nil
		}
		return 0, fmt.Errorf("target %s cannot identify its leader without Servers.Leader or System.Observe: "+
			"select a node by its number, such as 1", d.Name)
	}
	return cluster.Adopt(s.Endpoints, s.Processes, findLeader), observe
}

func (s *Servers) connection(endpoint string, settings any) target.Connection {
	return target.Connection{Endpoints: []string{endpoint}, Settings: settings, External: s.external}
}

// observedLeader returns the number of the leader, counting from 1, or 0 if there is none. It asks
// all nodes and picks the highest term, because a deposed leader may not know about its successor.
func (d *Driver) observedLeader(ctx context.Context, s *Servers, settings any) int {
	var leader int
	var term uint64
	for i, endpoint := range s.Endpoints {
		attemptCtx, cancel := context.WithTimeout(ctx, time.Second) // a paused node never responds
		o, err := d.Observe(attemptCtx, s.connection(endpoint, settings))
		cancel()
		if err == nil && o.IsLeader && o.Term >= term {
			leader = i + 1
			term = o.Term
		}
	}
	return leader
}
