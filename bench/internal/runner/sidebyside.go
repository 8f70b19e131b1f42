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
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
	"raftlab/internal/process"
)

// Shared machines change their speed between two trials by more than most settings do. So the
// clusters of a block are up together, and the load moves between them in slices, in random order.
// Clusters that wait are stopped: their heartbeats would take CPU time from the others.

const (
	shortestSlice = 100 * time.Millisecond
	// fewestSlices of a trial, even if operations are so slow that a slice has only some of them.
	fewestSlices = 4
	// The first operations of a slice meet cold caches and all begin at once. So a slice skips
	// three response times, and has at least twenty.
	skippedTimes, sliceTimes = 3, 20
	shortestSkip             = 15 * time.Millisecond
	// sliceVerifyTime limits the reading back of keys, once in each block.
	sliceVerifyTime = 100 * time.Millisecond
)

// alone reports whether each variant needs the machine for itself: for planned events, memory, or
// nodes and load that this process can't stop.
func (o *Options) alone() bool {
	return o.Objective != nil || o.Pods != nil || o.Generator != "" ||
		o.Experiment.Metric == results.MetricMemory || o.Matrix.HasEvents() ||
		slices.ContainsFunc(o.Matrix.Variants, func(v experiment.Variant) bool {
			// Tails take time in one piece: queues grow, and servers do their periodic work.
			return v.Settings.Cluster.Topology != cluster.Processes || v.Settings.Load.Rate > 0
		})
}

// keepRunning reports whether the servers go on while they wait, as those of a system do unless it says
// otherwise. One such system decides for all: running servers are faster at the beginning of a slice.
func (o *Options) keepRunning() bool {
	return slices.ContainsFunc(o.Matrix.Variants, func(v experiment.Variant) bool {
		return !target.Find(v.Settings.Target).PauseBetweenTurns
	})
}

// slicedTrial is a trial measured in slices, in turn with others.
type slicedTrial struct {
	*trial
	load *load.Sliced
	own  results.Process    // usage of this process during its slices
	busy map[string]float64 // CPU seconds of servers during its slices, if they go on in between
	warm uint64             // operations before the first slice
	// response is the mean response time of the warm-up; 0 if unknown.
	response time.Duration
}

// measureSideBySide starts the clusters of all jobs, and then moves the load between them.
func (r *runner) measureSideBySide(ctx context.Context, jobs []job) (err error) {
	var trials []*slicedTrial
	defer func() {
		for _, s := range trials {
			err = errors.Join(err, s.close())
		}
	}()
	for _, j := range jobs {
		t, err := r.openTrial(ctx, j, sliceVerifyTime)
		if err != nil {
			return err
		}
		s := &slicedTrial{trial: t, busy: map[string]float64{}}
		trials = append(trials, s)
		if s.works() {
			if err := s.warmUp(ctx); err != nil {
				s.fail(errors.Join(err, s.close()))
			}
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	working := slices.DeleteFunc(slices.Clone(trials), func(s *slicedTrial) bool { return !s.works() })
	if err := r.runSlices(ctx, working); err != nil {
		return err
	}
	for _, s := range trials {
		var err error
		if s.works() && r.hopeless() != nil { // a ceiling, whose slices were left out
			continue
		}
		if s.works() {
			err = s.finish(ctx)
		}
		if err := r.record(ctx, s.trial, err); err != nil {
			return err
		}
	}
	return nil
}

// warmUp opens the clients, runs the warm-up and stops the cluster.
func (s *slicedTrial) warmUp(ctx context.Context) (err error) {
	cfg := s.loadConfig()
	asGenerator(ctx, func(ctx context.Context) { s.load, err = load.NewSliced(ctx, cfg, s.target) })
	if err != nil {
		return err
	}
	s.closers = append(s.closers, func() error { s.load.Close(); return nil })
	alive, end := s.whileAlive(ctx, false)
	defer end()
	began := time.Now()
	warm, err := s.load.Run(alive, cfg.Warmup, 0)
	switch {
	case err != nil:
		return cmp.Or(context.Cause(alive), err)
	case s.load.Stuck:
		return errors.New(s.withCause(ctx, fmt.Sprintf("an operation had no answer after %v", cfg.Drain)))
	}
	if s.warm = warm.Operations; s.warm > 0 { // by Little's law
		s.response = time.Since(began) * time.Duration(cfg.Clients) / time.Duration(s.warm)
	}
	s.before = s.sample(ctx)
	return s.signal(syscall.SIGSTOP)
}

// signal stops or continues the servers of a trial. An ended server is left to the trial's checks: the
// other trials go on.
func (s *slicedTrial) signal(sig syscall.Signal) error {
	if s.r.keepRunning() {
		return nil
	}
	s.suspended = true
	return s.nodes.Signal(sig)
}

// runSlices moves the load between trials until each has been measured for the experiment's duration.
func (r *runner) runSlices(ctx context.Context, trials []*slicedTrial) error {
	skip, length, rounds := r.slices(trials)
	random := rand.New(rand.NewPCG(r.Seed, uint64(len(r.run.Trials)))) //nolint:gosec // a schedule, not a secret
	for range rounds {
		random.Shuffle(len(trials), func(i, j int) { trials[i], trials[j] = trials[j], trials[i] })
		for _, s := range trials {
			if s.load.Stuck || !s.works() || r.hopeless() != nil {
				continue
			}
			if err := s.slice(ctx, skip, length); err != nil {
				return err
			}
		}
	}
	return nil
}

// slices returns the skipped and the measured time of each slice, and the number of slices.
func (r *runner) slices(trials []*slicedTrial) (skip, length time.Duration, rounds int) {
	var responses []time.Duration
	for _, s := range trials {
		if s.response > 0 {
			responses = append(responses, s.response)
		}
	}
	var response time.Duration
	if len(responses) > 0 {
		slices.Sort(responses)
		response = responses[len(responses)/2]
	}
	whole := r.Experiment.Measure.Duration
	length = min(max(shortestSlice, sliceTimes*response), max(shortestSlice, whole/fewestSlices), whole)
	rounds = max(1, int(math.Round(float64(whole)/float64(length))))
	length = whole / time.Duration(rounds)
	return max(shortestSkip, min(skippedTimes*response, length/4)), length, rounds
}

// slice runs the trial's load for one slice.
func (s *slicedTrial) slice(ctx context.Context, skip, length time.Duration) error {
	if err := s.signal(syscall.SIGCONT); err != nil {
		return err
	}
	alive, end := s.whileAlive(ctx, false)
	defer end()
	s.countServers(-1)
	before := process.Usage(nil)
	var stopped error
	s.load.Ended = func() {
		after := process.Usage(nil)
		s.own.CPUS += float64(cpuNanos(after)-cpuNanos(before)) / 1e9
		s.own.AllocBytes += after.GetAllocatedBytes() - before.GetAllocatedBytes()
		s.own.AllocCount += after.GetAllocatedObjects() - before.GetAllocatedObjects()
		s.countServers(1)
		stopped = s.signal(syscall.SIGSTOP)
	}
	iv, err := s.load.Run(alive, skip, length)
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
	s.r.showProgress(s.job, iv)
	return stopped
}

// countServers adds or subtracts the CPU time of servers that go on while others are measured.
func (s *slicedTrial) countServers(sign float64) {
	if !s.r.keepRunning() {
		return
	}
	for _, n := range s.nodes.Nodes() {
		s.busy[nodeName(n.ID)] += sign * float64(cpuNanos(processUsage(n.PID))) / 1e9
	}
}

func (s *slicedTrial) finish(ctx context.Context) error {
	if err := s.signal(syscall.SIGCONT); err != nil {
		return err
	}
	rec := s.load.Recording()
	s.after = s.sample(ctx)
	// gRPC may have given up a connection while the node was stopped, and makes a new one now.
	for tries := 0; len(s.after.counters) < len(s.before.counters) && tries < 3; tries++ {
		s.after = s.sample(ctx)
	}
	s.evaluate(rec)
	s.countSlices(rec)
	return s.decideOutcome(ctx, rec)
}

// countSlices removes work for other trials, and the share of skipped operations, from usage and
// counters.
func (s *slicedTrial) countSlices(rec *load.Recording) {
	own := s.Processes[s.self]
	own.CPUS, own.AllocBytes, own.AllocCount = s.own.CPUS, s.own.AllocBytes, s.own.AllocCount
	s.Processes[s.self] = own
	counted := 1.0
	if rec.Operations > 0 {
		counted = float64(rec.Operations) / float64(rec.Operations+rec.Warmup-s.warm)
	}
	share := func(n uint64) uint64 { return uint64(math.Round(counted * float64(n))) }
	for name, p := range s.Processes {
		if busy, ok := s.busy[name]; ok && !p.Unavailable {
			s.r.waiting, p.CPUS = s.r.waiting+p.CPUS-busy, busy
		}
		p.CPUS, p.AllocBytes, p.AllocCount = p.CPUS*counted, share(p.AllocBytes), share(p.AllocCount)
		s.Processes[name] = p
	}
	for name, n := range s.Counters {
		s.Counters[name] = share(n)
	}
}
