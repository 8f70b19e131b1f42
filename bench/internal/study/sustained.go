package study

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/results"
)

// MaxSustained is the number of variants that a sustained check runs at most.
const MaxSustained = 2

// SustainByDefault gives the run a sustained check, unless the user has chosen its length. It is for
// studies whose result is acted on without a second look. Events are timed for a window, so a run with
// events has no such check.
func (s *Session) SustainByDefault() {
	if measure := &s.Experiment.Measure; !measure.FixedSustain && !s.Matrix.HasEvents() {
		measure.Sustain = experiment.DefaultSustain
	}
}

// EstimateSustained returns the expected duration of each trial of the sustained check, before it is known
// which of the experiment's variants it runs.
func (s *Session) EstimateSustained(policy lab.Policy) []time.Duration {
	if s.Experiment.Measure.Sustain == 0 {
		return nil
	}
	variants := s.Matrix.Measured()
	return slices.Repeat([]time.Duration{s.sustainedCost(variants[0], policy)}, min(len(variants), MaxSustained))
}

func (s *Session) sustainedCost(v *experiment.Variant, policy lab.Policy) time.Duration {
	half := s.Experiment.Measure.Sustain / 2
	withWarmup := s.Planner.TrialTime(v, half, policy)
	return s.Planner.StartTime(lab.Job{Variant: v}) + max(withWarmup, 2*half+lab.ProcessOverhead)
}

// Sustain measures and records the trials of the sustained check, if the run has one. It is the last
// step of a schedule. The jobs, of which the baseline's comes first, need only a variant and a rate.
func (s *Session) Sustain(ctx context.Context, policy lab.Policy, jobs ...lab.Job) error {
	duration := s.Experiment.Measure.Sustain
	s.clock.profiles = nil
	s.clock.sustained = nil
	if duration == 0 || len(jobs) == 0 {
		s.Expect(0)
		return nil
	}

	var names []string
	for i := range jobs {
		j := &jobs[i]
		j.Kind = results.TrialSustained
		names = append(names, s.Matrix.NameOf(j.Variant))
		s.Run.Sustained = append(s.Run.Sustained, j.Variant.ID)
		s.clock.sustained = append(s.clock.sustained, s.sustainedCost(j.Variant, policy))
	}
	s.Expect(0)
	s.Notify(fmt.Sprintf("sustained check: up to %v of load on %s", duration, humanize.List(names)))

	b := s.NewBatch(jobs, lab.Sustained, policy)
	b.Window = duration
	s.clock.batchStart = time.Now()
	b.Report = s.Reporter(len(jobs), s.status)
	trials, err := s.Lab.Measure(ctx, b)
	return cmp.Or(err, s.Record(trials))
}

// Sustain runs the sustained check on the variants with the given IDs; see [Session.Sustain].
func (r *Repetitions) Sustain(ctx context.Context, ids []string) error {
	policy := r.Policy
	var jobs []lab.Job
	for _, id := range ids {
		v := r.Session.Matrix.Variant(id)
		jobs = append(jobs, lab.Job{Variant: v})
		// The memory limit is part of what has been compared.
		policy.StableMemory = policy.StableMemory || r.HasShortSlices(v)
	}
	return r.Session.Sustain(ctx, policy, jobs...)
}
