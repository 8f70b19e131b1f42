package slo

import (
	"cmp"
	"math"
	"slices"
	"time"

	"gonum.org/v1/gonum/floats"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

const (
	// wideInterval is the relative half-width above which an interval's center says little.
	wideInterval = 0.25
	// maxUnusableTrials is the number of trials without a result after which a search gives up.
	maxUnusableTrials = 3
	// minClientEffect is the smallest change in throughput that counts as an effect of more clients.
	minClientEffect = 0.1
	// lowRateSpread is the factor by which a rate may exceed the lowest one and still count as low.
	lowRateSpread = 1.5
	// minLowRateTrials is the number of trials at the lowest rate that must show that it is too high.
	minLowRateTrials = 3
)

// RateSearch searches for the highest rate at which one variant meets an SLO.
//
// The caller alternates between [RateSearch.Next], which chooses the rate of a trial, and
// [RateSearch.Observe], which takes its result. The search first measures the closed-loop
// throughput, which bounds the rate, and then runs open-loop trials until its estimate is precise
// enough. A RateSearch is not safe for concurrent use.
type RateSearch struct {
	slo        *results.SLO
	operations []string             // the operation types that must each meet the SLO
	result     results.SearchResult // what is known so far, without the outcome

	closedLoop     *results.Trial // nil until it has been measured
	openLoop       []*results.Trial
	unusableTrials int

	// estimators has one estimator per operation type for each latency limit that has been needed so
	// far. Here and in all methods, a limit is an index into slo.Limits(); 0 is the SLO's own limit.
	estimators map[int][]*stats.RateEstimator

	maxClients int
	// previousClients is the number of clients before the last increase, as long as that increase has
	// not been measured in a closed loop. Otherwise it is 0.
	previousClients int

	// followerCapacity is the highest rate that all followers can apply, or 0 if none has fallen behind.
	followerCapacity float64
	// droppedTrials is the number of open-loop trials that exceeded it, and are not in openLoop.
	droppedTrials int
}

// NewRateSearch starts a search for a variant.
func NewRateSearch(slo *results.SLO, v *results.Variant) *RateSearch {
	return &RateSearch{
		slo:        slo,
		operations: slo.Operations(v),
		estimators: map[int][]*stats.RateEstimator{},
		result:     results.SearchResult{Variant: v.ID},
	}
}

// AllowClients lets the search raise the number of clients from initial up to limit. It must be
// called before the first trial.
func (s *RateSearch) AllowClients(initial, limit int) {
	s.result.InitialClients = initial
	s.result.Clients = initial
	s.maxClients = limit
}

// Clients returns the number of clients for the next trial, or 0 if AllowClients was not called.
func (s *RateSearch) Clients() int { return s.result.Clients }

// Next returns the rate of the next trial in ops/s, where 0 means a closed loop. ok is false once
// the search is over. If no rate meets the SLO, the search continues with a higher latency limit
// that seems attainable.
func (s *RateSearch) Next() (rate float64, ok bool) {
	switch {
	case s.unusableTrials >= maxUnusableTrials, len(s.openLoop)+s.droppedTrials >= s.slo.MaxTrials:
		return 0, false
	case s.closedLoop == nil, s.previousClients > 0:
		return 0, true
	}

	limit := 0
	if s.outcome(0) == results.SearchMissed {
		limit = s.findRelaxedLimit(s.seemsAttainable)
		if limit == 0 {
			return 0, false
		}
	}

	precision := s.slo.Precision
	if 2*len(s.openLoop) >= s.slo.MaxTrials {
		precision = wideInterval
	}
	if s.outcome(limit) == results.SearchFound && relativeHalfWidth(s.estimate(limit, stats.Confidence)) <= precision {
		return 0, false
	}
	return results.RoundRate(s.estimatorsFor(limit)[s.bottleneck(limit)].NextRate()), true
}

// Observe records the result of a trial. The search retains t.
func (s *RateSearch) Observe(t *results.Trial) {
	_, err := s.slo.Met(t)
	// A closed loop that leaves a follower behind still bounds the rate.
	worked := (t.Outcome != results.OutcomeFailed || t.LeftFollowerBehind()) && t.Operations > 0
	switch {
	case s.previousClients > 0:
		s.observeMoreClients(t, err == nil && worked)
	case err != nil, t.Rate == 0 && !worked:
		s.unusableTrials++
		s.result.Problem = t.Problem
	case t.Rate == 0:
		s.setClosedLoop(t)
		s.maybeAddClients()
	case s.closedLoop != nil && t.LeftFollowerBehind():
		s.observeLagging(t)
	case s.closedLoop != nil:
		s.openLoop = append(s.openLoop, t)
	}
}

// observeLagging lowers the capacity to what the slowest follower applied in a trial that left it
// behind. The estimators know only queues and stalls, and could not find such a limit by themselves.
func (s *RateSearch) observeLagging(t *results.Trial) {
	// The lag of a follower that receives snapshots says little about its pace, so each step is bounded.
	const minPace, maxPace = 0.5, 0.9
	pace := maxPace
	for _, f := range t.FollowerLags {
		if last := len(f.LagsS) - 1; last > 0 && f.OffsetsS[last] > f.OffsetsS[0] {
			pace = min(pace, 1-(f.LagsS[last]-f.LagsS[0])/(f.OffsetsS[last]-f.OffsetsS[0]))
		}
	}
	s.followerCapacity = t.Rate * max(pace, minPace)

	before := len(s.openLoop)
	s.openLoop = slices.DeleteFunc(s.openLoop, func(t *results.Trial) bool { return t.Rate > s.followerCapacity })
	s.droppedTrials += 1 + before - len(s.openLoop)
	for limit := range s.estimators {
		s.estimators[limit] = nil
	}
}

// capacity returns the throughput that the search stays below.
func (s *RateSearch) capacity() float64 {
	return cmp.Or(s.followerCapacity, s.result.ClosedLoopOpsPerS)
}

// Result returns the result of the search so far.
func (s *RateSearch) Result() results.SearchResult {
	r := s.result
	r.Outcome = results.SearchInconclusive
	if len(s.openLoop) == 0 {
		if s.unusableTrials >= maxUnusableTrials {
			r.Outcome = results.SearchFailed
		}
		return r
	}

	r.Rate = s.estimate(0, stats.Confidence)
	outcome := s.outcome(0)
	op := s.operations[s.bottleneck(0)]
	if lowest := atLowestRates(s.openLoop); outcome != results.SearchFound && s.budgetUse(lowest, 0) > 1 {
		op = s.worstOperation(lowest, 0)
	}
	if op != results.AllOperations {
		r.Operation = op
	}

	// If lag caused most of the misses, they say more about the machine than about the store. A rate
	// that was found is still a useful lower bound, unless lag dominated those trials.
	misses := countMisses(s.slo, s.openLoop)
	r.LateTrials = misses.dueToLag
	if misses.areMostlyDueToLag() && (outcome != results.SearchFound || 2*misses.dominatedByLag > misses.total) {
		return r
	}

	r.Outcome = outcome
	if r.Outcome == results.SearchFound {
		return r
	}
	isMet := func(limit int) bool { return s.outcome(limit) == results.SearchFound }
	if limit := s.findRelaxedLimit(isMet); limit > 0 {
		r.Relaxed = &results.RelaxedSLO{LimitNs: int64(s.slo.Limits()[limit]), Rate: s.estimate(limit, stats.Confidence)}
	}
	return r
}

func (s *RateSearch) setClosedLoop(t *results.Trial) {
	s.closedLoop = t
	s.result.ClosedLoopOpsPerS = t.OpsPerS
}

// maybeAddClients raises the number of clients if they may have limited the closed-loop throughput.
// They cannot have if their mean latency already exceeds the SLO's limit: by Little's law, a rate
// that meets the SLO then needs fewer clients.
func (s *RateSearch) maybeAddClients() {
	r := &s.result
	meanLatency := float64(r.Clients) / r.ClosedLoopOpsPerS * float64(time.Second)
	switch {
	case r.Clients == 0, meanLatency >= float64(s.slo.LimitNs):
	case r.Clients >= s.maxClients:
		r.ClientBound = true
	default:
		s.previousClients = r.Clients
		r.Clients = min(lab.ClientGrowthFactor*r.Clients, s.maxClients)
	}
}

// observeMoreClients records the closed-loop trial that follows an increase in clients. It reverts
// the increase if it lowered throughput or caused errors.
func (s *RateSearch) observeMoreClients(t *results.Trial, usable bool) {
	errorRate := func(t *results.Trial) float64 { return float64(t.Failed()) / float64(t.Failed()+t.Operations) }
	previous := s.previousClients
	s.previousClients = 0

	gain := t.OpsPerS/s.result.ClosedLoopOpsPerS - 1
	moreErrors := errorRate(t) > errorRate(s.closedLoop)+analysis.MaxExtraErrorRate
	if !usable || gain < -minClientEffect || moreErrors {
		s.result.Clients = previous
		s.result.ClientBound = !usable // nothing has shown that the store is the limit
		return
	}
	if gain > 0 {
		s.setClosedLoop(t)
	}
	if gain > minClientEffect {
		s.maybeAddClients()
	}
}

// estimatorsFor returns the estimator of each operation type for a limit, updated with all trials.
func (s *RateSearch) estimatorsFor(limit int) []*stats.RateEstimator {
	for i, op := range s.operations {
		if len(s.estimators[limit]) == i {
			estimator := stats.NewRateEstimator(s.slo.ErrorBudget(), s.capacity(), s.closedLoop.Operations)
			acknowledged, _ := s.closedLoop.Counts(op)
			estimator.LoadFraction = float64(acknowledged) / float64(s.closedLoop.Operations)
			s.estimators[limit] = append(s.estimators[limit], estimator)
		}
		estimator := s.estimators[limit][i]
		for _, t := range s.openLoop[estimator.Trials:] {
			acknowledged, failed := t.Counts(op)
			maxExcess := time.Duration(t.Response[op].MaxNs) - s.slo.Limits()[limit]
			estimator.Observe(t.Rate, float64(t.CountOverLimit(op, limit)), float64(acknowledged+failed), maxExcess.Seconds())
		}
	}
	return s.estimators[limit]
}

// bottleneck returns the index of the operation type that exceeds a limit at the lowest rate.
func (s *RateSearch) bottleneck(limit int) int {
	var rates []float64
	for _, estimator := range s.estimatorsFor(limit) {
		rates = append(rates, estimator.Estimate(stats.Confidence).Center)
	}
	return floats.MinIdx(rates)
}

// estimate returns the highest rate at which every operation type meets a limit.
func (s *RateSearch) estimate(limit int, level float64) stats.Estimate {
	estimators := s.estimatorsFor(limit)
	rate := estimators[0].Estimate(level)
	for _, estimator := range estimators[1:] {
		e := estimator.Estimate(level)
		rate.Center = min(rate.Center, e.Center)
		rate.Lo = min(rate.Lo, e.Lo)
		rate.Hi = min(rate.Hi, e.Hi)
	}
	return rate
}

// minRate returns the lowest rate that the search tries.
func (s *RateSearch) minRate() float64 { return stats.MinRateFraction * s.capacity() }

// outcome reports whether any rate that the search can try meets a limit.
//
// The estimate extrapolates with models that a real service may not follow, so it decides nothing
// by itself: trials must also have shown the outcome directly. Until they have, the search goes on
// at rates near the estimate, which supplies those trials.
func (s *RateSearch) outcome(limit int) results.SearchOutcome {
	if len(s.openLoop) == 0 {
		return results.SearchInconclusive
	}
	switch lowerBound := s.estimate(limit, stats.Confidence).Lo; {
	case s.isEstimateBelowRange(limit) && s.wasMissedAtMinRate(limit):
		return results.SearchMissed
	case lowerBound >= s.minRate() && s.wasMetNear(lowerBound, limit): // however wide the interval is
		return results.SearchFound
	}
	return results.SearchInconclusive
}

// isEstimateBelowRange reports whether the one-sided upper bound of the rate for a limit is below
// every rate that the search tries.
func (s *RateSearch) isEstimateBelowRange(limit int) bool {
	return s.estimate(limit, 2*stats.Confidence-1).Hi < s.minRate()
}

// wasMissedAtMinRate reports whether enough trials ran at about the lowest rate of the search, and
// missed a limit. They must miss it both together and in their majority, because a few trials during
// a disturbance of the machine can use up the error budget of all.
func (s *RateSearch) wasMissedAtMinRate(limit int) bool {
	trials := atLowestRates(s.openLoop)
	if len(trials) < minLowRateTrials || trials[0].Rate > results.RoundRate(s.minRate()) {
		return false
	}
	return s.budgetUse(trials, limit) > 1 && 2*countMisses(s.sloWith(limit), trials).total > len(trials)
}

// sloWith returns the SLO with one of its limits in place of its own.
func (s *RateSearch) sloWith(limit int) *results.SLO {
	slo := *s.slo
	slo.LimitNs = int64(s.slo.Limits()[limit])
	return &slo
}

// wasMetNear reports whether any trial met a limit at a rate that is at most a little below the
// given one.
func (s *RateSearch) wasMetNear(rate float64, limit int) bool {
	slo := s.sloWith(limit)
	return slices.ContainsFunc(s.openLoop, func(t *results.Trial) bool {
		met, _ := slo.Met(t)
		return met && t.Rate*(1+wideInterval) >= rate
	})
}

// worstOperation returns the operation type that exceeded a limit most often in the trials.
func (s *RateSearch) worstOperation(trials []*results.Trial, limit int) string {
	return slices.MaxFunc(s.operations, func(a, b string) int {
		return cmp.Compare(fractionOverLimit(trials, a, limit), fractionOverLimit(trials, b, limit))
	})
}

// budgetUse returns the fraction of the error budget that the worst operation type used up in the
// trials together.
func (s *RateSearch) budgetUse(trials []*results.Trial, limit int) float64 {
	return fractionOverLimit(trials, s.worstOperation(trials, limit), limit) / s.slo.ErrorBudget()
}

// seemsAttainable reports whether a limit is worth searching for: the estimate does not rule it
// out, and at the lowest rates every operation type stays within half of the error budget.
func (s *RateSearch) seemsAttainable(limit int) bool {
	return s.budgetUse(atLowestRates(s.openLoop), limit) <= 0.5 && !s.isEstimateBelowRange(limit)
}

// findRelaxedLimit returns the lowest limit above the SLO's own that satisfies ok, or 0.
func (s *RateSearch) findRelaxedLimit(ok func(limit int) bool) int {
	for limit := 1; limit < len(s.slo.Limits()); limit++ {
		if ok(limit) {
			return limit
		}
	}
	return 0
}

// atLowestRates returns the trials at or near the lowest rate, sorted by rate.
func atLowestRates(trials []*results.Trial) []*results.Trial {
	byRate := func(a, b *results.Trial) int { return cmp.Compare(a.Rate, b.Rate) }
	sorted := slices.SortedFunc(slices.Values(trials), byRate)
	isHigh := func(t *results.Trial) bool { return t.Rate > lowRateSpread*sorted[0].Rate }
	return slices.DeleteFunc(sorted, isHigh)
}

// fractionOverLimit returns the fraction of the trials' operations of one type that exceeded a
// limit.
func fractionOverLimit(trials []*results.Trial, op string, limit int) float64 {
	var overLimit, total uint64
	for _, t := range trials {
		acknowledged, failed := t.Counts(op)
		overLimit += t.CountOverLimit(op, limit)
		total += acknowledged + failed
	}
	return float64(overLimit) / float64(max(1, total))
}

// missCounts counts the trials that missed the SLO.
type missCounts struct {
	total          int
	dueToLag       int // those that missed it only because the load generator fell behind its schedule
	dominatedByLag int // those in which it fell so far behind that they are late
}

func (m missCounts) areMostlyDueToLag() bool { return 2*m.dueToLag > m.total }

func countMisses(slo *results.SLO, trials []*results.Trial) missCounts {
	var misses missCounts
	for _, t := range trials {
		if met, _ := slo.Met(t); met {
			continue
		}
		misses.total++
		if slo.MissedDueToLag(t) {
			misses.dueToLag++
		}
		if t.Outcome == results.OutcomeLate {
			misses.dominatedByLag++
		}
	}
	return misses
}

// relativeHalfWidth returns half the width of an interval, relative to its geometric center.
func relativeHalfWidth(e stats.Estimate) float64 { return math.Sqrt(e.Hi/e.Lo) - 1 }

// isWide reports whether the interval of a rate is so wide that its bounds should be reported
// instead of its center.
func isWide(rate stats.Estimate) bool { return relativeHalfWidth(rate) > wideInterval }
