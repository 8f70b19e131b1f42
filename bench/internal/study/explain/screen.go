package explain

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/eventscript"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study"
	"raftlab/internal/xslices"
	"raftlab/kv/setting"
)

// A change is promising if one trial shows a gain that would matter. A tail needs a larger one, because
// a trial has few samples of it, and it counts only if its whole interval lies beyond the margin.
const (
	minSpeedup     = 1 + stats.EquivalenceMargin
	minTailSpeedup = 1.5
)

// Executor carries out one round of a screening, as [study.Runner.Execute] does.
type Executor func(ctx context.Context, round *study.Runner) error

// screening holds what the rounds so far have found.
type screening struct {
	load     *study.Runner // is never executed
	execute  Executor
	notify   func(line string)
	started  time.Time
	baseline *results.Trial // nil before the first round
	tried    []attempt      // those that had a trial
}

// attempt is a change with the result of its trial. Its speedups are those of [analysis.Analyzer.Speedups].
type attempt struct {
	experiment.Change

	wasTried             bool                // false if it is infeasible
	params               map[string]string   // as its variant names them, with the value that "auto" stands for
	parts                []experiment.Change // those that it combines, or else only itself
	speedup, tailSpeedup float64
	avoidsElections      bool
}

func (a attempt) isCombination() bool { return len(a.parts) > 1 }

func (a attempt) gains() bool { return a.speedup >= minSpeedup }

func (a attempt) isPromising() bool {
	if a.Role == setting.RoleGuarantee { // a longer timeout is not chosen for speed
		return a.avoidsElections
	}
	return a.gains() || a.speedup > 1/minSpeedup && a.tailSpeedup >= minTailSpeedup
}

// Screen tries the changes that might help the only variant of load, and returns the runner that compares
// the best ones. It adapts the experiment of load to that comparison. It fails if execute does, or if
// the load cannot be measured, although the cluster does not reject it.
// notify receives a line about each change once it has been tried, and one before them if they will take long.
func Screen(ctx context.Context, load *study.Runner, execute Executor, notify func(string)) (*study.Runner, error) {
	s := &screening{load: load, execute: execute, notify: notify, started: time.Now()}
	if err := s.measureBaseline(ctx); err != nil {
		return nil, err
	}
	// The reversals come first, because of two equal changes only the first is tried.
	reversals := slices.DeleteFunc(load.Matrix.Reversals(), s.wouldMislead)
	changes := slices.DeleteFunc(load.Matrix.Changes(s.baseline.Counters), s.wouldMislead)
	changes = slices.Concat(reversals, changes)
	s.announceLength(time.Since(s.started), changes)
	attempts, err := s.try(ctx, changes)
	if err != nil {
		return nil, err
	}

	explanation := &results.Explanation{}
	for _, a := range attempts {
		if a.wasTried && !slices.Contains(explanation.Tried, a.Name()) {
			explanation.Tried = append(explanation.Tried, a.Name())
		}
		if a.Name() == param.Cores.Name {
			explanation.IsCPUBound = a.gains() && s.dependsOnMachine()
		}
	}
	// The gain from more cores would only repeat the assumption of the simulation.
	attempts = xslices.Filter(attempts, func(a attempt) bool { return a.Name() != param.Cores.Name })

	if attempts, err = s.addCombinations(ctx, attempts, reversals); err != nil {
		return nil, err
	}
	promising, err := s.minimizeAll(ctx, xslices.Filter(attempts, attempt.isPromising))
	if err != nil {
		return nil, err
	}
	best, rest := shortlist(promising)
	for _, a := range rest {
		explanation.Unconfirmed = append(explanation.Unconfirmed, a.params)
	}
	return s.comparison(best, explanation), nil
}

// measureBaseline measures the load as the user gave it.
func (s *screening) measureBaseline(ctx context.Context) error {
	e := s.load.Experiment
	e.SkipAA = true
	m, _ := s.load.Matrix.WithChanges(nil)
	run, err := s.measure(ctx, m)
	if len(run.Trials) == 0 {
		return err
	}
	t := &run.Trials[0]
	switch {
	case errors.Is(err, lab.ErrAllFailed), t.Limit != nil && ctx.Err() == nil: // the best reason to look for a change
	case err != nil:
		return err
	case t.Operations == 0:
		return fmt.Errorf("nothing was measured: %s", t.Problem)
	}
	isByLatency := e.Metric == results.MetricAuto && results.IsLatency(run.Design.Groups[0].Goal.Metric)
	if t.Overloaded && isByLatency { // its latency only grows with the window
		e.SetMetric(results.MetricThroughput)
	}
	s.baseline = t
	return nil
}

// wouldMislead reports whether a change can help the short life of a trial, but not a cluster in production.
func (s *screening) wouldMislead(c experiment.Change) bool {
	m := s.load.Matrix
	if limit := s.baseline.Limit; limit != nil && limit.Kind == results.LimitStalls && !m.FitsAppends(c) {
		return true // it may avoid this backlog, but the next one would stall again
	}
	// Only a young cluster can retain its whole history, so a node that joins needs a snapshot whatever
	// the retention. More log can only spare it further ones.
	joins := xslices.Filter(m.Variants[0].Spec().Events, func(step eventscript.Step) bool {
		return step.Action.AddsNode()
	})
	hasFurtherSnapshots := s.baseline.Counters[results.CounterSnapshotsTaken] > uint64(len(joins))
	return c.Name() == param.LogRetention.Name && len(joins) > 0 && !hasFurtherSnapshots
}

// dependsOnMachine reports whether the speed of the machine matters to the baseline.
func (s *screening) dependsOnMachine() bool {
	return s.load.Matrix.Variants[0].DependsOnMachine(s.baseline, s.load.Experiment.Metric)
}

// try measures each change once.
func (s *screening) try(ctx context.Context, changes []experiment.Change) ([]attempt, error) {
	m, ids := s.load.Matrix.WithChanges(changes)
	run, err := s.measure(ctx, m)
	if err != nil {
		return nil, err
	}

	analyzer := analysis.New(run)
	attempts := make([]attempt, len(changes))
	for i, change := range changes {
		id := ids[i]
		a := attempt{Change: change, wasTried: id != "", parts: []experiment.Change{change}}
		if a.wasTried {
			primary, secondary := analyzer.Speedups(id)
			a.speedup, a.tailSpeedup = primary.Factor, secondary.Factor
			a.params = run.Variant(id).Params
			a.avoidsElections = run.AvoidsElections(run.Variant(id))
			s.tried = append(s.tried, a)
		}
		attempts[i] = a
	}
	return attempts, nil
}

// addCombinations adds the attempts that make several changes at once: all reversals, all relaxations, and the two
// halves of pipelining.
func (s *screening) addCombinations(
	ctx context.Context, attempts []attempt, reversals []experiment.Change,
) ([]attempt, error) {
	best := 1.0
	for _, a := range attempts[:len(reversals)] {
		best = max(best, a.speedup)
	}
	combined, err := s.tryTogether(ctx, reversals, best)
	// Two limits can hide each other even where better hardware helps, so they get a round of their own.
	for _, roles := range [][]setting.Role{{setting.RoleTuning}, {setting.RoleTuning, setting.RoleHardware}} {
		if err != nil {
			return nil, err
		}
		attempts = append(attempts, combined...)
		combined, err = s.tryTogether(ctx, relaxations(attempts, roles), 1)
	}
	if err != nil {
		return nil, err
	}
	pipelined, err := s.tryPipelining(ctx, attempts)
	return slices.Concat(attempts, combined, pipelined), err
}

// tryPipelining combines a stream with more appends in flight, if both were tried. A unary RPC and
// inflight-messages=1 each make an append wait for the one before, so neither change may help alone.
func (s *screening) tryPipelining(ctx context.Context, attempts []attempt) ([]attempt, error) {
	var parts []experiment.Change
	best := 1.0
	for _, a := range attempts {
		isStream := a.Name() == param.PeerTransport.Name && a.Fields[0].Value == param.TransportStream.Value
		isDeeper := a.Name() == param.InflightMessages.Name && a.Relaxes
		if a.wasTried && !a.isCombination() && (isStream || isDeeper) {
			parts = append(parts, a.Change)
			best = max(best, a.speedup)
		}
	}
	return s.tryTogether(ctx, parts, best)
}

// relaxations returns the changes that relax something with one of the given roles. It returns nil if any change with
// these roles has helped, or if none has the last of them.
func relaxations(attempts []attempt, roles []setting.Role) []experiment.Change {
	var parts []experiment.Change
	for _, a := range attempts {
		switch {
		case !slices.Contains(roles, a.Role):
		case a.gains():
			return nil
		case a.Relaxes:
			parts = append(parts, a.Change)
		}
	}
	if experiment.Combine(parts).Role != roles[len(roles)-1] {
		return nil
	}
	return parts
}

// tryTogether makes several changes at once. It returns nothing if the best one alone, with the given speedup, does
// as well.
func (s *screening) tryTogether(ctx context.Context, parts []experiment.Change, alone float64) ([]attempt, error) {
	if len(parts) < 2 || math.IsInf(alone, 1) {
		return nil, nil
	}
	all, err := s.tryParts(ctx, parts)
	if err != nil || alone >= minSpeedup && all.speedup < minSpeedup*alone {
		return nil, err
	}
	return []attempt{all}, nil
}

// measure executes a round, whose record begins with the trial of the baseline.
func (s *screening) measure(ctx context.Context, m *experiment.Matrix) (*results.Run, error) {
	run := s.newRun(m, &results.Explanation{})
	run.Seed++ // the comparison must not repeat these trials
	if s.baseline != nil {
		run.Trials = append(run.Trials, *s.baseline)
	}
	announce := func(v *results.Variant) {
		if !v.Baseline {
			s.notify(describeTrial(run, v))
		}
	}
	return run, s.execute(ctx, study.NewRunner(round{afterTrial: announce}, run, s.load.Experiment, m))
}

// comparison returns the runner that compares some changes with the baseline.
func (s *screening) comparison(attempts []attempt, explanation *results.Explanation) *study.Runner {
	var changes []experiment.Change
	for _, a := range attempts {
		changes = append(changes, a.Change)
	}
	e := s.load.Experiment
	e.SkipAA = !s.dependsOnMachine() // a control shows the noise of the machine
	m, _ := s.load.Matrix.WithChanges(changes)
	return study.NewRunner(Study{}, s.newRun(m, explanation), e, m)
}

// newRun returns the record of a run with the identity of the load's.
func (s *screening) newRun(m *experiment.Matrix, explanation *results.Explanation) *results.Run {
	run := study.NewRun(s.load.Experiment, m)
	run.ID = s.load.Run.ID
	run.Request = s.load.Run.Request
	run.Environment = s.load.Run.Environment
	run.Started = s.started
	run.Seed = s.load.Run.Seed
	run.Experiment.Explanation = explanation
	return run
}
