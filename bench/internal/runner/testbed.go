package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/subprocess"
)

// defaultStartTimeout is how long a trial's cluster may take to become ready.
const defaultStartTimeout = 30 * time.Second

// testbed holds the servers that a trial measures, and the means to observe them.
type testbed struct {
	runner  *runner
	variant experiment.Variant

	system   *driver.Driver
	launched *launch // nil until the servers have been started
	nodes    *cluster.Cluster
	observe  driver.ObserveFunc // nil if the nodes do not report their state

	generatorConn *grpc.ClientConn  // connection to a remote load generator, or nil
	pids          map[string]int    // processes whose usage is read from /proc, by name
	pprof         map[string]string // addresses that serve pprof, by process name
	selfName      string            // name of this process in the results; "" if it has no part in the trial

	closers []func() error
	// serverClosers is the number of closers, from the first, that stop the servers and remove their data.
	serverClosers int
}

// launch is the outcome of starting a variant's servers.
type launch struct {
	servers *driver.Servers // may be set in spite of err, and must then be stopped too
	err     error

	began    time.Time
	timedOut bool // the start failed after its context was done
	isUsed   bool // an earlier trial has run on the servers
}

// start starts the variant's servers, or attaches to an external cluster, unless the testbed has
// taken over a spare cluster.
func (b *testbed) start(ctx context.Context) error {
	if b.launched == nil {
		b.launched = b.launch(ctx)
		b.adoptLaunched()
	}
	if err := b.launched.err; err != nil {
		if ctx.Err() != nil && !b.system.ReadyOnStart && !load.IsPermanent(err) {
			err = fmt.Errorf("%w; %s", err, startTimeoutAdvice)
		}
		return fmt.Errorf("target %s: %w", b.system.Name, err)
	}

	b.recordEnvironment()
	b.recordVersion(b.launched.servers.Version)
	return nil
}

// launch starts the servers. It changes nothing outside the testbed, so several testbeds may launch
// concurrently. The caller must store the result in b.launched and call adoptLaunched.
func (b *testbed) launch(ctx context.Context) *launch {
	began := time.Now()
	s := &b.variant.Settings
	b.system = s.Driver()
	dataDir, err := b.createDataDir()
	if err != nil {
		return &launch{err: err, began: began}
	}
	cfg, err := b.clusterConfig(dataDir)
	if err != nil {
		return &launch{err: err, began: began}
	}

	servers, err := b.system.Start(ctx, driver.StartConfig{
		Cluster:     cfg,
		Settings:    s.SystemSettings(),
		Explicit:    b.explicitSettings(),
		Pods:        b.runner.Pods,
		Executable:  b.runner.SelfBin,
		ValueSize:   int(math.Round(s.ValueSize.Mean())),
		Clients:     s.Load.Clients,
		LargeValues: s.LargeValues(),
	})
	return &launch{servers: servers, err: err, began: began, timedOut: err != nil && ctx.Err() != nil}
}

// adoptLaunched takes ownership of the servers in b.launched, if there are any.
func (b *testbed) adoptLaunched() {
	if b.launched.servers != nil {
		b.adopt(b.launched.servers)
	}
	b.serverClosers = len(b.closers)
}

// releaseServers moves the servers to a new testbed, so that they outlive this one.
func (b *testbed) releaseServers() *testbed {
	spare := &testbed{runner: b.runner, variant: b.variant}
	spare.takeOver(b)
	spare.launched.isUsed = true
	return spare
}

// takeOver makes b, which must have no closers yet, the owner of another testbed's servers.
func (b *testbed) takeOver(other *testbed) {
	b.system = other.system
	b.launched = new(*other.launched)
	b.nodes = other.nodes
	b.observe = other.observe
	b.pids = other.pids
	b.pprof = other.pprof

	b.closers = slices.Clone(other.closers[:other.serverClosers])
	b.serverClosers = other.serverClosers
	other.closers = other.closers[other.serverClosers:]
	other.serverClosers = 0
	if b.nodes != nil {
		b.describeServers(b.launched.servers)
	}
}

const startTimeoutAdvice = "if it needs more time to start, raise start.timeout in its file, or System.StartTimeout"

// createDataDir creates a directory for the servers' data, which is removed when the trial ends.
func (b *testbed) createDataDir() (string, error) {
	dir, err := b.runner.Dir.CreateTempDir()
	if err != nil {
		return "", err
	}
	b.closers = append(b.closers, dir.Remove)
	return dir.Path, nil
}

// clusterConfig returns the configuration of a raftkv cluster that keeps its data in dataDir.
func (b *testbed) clusterConfig(dataDir string) (cluster.Config, error) {
	s := &b.variant.Settings
	cfg := s.Cluster
	cfg.Node = s.Node
	cfg.DataRoot = dataDir
	cfg.Endpoints = b.runner.Endpoints
	cfg.Certificate = b.runner.Certificate
	if cfg.Topology == cluster.Processes {
		limit := b.runner.nodeMemory
		if b.runner.groupHasStableMemory && !s.HasInserts() { // with inserts, the final size is a guess
			limit = min(limit, s.StableMemoryLimit())
		}
		cfg.Node.MemoryLimit = cmp.Or(cfg.Node.MemoryLimit, limit)
	}

	if cfg.ServerBin == "" {
		cfg.ServerBin = b.runner.ServerBin
		return cfg, nil
	}
	var err error
	cfg.ServerBin, err = subprocess.CopyProgram(cfg.ServerBin, dataDir)
	return cfg, err
}

// explicitSettings returns the names of the variant's settings that the user or the experiment set.
func (b *testbed) explicitSettings() []string {
	var names []string
	for name := range b.variant.Config {
		_, varied := b.variant.Params[name]
		fixed := slices.ContainsFunc(b.runner.Experiment.Fixed, func(f experiment.Field) bool { return f.Key == name })
		if varied || fixed {
			names = append(names, name)
		}
	}
	return names
}

// adopt takes ownership of the servers that a driver has started.
func (b *testbed) adopt(servers *driver.Servers) {
	if servers.Close != nil {
		b.closers = append(b.closers, servers.Close)
	}

	for i, p := range servers.Processes {
		b.pids[nodeName(uint64(i)+1)] = p.PID
	}
	for i, addr := range servers.PprofAddrs {
		b.pprof[nodeName(uint64(i)+1)] = addr
	}

	b.nodes = servers.Cluster
	b.observe = servers.Observe
	b.runner.addNotes(b.nodes.Notes())
	b.closers = append(b.closers, b.nodes.Close)
	b.describeServers(servers)
}

// describeServers corrects the variant's settings where its servers differ from them.
func (b *testbed) describeServers(servers *driver.Servers) {
	if n := len(servers.Processes); n > 0 { // a store without replication starts only one
		b.variant.Config["nodes"] = strconv.Itoa(n)
	}
	for _, name := range servers.Unsupported {
		delete(b.variant.Config, name)
	}
	b.recordServerNotes(servers.Notes)
	b.variant.Settings.Cluster.Nodes = len(b.nodes.Nodes())
}

// recordEnvironment records the environment variables of the variant's server processes. It warns
// if the shell has variables that the user probably intended for the servers.
func (b *testbed) recordEnvironment() {
	var variables []string
	for _, n := range b.nodes.Nodes() {
		variables = append(variables, n.Environment()...)
	}
	if len(variables) == 0 {
		return
	}
	slices.Sort(variables)
	run := b.runner.run
	i := slices.IndexFunc(run.Variants, func(v results.Variant) bool { return v.ID == b.variant.ID })
	run.Variants[i].ServerEnv = slices.Compact(variables)

	if withheld := subprocess.WithheldEnv(); len(withheld) > 0 {
		b.runner.warnOnce(fmt.Sprintf("servers don't inherit %s from the shell: use a setting such as --set gogc=400",
			strings.Join(withheld, " ")))
	}
}

// recordServerNotes records the limits of the store's durability and replication, once per run.
func (b *testbed) recordServerNotes(notes []string) {
	if b.system.AsyncReplication && len(b.nodes.Nodes()) > 1 {
		name := b.system.Name
		notes = append(slices.Clip(notes), name+" replicates asynchronously, so a failover may lose acknowledged writes")
	}
	run := b.runner.run
	for _, note := range notes {
		if !slices.Contains(run.ServerNotes, note) {
			run.ServerNotes = append(run.ServerNotes, note)
		}
	}
}

// recordVersion adds the version of the store to the run's list of server versions.
func (b *testbed) recordVersion(version string) {
	env := &b.runner.run.Environment
	entry := b.system.Name + " " + version
	if version != "" && !strings.Contains(env.ServerInfo, entry) {
		env.ServerInfo = strings.TrimPrefix(env.ServerInfo+", "+entry, ", ")
	}
}

// targetOptions returns the options with which the load generator connects to the servers.
func (b *testbed) targetOptions() driver.Options {
	s := &b.variant.Settings
	opts := s.Client
	opts.ConnsFixed = b.variant.HasFixedConns()
	opts.Clients = s.Load.Clients
	opts.Node = s.Node
	opts.Endpoints = b.nodes.Endpoints()
	opts.Certificate = b.nodes.Certificate()
	opts.SystemSettings = s.SystemSettings()
	opts.External = s.Cluster.Topology == cluster.External
	for _, n := range b.nodes.Nodes() {
		if local := n.Local(); local != nil {
			opts.LocalNodes = append(opts.LocalNodes, local)
		}
	}
	return opts
}

// cancelOnServerExit returns a context that is canceled when a server exits, with the reason for
// the exit as its cause. If exitsPlanned is true, exits are ignored. The context is also canceled if
// replication stalls; see cancelOnStall.
func (b *testbed) cancelOnServerExit(ctx context.Context, exitsPlanned bool) (context.Context, context.CancelFunc) {
	alive, cancel := context.WithCancelCause(ctx)
	b.cancelOnStall(alive, cancel)
	if !exitsPlanned {
		for _, n := range b.nodes.Nodes() {
			go func() {
				select {
				case <-n.Done():
					cancel(n.ExitError())
				case <-alive.Done():
				}
			}()
		}
	}
	return alive, func() { cancel(nil) }
}

// onClose registers a cleanup function that cannot fail.
func (b *testbed) onClose(cleanup func()) {
	b.closers = append(b.closers, func() error {
		cleanup()
		return nil
	})
}

// close runs the closers in reverse order of registration. It is safe to call more than once.
func (b *testbed) close() error {
	var errs []error
	for len(b.closers) > 0 { // a closer may register further closers
		last := len(b.closers) - 1
		closer := b.closers[last]
		b.closers = b.closers[:last]
		errs = append(errs, closer())
	}
	return errors.Join(errs...)
}
