package analysis

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"gonum.org/v1/gonum/floats"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

const (
	wide              = 0.25 // interval, to either side, of which the middle says little
	maxUnusableTrials = 3    // trials without a result before a variant is given up
	// ClientGrowthFactor multiplies the clients of a search whenever they may be the limit.
	ClientGrowthFactor = 4
	// minGain is the change of throughput that counts as an effect of more clients.
	minGain = 0.1
)

// RateSearch is the state of a variant's search for the highest rate that meets the
// objective.
type RateSearch struct {
	objective  *results.SLO
	closed     *results.Trial   // the closed loop, nil before it was measured
	tried      []*results.Trial // at rates
	operations []string         // the types that must each meet the objective
	// thresholds are those of the objective's limit and of the higher ones, as far as they were needed. Each limit has
	// one for each of the operations.
	thresholds map[int][]*stats.RateEstimator
	result     results.SearchResult // so far, without its outcome
	void       int

	maxClients int
	// fewerClients is the number before the last increase, while that has yet to be measured in a closed loop; else 0.
	fewerClients int
}

// NewRateSearch begins a search.
func NewRateSearch(o *results.SLO, v *results.Variant) *RateSearch {
	return &RateSearch{
		objective:  o,
		operations: o.Operations(v),
		thresholds: map[int][]*stats.RateEstimator{},
		result:     results.SearchResult{Variant: v.ID},
	}
}

// AllowClients lets the search raise the number of clients from first to at most limit. Call it before the first trial.
func (p *RateSearch) AllowClients(first, limit int) {
	p.result.InitialClients = first
	p.result.Clients = first
	p.maxClients = limit
}

// Clients returns the number of clients for the next trial; 0 without AllowClients.
func (p *RateSearch) Clients() int { return p.result.Clients }

// addClients raises the number of clients if they may have limited the throughput of the closed loop. They can't have if
// their mean latency already exceeds the objective's limit: by Little's law, a rate that meets it needs fewer.
func (p *RateSearch) addClients() {
	f := &p.result
	meanLatency := float64(f.Clients) / f.ClosedLoopOpsPerS * float64(time.Second)
	switch {
	case f.Clients == 0, meanLatency >= float64(p.objective.LimitNs):
	case f.Clients >= p.maxClients:
		f.ClientBound = true
	default:
		p.fewerClients = f.Clients
		f.Clients = min(ClientGrowthFactor*f.Clients, p.maxClients)
	}
}

// observeMoreClients adds the closed loop that followed an increase of clients, and takes back one that did harm.
func (p *RateSearch) observeMoreClients(t *results.Trial, usable bool) {
	failedPart := func(t *results.Trial) float64 { return float64(t.Failed()) / float64(t.Failed()+t.Operations) }
	fewer := p.fewerClients
	p.fewerClients = 0
	gain := t.OpsPerS/p.result.ClosedLoopOpsPerS - 1
	if !usable || gain < -minGain || failedPart(t) > failedPart(p.closed)+mostFailed {
		p.result.Clients = fewer
		p.result.ClientBound = !usable // nothing has shown that the service is the limit
		return
	}
	if gain > 0 {
		p.result.ClosedLoopOpsPerS = t.OpsPerS
		p.closed = t
	}
	if gain > minGain {
		p.addClients()
	}
}

// Observe adds a trial.
func (p *RateSearch) Observe(t *results.Trial) {
	_, err := p.objective.Met(t)
	switch {
	case p.fewerClients > 0:
		p.observeMoreClients(t, err == nil && t.Outcome != results.OutcomeFailed && t.Operations > 0)
	case err != nil, t.Rate == 0 && (t.Outcome == results.OutcomeFailed || t.Operations == 0):
		p.void++
		p.result.Problem = t.Problem
	case t.Rate == 0:
		p.result.ClosedLoopOpsPerS, p.closed = t.OpsPerS, t
		p.addClients()
	case p.closed != nil:
		p.tried = append(p.tried, t)
	}
}

// thresholdsOf returns the threshold of each operation type for a limit, by all trials.
func (p *RateSearch) thresholdsOf(limit int) []*stats.RateEstimator {
	for i, op := range p.operations {
		if len(p.thresholds[limit]) == i {
			threshold := stats.NewRateEstimator(p.objective.ErrorBudget(), p.closed.OpsPerS, p.closed.Operations)
			acknowledged, _ := p.closed.Counts(op)
			threshold.LoadFraction = float64(acknowledged) / float64(p.closed.Operations)
			p.thresholds[limit] = append(p.thresholds[limit], threshold)
		}
		threshold := p.thresholds[limit][i]
		for _, t := range p.tried[threshold.Trials:] {
			acknowledged, failed := t.Counts(op)
			threshold.Observe(t.Rate, float64(t.CountOverLimit(op, limit)), float64(acknowledged+failed))
		}
	}
	return p.thresholds[limit]
}

// bottleneck returns the index of the operation type that exceeds a limit at the lowest rate.
func (p *RateSearch) bottleneck(limit int) int {
	var rates []float64
	for _, threshold := range p.thresholdsOf(limit) {
		rates = append(rates, threshold.Estimate(confidence).Center)
	}
	return floats.MinIdx(rates)
}

// estimate returns the highest rate at which every operation type keeps a limit.
func (p *RateSearch) estimate(limit int, confidence float64) stats.Estimate {
	thresholds := p.thresholdsOf(limit)
	all := thresholds[0].Estimate(confidence)
	for _, threshold := range thresholds[1:] {
		e := threshold.Estimate(confidence)
		all.Center = min(all.Center, e.Center)
		all.Lo = min(all.Lo, e.Lo)
		all.Hi = min(all.Hi, e.Hi)
	}
	return all
}

// Next returns the rate to try, 0 for a closed loop; false if the search is over. If no rate meets the objective, it
// goes on with a higher limit that some rate seems to keep.
func (p *RateSearch) Next() (rate float64, more bool) {
	switch {
	case p.void >= maxUnusableTrials, len(p.tried) >= p.objective.MaxTrials:
		return 0, false
	case p.closed == nil, p.fewerClients > 0:
		return 0, true
	}
	limit := 0
	if p.outcome(0) == results.SearchMissed {
		limit = p.higher(func(limit int) bool {
			oftenSlow := func(op string) bool {
				return slow(lowest(p.tried), op, limit) > p.objective.ErrorBudget()/2
			}
			return !slices.ContainsFunc(p.operations, oftenSlow) && p.outcome(limit) != results.SearchMissed
		})
		if limit == 0 {
			return 0, false
		}
	}
	enough := p.objective.Precision
	if 2*len(p.tried) >= p.objective.MaxTrials {
		enough = wide
	}
	if p.outcome(limit) == results.SearchFound && halfWidth(p.estimate(limit, confidence)) <= enough {
		return 0, false
	}
	return results.RoundRate(p.thresholdsOf(limit)[p.bottleneck(limit)].NextRate()), true
}

// outcome tells whether any rate that can be tried keeps a limit.
func (p *RateSearch) outcome(limit int) results.SearchOutcome {
	lowest := stats.MinRateFraction * p.result.ClosedLoopOpsPerS
	switch {
	case len(p.tried) == 0:
	case p.estimate(limit, 2*confidence-1).Hi < lowest: // one side of the interval
		return results.SearchMissed
	case p.estimate(limit, confidence).Lo >= lowest: // even if it is wide
		return results.SearchFound
	}
	return results.SearchInconclusive
}

// lowest returns the trials at the lowest rates, by rate.
func lowest(tried []*results.Trial) []*results.Trial {
	byRate := slices.SortedFunc(slices.Values(tried), func(a, b *results.Trial) int { return cmp.Compare(a.Rate, b.Rate) })
	return slices.DeleteFunc(byRate, func(t *results.Trial) bool { return t.Rate > 4*byRate[0].Rate })
}

// slow returns the share of the trials' operations of a type beyond one of the objective's limits, given by its index.
func slow(trials []*results.Trial, op string, limit int) float64 {
	var beyond, operations uint64
	for _, t := range trials {
		acknowledged, failed := t.Counts(op)
		beyond += t.CountOverLimit(op, limit)
		operations += acknowledged + failed
	}
	return float64(beyond) / float64(max(1, operations))
}

// missed returns the number of trials that missed an objective, and of those that did so since the generator was late.
func missed(o *results.SLO, tried []*results.Trial) (missed, late int) {
	for _, t := range tried {
		if met, _ := o.Met(t); met {
			continue
		}
		if missed++; o.MissedDueToLag(t) {
			late++
		}
	}
	return missed, late
}

// higher returns the first good one of the higher limits, 0 without any.
func (p *RateSearch) higher(good func(limit int) bool) int {
	for limit := 1; limit < len(p.objective.Limits()); limit++ {
		if good(limit) {
			return limit
		}
	}
	return 0
}

// halfWidth of an interval, relative to its middle.
func halfWidth(e stats.Estimate) float64 { return math.Sqrt(e.Hi/e.Lo) - 1 }

// Result returns the result of the search so far.
func (p *RateSearch) Result() results.SearchResult {
	f := p.result
	f.Outcome = results.SearchInconclusive
	if len(p.tried) == 0 {
		if p.void >= maxUnusableTrials {
			f.Outcome = results.SearchFailed
		}
		return f
	}
	f.Rate = p.estimate(0, confidence)
	if op := p.operations[p.bottleneck(0)]; op != results.AllOperations {
		f.Operation = op
	}
	var all int
	if all, f.LateTrials = missed(p.objective, p.tried); 2*f.LateTrials > all { // the figure says how busy the machine was
		return f
	}
	if f.Outcome = p.outcome(0); f.Outcome == results.SearchFound {
		return f
	}
	if i := p.higher(func(limit int) bool { return p.outcome(limit) == results.SearchFound }); i > 0 {
		f.Relaxed = &results.RelaxedSLO{LimitNs: int64(p.objective.Limits()[i]), Rate: p.estimate(i, confidence)}
	}
	return f
}

// representativeTrial returns a variant's trial at the highest successful rate or, without success, at the
// lowest. It is nil if no trial at a rate had an answer.
func representativeTrial(run *results.Run, variant string) *results.Trial {
	var best *results.Trial
	for _, t := range run.TrialsOf(variant, results.TrialSearch) {
		if t.Met == nil || t.Operations == 0 {
			continue
		}
		if best == nil || *t.Met && !*best.Met || *t.Met == *best.Met && (t.Rate > best.Rate) == *t.Met {
			best = t
		}
	}
	return best
}

// slowestStage names the stage that makes the slowest writes of a trial slow; empty if that is unknown.
func slowestStage(t *results.Trial) string {
	if t.Stages == nil || t.Stages.Writes == nil || len(t.Stages.Writes.P99) == 0 {
		return ""
	}
	p99 := t.Stages.Writes.P99
	whole := floats.Sum(p99)
	if fsync := float64(t.Stages.OnLeader["wal_fsync_duration_nanos"].P99); fsync > whole/2 {
		return fmt.Sprintf(" An fsync takes %s at p99 on this disk.", Latency(time.Duration(fsync)))
	}
	i := floats.MaxIdx(p99)
	for _, stage := range writeStages {
		if stage.name == t.Stages.Writes.Stages[i] {
			return fmt.Sprintf(" At p99 the cluster takes %s for a write, %s of it for %s.",
				Latency(whole), Latency(p99[i]), stage.words)
		}
	}
	return ""
}

// addRates gives each variant of a search its rate, its latencies at this rate, and an answer.
func (s *Summary) addRates(run *results.Run) {
	o := run.SLO
	for _, f := range o.Rates {
		v := &s.Variants[slices.IndexFunc(s.Variants, func(v VariantSummary) bool { return v.Variant.ID == f.Variant })]
		s.Results = append(s.Results, Result{
			Kind: MaxRate, Conditions: v.Variant.Params, Metric: o.Metric, Variants: []string{f.Variant},
			Confidence: f.Rate.Confidence, Sentence: rateWords(run, &f), LimitNs: o.LimitNs, Search: &f,
		})
		v.Name = "" // its conditions say all
		t := representativeTrial(run, f.Variant)
		if t == nil {
			continue
		}
		s.Results[len(s.Results)-1].Sentence += slowestStage(t)
		v.Trials, v.Samples, v.Errors = f.Rate.N, t.Operations, t.Failed()
		v.countOperations(&v.Variant, t)
		for _, m := range results.Metrics {
			if x, ok := m.Value(t); ok && m.Quantile > 0 && reported(run, &v.Variant, &m) {
				v.Metrics[m.Key] = stats.Estimate{Center: x, N: 1}
			}
		}
		if f.Outcome == results.SearchFound {
			v.Metrics["ops/s"] = f.Rate
		}
	}
}
