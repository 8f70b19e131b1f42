package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/subprocess"
	"raftlab/bench/target"
	"raftlab/internal/timer"
	"raftlab/kv/setting"
)

// rival is a store whose nodes are processes on loopback.
type rival interface {
	// program returns the file name of the server, and the module whose version counts.
	program() (name, module string)
	// consistency is target.System.Consistency.
	consistency(settings any) string
	// options returns the options of the newest version of the server.
	options(n nodes) ([]option, error)
	// unknownOption returns the name of one of n.options that the server rejects as unknown; "" for none.
	unknownOption(ctx context.Context, n nodes) (string, error)
	// flags returns the command line of a node, with n.options.
	flags(n nodes, i int) ([]string, error)
	// prepare creates what the load needs, once the nodes listen. It is called until it succeeds.
	prepare(ctx context.Context, n nodes) error
	// connect opens a client to the leader, which saves a hop. At --endpoints any endpoint that serves will do.
	connect(ctx context.Context, c target.Connection) (target.Client, error)
}

// nodes holds the variables of the command lines.
type nodes struct {
	clients, peers []string // addresses by node
	dir            string
	durable        bool
	settings       any      // of the system
	defaults       any      // of its settings
	explicit       []string // see target.Cluster

	bin, version string // of the server
	options      []option
}

// find returns the server: the one that a setting such as etcd-bin names, one on PATH, or the one beside this program.
func (n *nodes) find(name string) (string, error) {
	if bin, ok := setting.Lookup(n.settings, strings.TrimSuffix(name, "-server")+"-bin"); ok && bin.String() != "" {
		return subprocess.CopyProgram(bin.String(), n.dir)
	}
	if found, err := exec.LookPath(name); err == nil {
		return found, nil
	}
	self, _ := os.Executable()
	found, err := exec.LookPath(filepath.Join(filepath.Dir(self), name))
	if err != nil {
		return "", fmt.Errorf("%s is neither on PATH nor beside this program: `make build-stores` builds it", name)
	}
	return found, nil
}

// startTime limits the start of all nodes, and the first election.
const startTime = time.Minute

func system(name, usage string, r rival, settings any) target.System {
	return target.System{
		Name: name, Usage: usage, Settings: settings,
		Start: func(ctx context.Context, c target.Cluster) (*target.Servers, error) {
			return start(ctx, r, c, settings)
		},
		Connect:       r.connect,
		Consistency:   r.consistency,
		SupportsConns: true,
	}
}

func start(ctx context.Context, r rival, c target.Cluster, defaults any) (*target.Servers, error) {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	name, module := r.program()
	n := nodes{dir: c.Dir, durable: c.Durable, settings: c.Settings, defaults: defaults, explicit: c.Explicit}
	if !c.Durable { // files too are in memory then, where the system has such a folder
		if dir, err := results.CreateMemoryDir(); err == nil {
			n.dir = dir
		}
	}
	bin, err := n.find(name)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(n.dir))
	}
	n.bin = bin
	n.version = version(ctx, bin, module)
	for range c.Nodes {
		n.clients, n.peers = append(n.clients, cluster.FreeAddress()), append(n.peers, cluster.FreeAddress())
	}
	servers := &target.Servers{Endpoints: n.clients, Close: func() error { return os.RemoveAll(n.dir) }}
	servers.Leader = func(ctx context.Context) (int, error) { return awaitLeader(ctx, r, n) }
	servers.Version = n.version
	if n.options, err = r.options(n); err != nil {
		return servers, err
	}
	if servers.Unsupported, err = n.fitOptions(ctx, r); err != nil {
		return servers, err
	}
	for i, addr := range n.clients {
		flags, err := r.flags(n, i)
		if err != nil {
			return servers, err
		}
		p, err := cluster.StartServerWithEnv(ctx, addr, n.environment(), n.bin, flags...)
		if err != nil {
			return servers, err
		}
		servers.Processes = append(servers.Processes, p)
	}
	for {
		err := serves(ctx, r, n)
		if err == nil {
			return servers, nil
		}
		if timer.Sleep(ctx, 20*time.Millisecond) != nil {
			return servers, fmt.Errorf("%s does not serve: %w", name, err)
		}
	}
}

// leaderTimeout limits one question whether a node leads.
const leaderTimeout = 500 * time.Millisecond

// awaitLeader waits until a node leads, and returns its number. It asks each node independently, because a paused
// one doesn't respond.
func awaitLeader(ctx context.Context, r rival, n nodes) (int, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	found := make(chan int, len(n.clients))
	for i, address := range n.clients {
		go func() {
			for !leads(ctx, r, target.Connection{Endpoints: []string{address}, Settings: n.settings}) {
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
		return 0, fmt.Errorf("no node leads: %w", ctx.Err())
	}
}

// leads reports whether a node leads. A client connects to a server that the run started only if it does.
func leads(ctx context.Context, r rival, node target.Connection) bool {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	client, err := r.connect(ctx, node)
	return err == nil && client.Close() == nil
}

// serves puts a key.
func serves(ctx context.Context, r rival, n nodes) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if err := r.prepare(ctx, n); err != nil {
		return err
	}
	client, err := r.connect(ctx, target.Connection{Endpoints: n.clients, Settings: n.settings})
	if err != nil {
		return err
	}
	return errors.Join(client.Put(ctx, []byte("first"), []byte("value")), client.Close())
}

// exceedsMessageLimit reports whether a gRPC server rejected a request for its size.
func exceedsMessageLimit(err error) bool {
	return err != nil && strings.Contains(err.Error(), "message larger than max")
}

// limitFor returns a round limit for requests with a value of this size, a key and their framing.
func limitFor(value setting.Size) setting.Size {
	const framing, step = 64 << 10, 1 << 20
	return (value + framing + step - 1) / step * step
}

// leastFree returns the space that is exhausted first. There must be at least one.
func leastFree(spaces []target.Space) target.Space {
	free := func(s target.Space) int64 { return cmp.Or(s.Quota, target.DefaultQuota) - s.Used }
	return slices.MinFunc(spaces, func(a, b target.Space) int { return cmp.Compare(free(a), free(b)) })
}
