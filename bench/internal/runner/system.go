package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/builtin"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/remote"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/subprocess"
	"raftlab/bench/target"
	"raftlab/kv/node"
)

// start starts the servers, or finds those that run already.
func (b *testbed) start(ctx context.Context) error {
	s := &b.variant.Settings
	b.system = driver.Lookup(s.Target)
	folder, err := filepath.Abs(b.runner.Dir.Path)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(folder, "raftlab-data-")
	if err != nil {
		return err
	}
	b.closers = append(b.closers, func() error { return os.RemoveAll(dir) })
	cfg, err := b.clusterConfig(dir)
	if err != nil {
		return err
	}
	spec := target.Cluster{
		Nodes:    s.Cluster.Nodes,
		Durable:  s.Node.Storage == node.StorageWAL,
		Dir:      dir,
		Settings: s.SystemSettings(),
		Explicit: b.explicitSettings(),
	}
	servers, err := b.system.Start(ctx, spec, builtin.StartConfig{
		Cluster:    cfg,
		Pods:       b.runner.Pods,
		Executable: b.runner.SelfBin,
		ValueSize:  int(s.ValueSize),
	})
	if servers != nil {
		err = errors.Join(err, b.adopt(servers))
	}
	if err != nil && ctx.Err() != nil && !b.system.IsBuiltin() && !load.IsPermanent(err) {
		err = fmt.Errorf("%w. If it needs more time, set System.StartTimeout", err)
	}
	if err != nil {
		return fmt.Errorf("target %s: %w", b.system.Name, err)
	}
	b.recordEnvironment()
	info := &b.runner.run.Environment.ServerInfo
	if version := b.system.Name + " " + servers.Version; servers.Version != "" && !strings.Contains(*info, version) {
		*info = strings.TrimPrefix(*info+", "+version, ", ")
	}
	return nil
}

// recordEnvironment records the environment of the variant's server processes. It warns once if the shell has
// variables that the user probably meant for them.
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

	withheld := subprocess.WithheldEnv()
	warning := fmt.Sprintf("servers don't inherit %s from the shell: use a setting such as --set gogc=400",
		strings.Join(withheld, " "))
	if len(withheld) > 0 && !slices.Contains(run.Warnings, warning) {
		b.runner.warn(warning)
	}
}

// clusterConfig describes nodes of raftlab.
func (b *testbed) clusterConfig(dir string) (cfg cluster.Config, err error) {
	s := &b.variant.Settings
	cfg = s.Cluster
	cfg.Node, cfg.DataRoot, cfg.Endpoints, cfg.Certificate = s.Node, dir, b.runner.Endpoints, b.runner.Certificate
	if cfg.Topology == cluster.Processes {
		limit := b.runner.nodeMemory
		if b.runner.Experiment.OneAtATime {
			limit = min(limit, s.StableMemoryLimit())
		}
		cfg.Node.MemoryLimit = cmp.Or(cfg.Node.MemoryLimit, limit)
	}
	if cfg.ServerBin == "" {
		cfg.ServerBin = b.runner.ServerBin
		return cfg, nil
	}
	cfg.ServerBin, err = subprocess.CopyProgram(cfg.ServerBin, dir)
	return cfg, err
}

// preloadTimeLimit limits the preload of a system if the user didn't choose the number of keys.
const preloadTimeLimit = 3 * time.Second

// preload writes the keys that the load reads, or that the user asked for. For a slow system it reduces a number of
// keys that the experiment chose for raftkv, and such a rate to a quarter of what the first trial could write.
func (t *trial) preload(ctx context.Context) error {
	l, asked := &t.variant.Settings.Load, t.runner.Experiment.IsExplicit("keys")
	if t.system.Stateless || t.variant.Settings.Op == "put" && !asked {
		return nil
	}
	task := t.newBulkTask(remote.Preload, t.loadConfig())
	task.Load.Clients = min(task.Load.Clients, 16)
	slow := !t.system.SupportsBatching // or not known to be quick enough
	switch {
	case asked:
		task.Load.Clients = max(task.Load.Clients, t.bulkClients(l.Keys, task.Load.ValueSize))
	case slow:
		task.TimeLimit = preloadTimeLimit
	}
	keys, loadRate := l.Keys, t.stored.loadRate
	if loadRate == 0 { // otherwise the previous trial has left the keys
		begin := time.Now()
		var err error
		if keys, err = t.writeKeys(ctx, task); err != nil {
			return err
		}
		loadRate = float64(keys) / time.Since(begin).Seconds()
	}
	if asked {
		t.stored.loadRate = loadRate
	}
	if !slow {
		return nil
	}
	if keys < l.Keys {
		t.warnLowered("keys", strconv.Itoa(l.Keys), strconv.Itoa(keys))
	}
	l.Keys = keys
	t.variant.Config["keys"] = strconv.Itoa(keys)
	if l.Rate == 0 || t.job.rate > 0 || t.runner.Experiment.IsExplicit("rate") {
		return nil
	}
	if t.runner.loweredRate == 0 {
		t.runner.loweredRate = max(1, min(l.Rate, math.Floor(loadRate/4)))
	}
	if t.runner.loweredRate < l.Rate {
		t.warnLowered("rate", experiment.FormatNumber(l.Rate), experiment.FormatNumber(t.runner.loweredRate))
		l.Rate = t.runner.loweredRate
	}
	t.variant.Config["rate"] = experiment.FormatNumber(l.Rate)
	return nil
}

// fullNodeGraceSeconds is how long a node has to be full before a preload gives up. A garbage collection or a snapshot may make
// room within that time.
const fullNodeGraceSeconds = 6

// writeKeys runs a preload and returns how many keys it wrote. Only a lack of progress is a timeout.
func (t *trial) writeKeys(ctx context.Context, task *remote.Task) (int, error) {
	writing, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	show := t.keyProgressReporter("loading", task.Load.Keys)
	idle := 0
	task.Load.StallTimeout = t.startTimeout()
	task.OnInterval = func(iv load.Interval) {
		show(iv)
		if idle++; iv.Operations > 0 {
			idle = 0
		}
		if idle >= fullNodeGraceSeconds { // raftkv's client retries such puts without a word
			if err := t.checkNodesFull(writing); err != nil {
				stop(load.Permanent(fmt.Errorf("preload: %w", err)))
			}
		}
	}
	made, err := t.generator.Run(writing, task)
	if cause := context.Cause(writing); err != nil && load.IsPermanent(cause) {
		err = cause
	}
	return made.KeysWritten, err
}

// checkNodesFull returns the problem of a node that has no room for writes, or nil.
func (b *testbed) checkNodesFull(ctx context.Context) error {
	if b.observe == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for _, n := range b.nodes.Nodes() {
		if seen, err := b.observe(ctx, n); err == nil && seen.Full {
			return errors.New(seen.Problem)
		}
	}
	return nil
}

// warnLowered reports, once per run and setting, that a value the user did not choose was adapted to a slow system.
func (t *trial) warnLowered(key, from, to string) {
	lowered := fmt.Sprintf("%s=%s was lowered to ", key, from)
	if slices.ContainsFunc(t.runner.run.Warnings, func(w string) bool { return strings.HasPrefix(w, lowered) }) {
		return
	}
	t.runner.warn(fmt.Sprintf("%s%s because target %s is too slow for the default; --set %s=%s keeps it",
		lowered, to, t.system.Name, key, from))
}

// mayLoseData reports whether a system may have lost data: its processes were killed, and need not keep any.
func (b *testbed) mayLoseData() bool {
	s := &b.variant.Settings
	return !b.system.PreventsAmnesia && s.Events.HasAction(experiment.ActionKill) && s.Node.Storage != node.StorageWAL
}

// adopt takes over what a system has started.
func (b *testbed) adopt(servers *driver.Servers) (err error) {
	if servers.Close != nil {
		b.closers = append(b.closers, servers.Close)
	}
	isThis := func(member procfs.ProcStat) bool { return member.PID == os.Getpid() }
	for i, p := range servers.Processes {
		if p == nil || p.PID <= 0 || slices.ContainsFunc(subprocess.Tree(p.PID), isThis) { // SIGSTOP would stop this program
			err = fmt.Errorf("process %d is none, or this program", i+1)
			servers.Processes = servers.Processes[:i] // which have to end
			break
		}
		b.pids[nodeName(uint64(i)+1)] = p.PID
	}
	if n := len(servers.Processes); n > 0 { // a service without replication starts one
		b.variant.Config["nodes"] = strconv.Itoa(n)
	}
	for _, name := range servers.Unsupported {
		delete(b.variant.Config, name)
	}
	for i, addr := range servers.PprofAddrs {
		b.pprof[nodeName(uint64(i)+1)] = addr
	}
	b.nodes, b.observe = b.system.Adopt(servers, b.variant.Settings.SystemSettings())
	b.runner.addNotes(b.nodes.Notes())
	b.variant.Settings.Cluster.Nodes = len(b.nodes.Nodes())
	b.closers = append(b.closers, b.nodes.Close)
	return err
}
