package runner

import (
	"context"
	"runtime/pprof"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/kube"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/remote"
	"raftlab/bench/internal/results"
	"raftlab/internal/dial"
)

// openGenerator sets up the trial's load generator, which is either remote or this process. For an
// external store, it wraps the load generator to enforce the run's SpaceBudget.
func (t *trial) openGenerator(ctx context.Context) error {
	if err := t.connectGenerator(ctx); err != nil {
		return err
	}
	if t.usesExternalStore() {
		t.generator = budgetedGenerator{Generator: t.generator, trial: t}
	}
	return nil
}

func (t *trial) connectGenerator(ctx context.Context) (err error) {
	addr := t.runner.Generator
	if t.runner.Pods != nil {
		forwardedAddr, stop, err := t.runner.Pods.ForwardGenerator(ctx)
		if err != nil {
			return err
		}
		t.onClose(stop)
		addr = forwardedAddr
	}
	if addr == "" {
		t.generator = t
		t.target, err = t.openTarget(t.newTask(remote.Measure, t.loadConfig()))
		return err
	}

	client, err := remote.Dial(ctx, addr)
	if err != nil {
		return err
	}
	t.generator = client
	t.closers = append(t.closers, client.Close)
	if !t.variant.Settings.InProcess() {
		t.selfName = ""
	}
	t.pprof[results.ProcessGenerator] = addr
	if t.generatorConn, err = dial.To(addr); err != nil {
		return err
	}
	t.closers = append(t.closers, t.generatorConn.Close)
	return nil
}

// podEnvironment returns the environment of the pod that runs the load generator.
func podEnvironment(ctx context.Context, pods *kube.Pods) (results.Environment, error) {
	ctx, cancel := context.WithTimeout(ctx, defaultStartTimeout)
	defer cancel()
	addr, stop, err := pods.ForwardGenerator(ctx)
	if err != nil {
		return results.Environment{}, err
	}
	defer stop()
	client, err := remote.Dial(ctx, addr)
	if err != nil {
		return results.Environment{}, err
	}
	env := client.Environment
	env.Machines = pods.NumHosts()
	return env, client.Close()
}

// Run implements remote.Generator by running the task in this process.
func (t *trial) Run(ctx context.Context, task *remote.Task) (result *remote.Result, err error) {
	// Unmeasured tasks get a client of their own, with their own options. A client that infers
	// revisions must be reused instead, because only it remembers the values that were put.
	tgt := t.target
	if task.Kind != remote.Measure && t.system.ReportsRevisions {
		if tgt, err = t.openTarget(task); err != nil {
			return &remote.Result{}, err
		}
	}
	asGenerator(ctx, func(ctx context.Context) { result, err = task.Run(ctx, tgt) })
	return result, err
}

// openTarget opens the target of a task. It stays open until the trial ends.
func (t *trial) openTarget(task *remote.Task) (tgt driver.Client, err error) {
	// The goroutines of the connections are part of the load generator.
	asGenerator(context.Background(), func(context.Context) { tgt, err = t.system.NewClient(task.Options) })
	if err == nil {
		t.closers = append(t.closers, func() error {
			t.runner.addNotes(driver.Notes(tgt, task.Options))
			return tgt.Close()
		})
	}
	return tgt, err
}

// asGenerator calls fn with a pprof label that attributes it, and the goroutines that it starts, to
// the load generator. In-process nodes use the same label key.
func asGenerator(ctx context.Context, fn func(context.Context)) {
	pprof.Do(ctx, pprof.Labels("node", results.ProcessGenerator), fn)
}

// configureRuntime applies a group's Go runtime settings to this process, and returns a function
// that restores them. The memory limit and GOMAXPROCS apply only if the nodes run in this process,
// because the load generator must not be the bottleneck.
func (r *runner) configureRuntime(group []job) (restore func()) {
	s := &r.Matrix.Variants[group[0].variant].Settings
	cfg := s.Node
	if s.InProcess() {
		return cfg.ConfigureRuntime()
	}

	maxRate := 0.0
	for _, j := range group {
		maxRate = max(maxRate, j.rate, r.Matrix.Variants[j.variant].Settings.Load.Rate)
	}
	cfg.MemoryLimit = 0
	cfg.GOMAXPROCS = 0
	restoreProcs := remote.RaiseGOMAXPROCS(maxRate)
	restoreSettings := cfg.ConfigureRuntime()
	return func() {
		restoreSettings()
		restoreProcs()
	}
}

// newTask returns a task that uses the variant's target with the variant's client settings.
func (t *trial) newTask(kind remote.Kind, cfg load.Config) *remote.Task {
	return &remote.Task{Kind: kind, Target: t.variant.Settings.Target, Options: t.targetOptions(), Load: cfg}
}

// newBulkTask returns an unmeasured task, such as a preload, that uses the fastest client settings
// that the target supports.
func (t *trial) newBulkTask(kind remote.Kind, cfg load.Config) *remote.Task {
	const (
		maxClients       = 256
		maxBytesInFlight = 16 << 20
	)
	s := &t.variant.Settings
	cfg.Clients = max(1, min(maxClients, maxBytesInFlight/(s.MeanValueSize()+1)))
	task := t.newTask(kind, cfg)
	if t.system.SupportsBatching {
		task.Options = task.Options.Batched()
	} else { // the store may not accept more clients than the measured load has
		task.Load.Clients = min(task.Load.Clients, s.Load.Clients)
	}
	return task
}

// bulkClients returns the number of clients needed to write or delete a data set at the store's
// full throughput. For a small data set, it is lower than the number of clients of the measured
// load, which the store is known to accept.
func (t *trial) bulkClients(keys, valueSize int) int {
	const (
		keysPerClient    = 1000
		maxBytesInFlight = 8 << 20
	)
	if t.system.Evicts && t.usesExternalStore() { // the budget has room only for the measured clients
		return 0
	}
	maxClients := 256
	if t.system.SupportsBatching { // with client-side batching, clients are cheap
		maxClients = 2048
	}
	return min(keys/keysPerClient, maxClients, maxBytesInFlight/(valueSize+1))
}

// loadConfig returns the configuration of the trial's measured load.
func (t *trial) loadConfig() load.Config {
	s := &t.variant.Settings
	measure := t.runner.Experiment.Measure
	cfg := s.LoadConfig()
	cfg.KeyPrefix = t.keyPrefix
	cfg.Throttle = t.throttle
	cfg.InsertedKeys = t.insertedKeys
	// Each repetition has different keys and values, so that the confidence interval across
	// repetitions includes their effect.
	cfg.Seed = t.runner.Seed + uint64(t.job.repetition)

	cfg.Warmup = measure.Warmup + t.extraWarmup
	cfg.Duration = measure.Duration
	if plan := t.job.profile; plan != nil {
		cfg.Warmup += plan.heapWarmup
		cfg.Duration = plan.window
	}
	cfg.Interval = measure.SeriesInterval()
	cfg.DrainTimeout = drainTimeout
	cfg.BacklogTimeout = backlogTimeout

	if t.runner.Matrix.HasEvents() {
		cfg.DrainTimeout = backlogTimeout // an event may take the cluster down permanently
		cfg.RecoveryTimeout = t.recoveryTimeout()
		cfg.MaxCompletions = 4 << 20 // 64 MiB
	}
	if t.runner.Verify && t.job.kind == results.TrialMeasured {
		cfg.SampledKeys = historyKeys
	}
	return cfg
}
