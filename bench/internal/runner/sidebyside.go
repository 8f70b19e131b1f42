package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/internal/process"
)

// Shared machines change their speed between two trials by more than most settings do. So the
// clusters of a block are up together, and the load moves between them in slices, in random order.
// Clusters that wait are stopped: their heartbeats would take CPU time from the others.

const (
	minSliceLength = 100 * time.Millisecond
	// minSlices of a trial, even if operations are so slow that a slice has only some of them.
	minSlices = 4
	// The first operations of a slice meet cold caches and all begin at once. So a slice skips
	// three response times, and has at least twenty.
	skipLatencies, sliceLatencies = 3, 20
	minSkip                       = 15 * time.Millisecond
	// shortReadBackTime limits the reading back of keys, once in each block.
	shortReadBackTime = 100 * time.Millisecond
)

// needsSequentialTrials reports whether each variant needs the machine for itself: for planned events, memory, or
// nodes and load that this process can't stop.
func (o *Options) needsSequentialTrials() bool {
	return o.SLO != nil || o.Pods != nil || o.Generator != "" ||
		o.Experiment.Metric == results.MetricMemoryRatio || o.Matrix.HasEvents() ||
		slices.ContainsFunc(o.Matrix.Variants, func(v experiment.Variant) bool {
			// Tails take time in one piece: queues grow, and servers do their periodic work.
			return v.Settings.Cluster.Topology != cluster.Processes || v.Settings.Load.Rate > 0
		})
}

// keepsIdleServersRunning reports whether the servers go on while they wait, as those of a system do unless it says
// otherwise. One such system decides for all: running servers are faster at the beginning of a slice.
func (o *Options) keepsIdleServersRunning() bool {
	return slices.ContainsFunc(o.Matrix.Variants, func(v experiment.Variant) bool {
		return !driver.Lookup(v.Settings.Target).SuspendWhenIdle
	})
}

// interleavedTrial is a trial measured in slices, in turn with others.
type interleavedTrial struct {
	*trial
	session          *load.Session
	generatorUsage   results.Process    // usage of this process during its slices
	serverCPU        map[string]float64 // CPU seconds of servers during its slices, if they go on in between
	warmupOperations uint64             // operations before the first slice
	// meanLatency is the mean response time of the warm-up; 0 if unknown.
	meanLatency time.Duration
}

// measureInterleaved starts the clusters of all jobs, and then moves the load between them.
func (r *runner) measureInterleaved(ctx context.Context, jobs []job) (err error) {
	var trials []*interleavedTrial
	defer func() {
		for _, s := range trials {
			err = errors.Join(err, s.close())
		}
	}()
	for _, j := range jobs {
		t, err := r.openTrial(ctx, j, shortReadBackTime)
		if err != nil {
			return err
		}
		s := &interleavedTrial{trial: t, serverCPU: map[string]float64{}}
		trials = append(trials, s)
		if s.isRunnable() {
			if err := s.warmUp(ctx); err != nil {
				s.fail(errors.Join(err, s.close()))
			}
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	working := slices.DeleteFunc(slices.Clone(trials), func(s *interleavedTrial) bool { return !s.isRunnable() })
	if err := r.runSlices(ctx, working); err != nil {
		return err
	}
	for _, s := range trials {
		var err error
		if s.isRunnable() && r.checkAllFailed() != nil { // a ceiling, whose slices were left out
			continue
		}
		if s.isRunnable() {
			err = s.finish(ctx)
		}
		if err := r.record(ctx, s.trial, err); err != nil {
			return err
		}
	}
	return nil
}

// warmUp opens the clients, runs the warm-up and stops the cluster.
func (s *interleavedTrial) warmUp(ctx context.Context) (err error) {
	cfg := s.loadConfig()
	asGenerator(ctx, func(ctx context.Context) { s.session, err = load.NewSession(ctx, cfg, s.target) })
	if err != nil {
		return err
	}
	s.closers = append(s.closers, func() error { s.session.Close(); return nil })
	alive, end := s.cancelOnServerExit(ctx, false)
	defer end()
	began := time.Now()
	warm, err := s.session.RunSlice(alive, cfg.Warmup, 0)
	switch {
	case err != nil:
		return cmp.Or(context.Cause(alive), err)
	case s.session.Stalled:
		return errors.New(s.appendNodeProblem(ctx, fmt.Sprintf("an operation had no answer after %v", cfg.DrainTimeout)))
	}
	if s.warmupOperations = warm.Operations; s.warmupOperations > 0 { // by Little's law
		s.meanLatency = time.Since(began) * time.Duration(cfg.Clients) / time.Duration(s.warmupOperations)
	}
	s.before = s.sample(ctx)
	return s.signal(syscall.SIGSTOP)
}

// signal stops or continues the servers of a trial. An ended server is left to the trial's checks: the
// other trials go on.
func (s *interleavedTrial) signal(sig syscall.Signal) error {
	if s.runner.keepsIdleServersRunning() {
		return nil
	}
	s.suspended = true
	return s.nodes.Signal(sig)
}

// runSlices moves the load between trials until each has been measured for the experiment's duration.
func (r *runner) runSlices(ctx context.Context, trials []*interleavedTrial) error {
	skip, length, rounds := r.planSlices(trials)
	random := rand.New(rand.NewPCG(r.Seed, uint64(len(r.run.Trials)))) //nolint:gosec // a schedule, not a secret
	for range rounds {
		random.Shuffle(len(trials), func(i, j int) { trials[i], trials[j] = trials[j], trials[i] })
		for _, s := range trials {
			if s.session.Stalled || !s.isRunnable() || r.checkAllFailed() != nil {
				continue
			}
			if err := s.runSlice(ctx, skip, length); err != nil {
				return err
			}
		}
	}
	return nil
}

// planSlices returns the skipped and the measured time of each slice, and the number of slices.
func (r *runner) planSlices(trials []*interleavedTrial) (skip, length time.Duration, rounds int) {
	var responses []time.Duration
	for _, s := range trials {
		if s.meanLatency > 0 {
			responses = append(responses, s.meanLatency)
		}
	}
	var response time.Duration
	if len(responses) > 0 {
		slices.Sort(responses)
		response = responses[len(responses)/2]
	}
	whole := r.Experiment.Measure.Duration
	length = min(max(minSliceLength, sliceLatencies*response), max(minSliceLength, whole/minSlices), whole)
	rounds = max(1, int(math.Round(float64(whole)/float64(length))))
	length = whole / time.Duration(rounds)
	return max(minSkip, min(skipLatencies*response, length/4)), length, rounds
}

// runSlice runs the trial's load for one slice.
func (s *interleavedTrial) runSlice(ctx context.Context, skip, length time.Duration) error {
	if err := s.signal(syscall.SIGCONT); err != nil {
		return err
	}
	alive, end := s.cancelOnServerExit(ctx, false)
	defer end()
	s.accumulateServerCPU(-1)
	before := process.Usage(nil)
	var stopped error
	s.session.OnSliceEnd = func() {
		after := process.Usage(nil)
		s.generatorUsage.CPUS += float64(cpuNanos(after)-cpuNanos(before)) / 1e9
		s.generatorUsage.AllocBytes += after.GetAllocatedBytes() - before.GetAllocatedBytes()
		s.generatorUsage.AllocCount += after.GetAllocatedObjects() - before.GetAllocatedObjects()
		s.accumulateServerCPU(1)
		stopped = s.signal(syscall.SIGSTOP)
	}
	iv, err := s.session.RunSlice(alive, skip, length)
	if ctx.Err() == nil && alive.Err() != nil {
		s.Downgrade(results.OutcomeFailed, context.Cause(alive).Error())
		return nil
	}
	if load.IsPermanent(err) {
		s.fail(errors.Join(err, s.close()))
		return nil
	}
	if err != nil {
		return err
	}
	s.runner.reportInterval(s.job, iv)
	return stopped
}

// accumulateServerCPU adds or subtracts the CPU time of servers that go on while others are measured.
func (s *interleavedTrial) accumulateServerCPU(sign float64) {
	if !s.runner.keepsIdleServersRunning() {
		return
	}
	for _, n := range s.nodes.Nodes() {
		s.serverCPU[nodeName(n.ID)] += sign * float64(cpuNanos(processUsage(n.PID))) / 1e9
	}
}

func (s *interleavedTrial) finish(ctx context.Context) error {
	if err := s.signal(syscall.SIGCONT); err != nil {
		return err
	}
	rec := s.session.Recording()
	s.after = s.sample(ctx)
	// gRPC may have given up a connection while the node was stopped, and makes a new one now.
	for tries := 0; len(s.after.counters) < len(s.before.counters) && tries < 3; tries++ {
		s.after = s.sample(ctx)
	}
	s.evaluate(rec)
	s.attributeUsage(rec)
	return s.decideOutcome(ctx, rec)
}

// attributeUsage removes work for other trials, and the share of skipped operations, from usage and
// counters.
func (s *interleavedTrial) attributeUsage(rec *load.Recording) {
	own := s.Processes[s.selfName]
	own.CPUS, own.AllocBytes, own.AllocCount = s.generatorUsage.CPUS, s.generatorUsage.AllocBytes, s.generatorUsage.AllocCount
	s.Processes[s.selfName] = own
	counted := 1.0
	if rec.Operations > 0 {
		counted = float64(rec.Operations) / float64(rec.Operations+rec.WarmupOperations-s.warmupOperations)
	}
	share := func(n uint64) uint64 { return uint64(math.Round(counted * float64(n))) }
	for name, p := range s.Processes {
		if busy, ok := s.serverCPU[name]; ok && !p.Unavailable {
			s.runner.idleServerCPU, p.CPUS = s.runner.idleServerCPU+p.CPUS-busy, busy
		}
		p.CPUS, p.AllocBytes, p.AllocCount = p.CPUS*counted, share(p.AllocBytes), share(p.AllocCount)
		s.Processes[name] = p
	}
	for name, n := range s.Counters {
		s.Counters[name] = share(n)
	}
}
