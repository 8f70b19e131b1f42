package runner

import (
	"context"
	"runtime/pprof"
	"time"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/remote"
	"raftlab/bench/internal/results"
	"raftlab/internal/dial"
)

// openGenerator connects to the generator on another machine, or makes this process the generator.
func (t *trial) openGenerator(ctx context.Context) error {
	err := t.dialGenerator(ctx)
	if err == nil && t.usesExternalStore() {
		t.generator = budgetedGenerator{t.generator, t}
	}
	return err
}

func (t *trial) dialGenerator(ctx context.Context) (err error) {
	addr := t.runner.Generator
	if t.runner.Pods != nil {
		forwarded, stop, err := t.runner.Pods.ForwardGenerator(ctx)
		if err != nil {
			return err
		}
		t.closers = append(t.closers, func() error { stop(); return nil })
		addr = forwarded
	}
	if addr == "" {
		t.generator = t
		t.target, err = t.openTarget(t.newTask(remote.Measure, t.loadConfig()))
		return err
	}
	remoteGenerator, err := remote.Dial(ctx, addr)
	if err != nil {
		return err
	}
	t.generator = remoteGenerator
	if !t.variant.Settings.InProcess() {
		t.selfName = ""
	}
	t.closers = append(t.closers, remoteGenerator.Close)
	t.pprof[results.ProcessGenerator] = addr
	if t.generatorConn, err = dial.To(addr); err == nil {
		t.closers = append(t.closers, t.generatorConn.Close)
	}
	return err
}

// Run implements remote.Generator: it generates the load in this process.
func (t *trial) Run(ctx context.Context, task *remote.Task) (r *remote.Result, err error) {
	on := t.target
	// The client of a system remembers what was put.
	if task.Kind != remote.Measure && t.system.ReportsRevisions {
		if on, err = t.openTarget(task); err != nil {
			return &remote.Result{}, err
		}
	}
	asGenerator(ctx, func(ctx context.Context) { r, err = task.Run(ctx, on) })
	return r, err
}

// openTarget opens a task's target until the trial ends.
func (t *trial) openTarget(task *remote.Task) (on driver.Client, err error) {
	// Profiles count the connections' goroutines as the generator.
	asGenerator(context.Background(), func(context.Context) { on, err = driver.NewClient(task.Target, task.Options) })
	if err == nil {
		t.closers = append(t.closers, func() error {
			t.runner.addNotes(driver.Notes(on))
			return on.Close()
		})
	}
	return on, err
}

// asGenerator labels f and the goroutines it starts as the generator in profiles. Nodes have labels
// too.
func asGenerator(ctx context.Context, f func(context.Context)) {
	pprof.Do(ctx, pprof.Labels("node", results.ProcessGenerator), f)
}

// configureRuntime applies the runtime settings of a turn to this process until its result is called. Limits
// of memory and cores are for nodes that run here: the generator must not be limited.
func (r *runner) configureRuntime(group []job) func() {
	s := &r.Matrix.Variants[group[0].variant].Settings
	cfg := s.Node
	if s.InProcess() {
		return cfg.ConfigureRuntime()
	}
	rate := 0.0
	for _, j := range group {
		rate = max(rate, j.rate, r.Matrix.Variants[j.variant].Settings.Load.Rate)
	}
	cfg.MemoryLimit, cfg.GOMAXPROCS = 0, 0
	restoreProcs, restoreRest := remote.RaiseGOMAXPROCS(rate), cfg.ConfigureRuntime()
	return func() { restoreRest(); restoreProcs() }
}

// newTask returns work for the variant's own target.
func (t *trial) newTask(kind remote.Kind, cfg load.Config) *remote.Task {
	s := &t.variant.Settings
	return &remote.Task{Kind: kind, Target: s.Target, Options: t.targetOptions(s.Client.Read), Load: cfg}
}

// newBulkTask returns unmeasured work, such as preloading, by the fastest calls.
func (t *trial) newBulkTask(kind remote.Kind, cfg load.Config) *remote.Task {
	s := &t.variant.Settings
	cfg.Clients = max(1, min(256, (16<<20)/(int(s.ValueSize)+1))) // 16 MiB under way at most
	task := t.newTask(kind, cfg)
	if t.system.SupportsBatching {
		task.Options = task.Options.Batched()
	} else { // it may take no more
		task.Load.Clients = min(task.Load.Clients, s.Load.Clients)
	}
	return task
}

// bulkClients returns how many clients it takes to write or delete so many keys at the store's full speed. Small data
// sets need none beyond those of the load, which a store is sure to accept.
func (t *trial) bulkClients(keys, valueSize int) int {
	const keysPerClient, maxInFlight = 1000, 8 << 20
	limit := 256
	if t.system.SupportsBatching { // its clients share messages
		limit = 2048
	}
	return min(keys/keysPerClient, limit, maxInFlight/(valueSize+1))
}

func (t *trial) loadConfig() load.Config {
	s, m := &t.variant.Settings, t.runner.Experiment.Measure
	cfg := s.Load
	cfg.KeyPrefix, cfg.ValueSize = t.keyPrefix, int(s.ValueSize)
	// Each block has its own keys and values, so that the confidence interval over
	// blocks includes their effect.
	cfg.Seed = t.runner.Seed + uint64(t.job.repetition)
	cfg.Warmup, cfg.Duration, cfg.Interval, cfg.DrainTimeout = m.Warmup+t.extraWarmup, m.Duration, m.SeriesInterval(), drainTimeout
	if cfg.BacklogTimeout = backlogTimeout; t.runner.Matrix.HasEvents() { // which may interrupt the service for good
		cfg.DrainTimeout = backlogTimeout
		cfg.RecoveryTimeout = t.recoveryTimeout()
	}
	switch s.Op {
	case "put":
		cfg.ReadRatio = 0
	case "get":
		cfg.ReadRatio = 1
	}
	if t.runner.Verify && t.job.kind == results.TrialMeasured {
		cfg.SampledKeys = historyKeys
	}
	if t.runner.Matrix.HasEvents() {
		cfg.MaxCompletions = 4 << 20 // 32 MB
	}
	if t.job.kind == results.TrialProfile {
		cfg.Duration = m.ProfileDuration.Truncate(time.Second)
	}
	return cfg
}
