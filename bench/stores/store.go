package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
	"raftlab/internal/timer"
)

const (
	// startTimeout limits the startup of all nodes, including the first election.
	startTimeout = time.Minute
	// leaderProbeTimeout limits one check of whether a node is the leader.
	leaderProbeTimeout = 500 * time.Millisecond
)

// store is a replicated store whose nodes run as child processes on the loopback interface.
type store interface {
	// program returns the name of the server's executable, and the Go module whose version is
	// reported for it.
	program() (name, module string)
	// consistency implements target.System.Consistency.
	consistency(settings any) string
	// serverOptions returns the options to pass to the newest version of the server.
	serverOptions(d deployment) ([]serverOption, error)
	// unknownOption returns the name of an option in d.options that the server does not recognize,
	// or "" if it recognizes all of them.
	unknownOption(ctx context.Context, d deployment) (string, error)
	// commandLine returns the arguments of the node with index i, which apply d.options.
	commandLine(d deployment, i int) ([]string, error)
	// prepare creates whatever the load needs once the nodes are listening. It is retried until it
	// succeeds.
	prepare(ctx context.Context, d deployment) error
	// connect opens a client to the leader, which saves a hop. At --endpoints, it falls back to any
	// endpoint that serves requests.
	connect(ctx context.Context, c target.Connection) (target.Client, error)
}

func newSystem(name, usage string, s store, defaults any) target.System {
	return target.System{
		Name:     name,
		Usage:    usage,
		Settings: defaults,
		Start: func(ctx context.Context, c target.Cluster) (*target.Servers, error) {
			return startStore(ctx, s, c, defaults)
		},
		Connect:       s.connect,
		Consistency:   s.consistency,
		SupportsConns: true,
	}
}

// startStore implements target.System.Start.
func startStore(ctx context.Context, s store, c target.Cluster, defaults any) (*target.Servers, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()

	d := deployment{dir: c.Dir, durable: c.Durable, settings: c.Settings, defaults: defaults, explicit: c.Explicit}
	removeData := func() error { return nil } // raftbench removes c.Dir
	if !c.Durable {
		// Some stores always write files. Keep those in memory too, if there is a tmpfs.
		if dir, err := results.CreateMemoryDir(); err == nil {
			d.dir = dir.Path
			removeData = dir.Remove
		}
	}
	name, module := s.program()
	var err error
	if d.bin, err = d.findServer(name); err != nil {
		return nil, errors.Join(err, removeData())
	}
	d.version = serverVersion(ctx, d.bin, module)
	for i := range c.Nodes {
		d.clientAddrs = append(d.clientAddrs, cluster.FreeAddress())
		d.peerAddrs = append(d.peerAddrs, cluster.FreeAddress())
		advertised, err := c.Advertise(i+1, d.peerAddrs[i])
		if err != nil {
			return nil, errors.Join(err, removeData())
		}
		d.advertisedAddrs = append(d.advertisedAddrs, advertised)
	}

	servers := &target.Servers{
		Endpoints: d.clientAddrs,
		Version:   d.version,
		Leader:    func(ctx context.Context) (int, error) { return waitForLeader(ctx, s, d) },
		Close:     removeData,
	}
	if d.options, err = s.serverOptions(d); err != nil {
		return servers, err
	}
	if servers.Unsupported, err = d.negotiateOptions(ctx, s); err != nil {
		return servers, err
	}
	for i, addr := range d.clientAddrs {
		args, err := s.commandLine(d, i)
		if err != nil {
			return servers, err
		}
		p, err := cluster.StartServerWithEnv(ctx, addr, d.environment(), d.bin, args...)
		if err != nil {
			return servers, err
		}
		servers.Processes = append(servers.Processes, p)
	}

	for {
		err := checkReady(ctx, s, d)
		if err == nil {
			return servers, nil
		}
		if timer.Sleep(ctx, 20*time.Millisecond) != nil {
			return servers, fmt.Errorf("%s did not become ready: %w", name, err)
		}
	}
}

// checkReady prepares the store and checks that it accepts a put.
func checkReady(ctx context.Context, s store, d deployment) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if err := s.prepare(ctx, d); err != nil {
		return err
	}
	client, err := s.connect(ctx, target.Connection{Endpoints: d.clientAddrs, Settings: d.settings})
	if err != nil {
		return err
	}
	return errors.Join(client.Put(ctx, []byte("first"), []byte("value")), client.Close())
}

// waitForLeader waits until a node is the leader, and returns its number, counting from 1. It polls
// the nodes concurrently, because a paused node does not respond.
func waitForLeader(ctx context.Context, s store, d deployment) (int, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	found := make(chan int, len(d.clientAddrs))
	for i, address := range d.clientAddrs {
		go func() {
			for !isLeader(ctx, s, target.Connection{Endpoints: []string{address}, Settings: d.settings}) {
				if timer.Sleep(ctx, 10*time.Millisecond) != nil {
					return
				}
			}
			found <- i + 1
		}()
	}
	select {
	case number := <-found:
		return number, nil
	case <-ctx.Done():
		return 0, fmt.Errorf("no node is the leader: %w", ctx.Err())
	}
}

// isLeader reports whether a node that the run has started is the leader. It relies on connect,
// which fails for such a node if it is a follower.
func isLeader(ctx context.Context, s store, node target.Connection) bool {
	ctx, cancel := context.WithTimeout(ctx, leaderProbeTimeout)
	defer cancel()
	client, err := s.connect(ctx, node)
	return err == nil && client.Close() == nil
}
