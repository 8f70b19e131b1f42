package search

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"raftlab/bench/internal/stats"
)

// The time between the last screening and the confirmation is divided at these points.
const (
	mixUntil  = 0.45
	raceUntil = 0.65
)

// pruneSize is the size of a stage of pruning. Small stages allow more steps of elimination.
const pruneSize = 8

// ErrNothingToSearch reports a space in which no change to the starting point is valid.
var ErrNothingToSearch = errors.New("no setting has a valid value other than its starting value")

// Search looks for the best configuration of a space, and confirms it against the starting point.
//
// If ctx is canceled, Search returns what is known so far, with the verdict [Unconfirmed] and no
// error. It fails with [ErrNothingToSearch], a [*BudgetError], a [*StartError], an error of the
// measurer, or an error about malformed arguments. If anything was measured before an error, the
// result holds it, also marked as unconfirmed.
func Search(ctx context.Context, space Space, options Options, measurer Measurer) (Result, error) {
	options.MaxClusters = cmp.Or(options.MaxClusters, defaultMaxClusters)
	options.MinMeasurement = cmp.Or(options.MinMeasurement, defaultMinMeasurement)
	if err := errors.Join(space.check(), options.check()); err != nil {
		return Result{}, err
	}
	start := make(Config, len(space.Settings))
	s := &search{
		measurer:   measurer,
		random:     rand.New(rand.NewPCG(options.Seed, 0)), //nolint:gosec // A design must be reproducible.
		start:      start,
		region:     region{Space: space, valid: map[string]bool{}},
		budget:     budget{Options: options},
		model:      &model{center: start},
		measured:   map[string]Config{},
		screenedAt: map[Change]time.Duration{},
		result:     Result{Verdict: Unconfirmed, Advice: start, Candidate: start, Gain: stats.Estimate{Center: 1}},
	}
	err := s.run(ctx)
	if ctx.Err() != nil {
		err = nil
	}
	s.result.Untested = s.untested()
	s.result.Suspects = s.region.suspects
	s.result.Configs = len(s.measured)
	s.result.Clusters = s.budget.clusters
	s.result.Elapsed = s.budget.elapsed
	return s.result, err
}

// check reports options that are out of range.
func (o Options) check() error {
	switch {
	case o.MaxClusters < minStageSize:
		return fmt.Errorf("MaxClusters=%d is too small; it must be at least %d", o.MaxClusters, minStageSize)
	case o.MinMeasurement < 0:
		return fmt.Errorf("MinMeasurement=%v must not be negative", o.MinMeasurement)
	case o.ClusterOverhead < 0:
		return fmt.Errorf("ClusterOverhead=%v must not be negative", o.ClusterOverhead)
	}
	return nil
}

// search is the state of one call of [Search].
type search struct {
	measurer Measurer
	random   *rand.Rand
	start    Config
	region   region
	budget   budget
	// model holds the observations since the center last moved.
	model *model
	// centerGain is the estimated score of the model's center minus that of the starting point.
	centerGain float64
	// moves are the changes to the center that were screened.
	moves []move
	// screenedAt holds the elapsed time at which each change was last screened.
	screenedAt map[Change]time.Duration
	// measured holds all configurations that were measured, by key.
	measured map[string]Config
	result   Result
}

func (s *search) run(ctx context.Context) error {
	if err := s.tryHints(ctx); err != nil {
		return err
	}
	for {
		recentered, err := s.screen(ctx)
		if err == nil && !recentered {
			recentered, err = s.refine(ctx)
		}
		if err != nil {
			return err
		}
		if !recentered {
			return s.confirm(ctx)
		}
	}
}

// tryHints measures the starting point beside the hints, and moves the center to a hint that is
// much better. This also reveals the overhead of a cluster before much of the budget is spent.
func (s *search) tryHints(ctx context.Context) error {
	changes := len(s.region.moves(s.start))
	if changes == 0 {
		return ErrNothingToSearch
	}
	var hints []Config
	for _, hint := range s.region.Hints {
		if hint.distance() > 0 && s.region.allows(hint) {
			hints = append(hints, hint)
		}
	}
	if err := s.budget.check(changes, 2*(1+len(hints))); err != nil {
		return err
	}
	for first := true; first || len(hints) > 0; first = false {
		n := min(len(hints), s.budget.MaxClusters/2-1)
		configs := append([]Config{s.start}, hints[:n]...)
		hints = hints[n:]
		_, measurement := s.budget.screening(changes)
		if err := s.explore(ctx, Screen, slices.Concat(configs, configs), measurement); err != nil {
			return err
		}
	}
	if s.recenter(1) {
		s.budget.leaveStart()
	}
	return s.budget.check(changes, 0)
}

// recenter starts a new model around the incumbent if that is much better than the center, by a
// margin of the given number of standard deviations. It reports whether it did.
func (s *search) recenter(margin float64) bool {
	if len(s.model.observations) == 0 {
		return false
	}
	incumbent := s.incumbent()
	gain, deviation := s.model.gain(incumbent, s.model.center)
	if gain-margin*deviation < largeGain {
		return false
	}
	s.centerGain += gain
	s.model = &model{center: incumbent}
	return true
}

// retreat starts a new model around the incumbent if the center has been excluded, since no change
// to that center could be measured any more. It reports whether it did.
func (s *search) retreat() bool {
	if s.region.allows(s.model.center) {
		return false
	}
	// The candidate is the incumbent, with its estimated gain over the starting point.
	s.centerGain = math.Log(s.result.Gain.Center)
	s.model = &model{center: s.result.Candidate}
	return true
}

// screen measures each single change to the center. It returns true early if a change gains so much
// that it has moved the center, which must then be screened. The changes that have waited longest
// come first, as in a cyclic coordinate search.
func (s *search) screen(ctx context.Context) (recentered bool, err error) {
	center := s.model.center
	pending := s.region.moves(center)
	s.random.Shuffle(len(pending), func(i, j int) { pending[i], pending[j] = pending[j], pending[i] })
	slices.SortStableFunc(pending, func(a, b move) int { return cmp.Compare(s.screenedAt[a[0]], s.screenedAt[b[0]]) })
	s.moves = nil
	changes := len(pending)
	_, measurement := s.budget.screening(changes)
	for stages := s.budget.screenStages(changes); stages > 0; stages-- {
		// Clusters may turn out to cost more than the first ones did.
		room := s.budget.affordable(s.budget.remaining()-s.budget.minConfirmation(), measurement)
		n := min((len(pending)+stages-1)/stages, room-s.budget.anchors())
		if n <= 0 {
			break
		}
		configs := slices.Repeat([]Config{center}, s.budget.anchors())
		for _, m := range pending[:n] {
			configs = append(configs, center.with(m...))
			s.screenedAt[m[0]] = s.budget.elapsed
		}
		s.moves = append(s.moves, pending[:n]...)
		pending = pending[n:]
		if err := s.explore(ctx, Screen, configs, measurement); err != nil {
			return false, err
		}
		// The evidence is a single cluster, and the best of many, so the margin is wider.
		if s.budget.canRescreen(changes) && (s.retreat() || stages > 1 && s.recenter(2)) {
			return true, nil
		}
	}
	return false, nil
}

// refine spends the time until the confirmation on mixes, races and pruning. It returns true early
// if it has moved the center, which must then be screened.
func (s *search) refine(ctx context.Context) (recentered bool, err error) {
	total := s.budget.searchTime()
	// Smaller stages let an expensive search learn between them.
	const minStages = 5
	stageSize := s.budget.affordable(total, s.budget.measurement()) / minStages
	stageSize = min(max(stageSize, minStageSize+2), s.budget.MaxClusters)
	for first := true; len(s.model.observations) > 0; first = false {
		measurement := s.budget.measurement()
		size := min(stageSize, s.budget.affordable(s.budget.searchTime(), measurement))
		if size < minStageSize {
			break
		}
		kind := Race
		var configs []Config
		if first {
			configs = s.climbDesign(size)
		}
		if configs == nil {
			kind, configs = s.design(1-s.budget.searchTime().Seconds()/total.Seconds(), size)
		}
		if err := s.explore(ctx, kind, configs, measurement); err != nil {
			return false, err
		}
		if s.budget.canRescreen(len(s.moves)) && (s.retreat() || s.recenter(1)) {
			return true, nil
		}
	}
	return false, nil
}

// design returns the next stage, given the fraction of the refinement that is over.
func (s *search) design(progress float64, size int) (StageKind, []Config) {
	switch {
	case progress < mixUntil:
		return Mix, s.mixDesign(size)
	case progress < raceUntil:
		return Race, s.raceDesign(size)
	default:
		return Prune, s.pruneDesign(min(size, pruneSize))
	}
}

// explore measures a stage of the search, and updates the model and the provisional result.
func (s *search) explore(ctx context.Context, kind StageKind, configs []Config, measurement time.Duration) error {
	configs = slices.DeleteFunc(configs, func(c Config) bool { return !s.region.allows(c) })
	if len(configs) == 0 {
		return nil
	}
	s.random.Shuffle(len(configs), func(i, j int) { configs[i], configs[j] = configs[j], configs[i] })
	measurements, err := s.measure(ctx, kind, configs, measurement)
	if err != nil {
		return err
	}
	stage := s.model.stages()
	base := s.model.center
	if stage > 0 && kind != Screen {
		base = s.incumbent()
		s.model.discount(base)
	}
	length := min(1, measurement.Seconds()/s.budget.measurement().Seconds())
	for i, m := range measurements {
		if m.Failure == nil {
			o := observation{config: configs[i], score: m.Score, stage: stage, base: base, length: length, weight: length}
			s.model.observations = append(s.model.observations, o)
		}
	}
	if len(s.model.observations) > 0 {
		s.model.update(s.region.Space)
	}
	s.propose(s.incumbent())
	return nil
}

// propose makes a configuration the candidate, with the model's estimate of its gain.
func (s *search) propose(c Config) {
	s.result.Candidate = c
	s.result.Gain = stats.Estimate{Center: 1}
	if c.distance() > 0 {
		gain, _ := s.model.gain(c, s.model.center)
		s.result.Gain.Center = math.Exp(s.centerGain + gain)
	}
}

// measure runs a stage, charges it to the budget, and excludes the configurations that failed.
func (s *search) measure(
	ctx context.Context, kind StageKind, configs []Config, measurement time.Duration,
) ([]Measurement, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	outcome, err := s.measurer.Measure(ctx, Stage{
		Kind:        kind,
		Configs:     configs,
		Measurement: measurement,
	})
	// The clusters of an interrupted stage may look as if they had failed.
	if err = cmp.Or(err, ctx.Err()); err != nil {
		s.budget.elapsed += outcome.Elapsed
		return nil, err
	}
	if len(outcome.Measurements) != len(configs) || outcome.Elapsed <= 0 {
		return nil, fmt.Errorf("the measurer returned %d measurements in %v; want %d in a positive time",
			len(outcome.Measurements), outcome.Elapsed, len(configs))
	}
	s.budget.charge(outcome)
	for i, m := range outcome.Measurements {
		c := configs[i]
		s.measured[c.key()] = c
		switch {
		case m.Failure != nil && c.distance() == 0:
			return nil, &StartError{Err: m.Failure}
		case m.Failure != nil:
			s.exclude(c, m)
		case math.IsNaN(m.Score) || math.IsInf(m.Score, 0):
			return nil, fmt.Errorf("the measurer returned the score %v for %v; want a finite score or a failure", m.Score, c)
		}
	}
	return outcome.Measurements, nil
}

// exclude records a failure. It also excludes every configuration that contains the changes that
// distinguish the failed one from the center and, if the failure is unsafe, every configuration
// that changes any of the same settings.
func (s *search) exclude(c Config, m Measurement) {
	if m.Unsafe {
		s.region.suspect(c)
	}
	if i := slices.IndexFunc(s.result.Failures, func(f Failure) bool { return slices.Equal(f.Config, c) }); i >= 0 {
		if m.Unsafe { // the graver reason is the one to report
			s.result.Failures[i].Err = m.Failure
		}
		return
	}
	s.result.Failures = append(s.result.Failures, Failure{Config: c, Err: m.Failure})
	changes := c.changesFrom(s.model.center)
	if len(changes) == 0 {
		changes = c.changesFrom(s.start)
	}
	s.region.excluded = append(s.region.excluded, changes)
}

// untested returns the changes that no measured configuration contains.
func (s *search) untested() []Change {
	changes := s.region.alternatives(s.start)
	for _, c := range s.measured {
		changes = slices.DeleteFunc(changes, func(change Change) bool { return c.has(change) })
	}
	return changes
}
