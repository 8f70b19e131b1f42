package stats

import (
	"math"
	"sort"

	"gonum.org/v1/gonum/floats"
)

const (
	// MinRateFraction is the lowest rate that a search tries, as a fraction of the capacity.
	MinRateFraction = 0.05

	// MinBudgetOperations is the number of slow operations that an error budget must allow before a
	// count of them says much.
	MinBudgetOperations = 10

	// rateGridSize is the number of candidate rates.
	rateGridSize = 100

	// stallSlack is the factor by which a stall may be longer than the slowest operation suggests.
	stallSlack = 2

	// repeatability is the relative precision with which a machine reproduces a rate, at best.
	repeatability = 0.02
)

// RateEstimator estimates the highest request rate at which a service stays within an error budget
// of slow operations, such as 1% for an SLO on p99. That rate is called the threshold.
//
// The method is Bayesian inference over a grid of candidate models. In each model, slow operations
// arrive in bursts and have two causes:
//
//   - Queueing. The fraction of slow operations grows exponentially as the rate approaches the
//     capacity, as in an M/M/1 queue. The models vary the steepness of that curve and the burst
//     size, because real services are not M/M/1 queues. In some models, the queue instead builds up
//     behind pauses that the load itself causes, such as garbage collections. The fraction then
//     grows as a power of the load, and can exceed the error budget far below the capacity.
//   - Stalls, such as slow fsyncs, which occur at any rate. If they alone exceed the error budget,
//     no rate is low enough.
//
// Each trial updates the posterior probability of every model. Two simpler methods were rejected.
// Bisection never recovers from one misleading trial. Using the percentile of each trial is biased:
// few measurement windows contain a long queue or a stall, so it is usually below the true one.
//
// A RateEstimator is not safe for concurrent use.
type RateEstimator struct {
	// Trials is the number of trials observed so far.
	Trials int
	// LoadFraction is the fraction of the load that the observed operations make up. It is 1 unless
	// they are one operation type of a mixed workload, which sees only that part of each burst.
	LoadFraction float64

	errorBudget float64 // fraction of operations that may be slow
	capacity    Estimate
	rates       []float64 // candidate rates in ascending order
	// operationsPerRate is the number of operations in the last trial, divided by its rate.
	operationsPerRate float64

	// weights holds the unnormalized posterior probability of each model. Models are ordered by the
	// threshold that queueing alone would have, then by queue model, then by stall model.
	weights []float64
	// thresholds holds the threshold of each model, as an index into rates.
	thresholds []int
	// marginal caches the sum of the weights for each rate. It is nil after the weights change.
	marginal []float64
}

// queueModel describes how the load causes slow operations. Exactly one of burstSize and
// pauseSeconds is set.
type queueModel struct {
	steepness    float64 // relative to an M/M/1 queue or, with pauses, the exponent of the power law
	burstSize    float64 // relative to an M/M/1 queue
	pauseSeconds float64 // how much longer than the latency limit a pause lasts
	prior        float64
}

// stallModel describes the stalls of a service.
type stallModel struct {
	budgetUse float64 // fraction of the error budget that stalls use up at a low rate
	seconds   float64 // how much longer than the latency limit a stall lasts
	prior     float64
}

var (
	queueModels = makeQueueModels()
	stallModels = makeStallModels()
)

func makeQueueModels() []queueModel {
	var models []queueModel
	for _, steepness := range []float64{0.5, 1, 2} {
		for _, burstSize := range []float64{0.25, 1, 4, 16} {
			// The prior is log-normal and centered on M/M/1.
			distance := math.Pow(math.Log2(steepness), 2) + math.Pow(math.Log2(burstSize)/2, 2)
			models = append(models, queueModel{steepness: steepness, burstSize: burstSize, prior: math.Exp(-4 * distance)})
		}
	}
	for _, steepness := range []float64{1, 2, 4} {
		for _, seconds := range []float64{0.005, 0.02} {
			models = append(models, queueModel{steepness: steepness, pauseSeconds: seconds, prior: 0.1})
		}
	}
	return models
}

func makeStallModels() []stallModel {
	// A service without stalls is twice as likely as all other models together.
	models := []stallModel{{prior: 90}}
	for _, budgetUse := range []float64{0.06, 0.12, 0.25, 0.4, 0.55, 0.7, 0.8, 0.9, 0.97, 1.1, 1.3, 1.6, 2.2, 3.5, 7} {
		for _, seconds := range []float64{0.02, 0.08, 0.32} {
			models = append(models, stallModel{budgetUse: budgetUse, seconds: seconds, prior: 1})
		}
	}
	return models
}

// NewRateEstimator returns an estimator for a service with the given capacity in ops/s. errorBudget
// is the fraction of operations that may be slow. operations is the number of operations from which
// the capacity was measured, which determines its uncertainty.
func NewRateEstimator(errorBudget, capacity float64, operations uint64) *RateEstimator {
	uncertainty := 1 + repeatability + 2/math.Sqrt(float64(operations))
	models := rateGridSize * len(queueModels) * len(stallModels)
	r := &RateEstimator{
		LoadFraction: 1,
		errorBudget:  errorBudget,
		capacity:     Estimate{Center: capacity, Lo: capacity / uncertainty, Hi: capacity * uncertainty},
		weights:      make([]float64, 0, models),
		thresholds:   make([]int, 0, models),
	}

	// The grid is logistic, so that it is dense near the capacity, where queueing changes fastest.
	for i := range rateGridSize {
		r.rates = append(r.rates, capacity/(1+math.Exp(4.4-9.2*(float64(i)+0.5)/rateGridSize)))
	}

	queueUse := make([]float64, rateGridSize)
	for i, queueThreshold := range r.rates {
		for _, queue := range queueModels {
			for j, rate := range r.rates[:i] {
				queueUse[j] = r.queueBudgetUse(rate, queueThreshold, queue)
			}
			for _, stall := range stallModels {
				exceedsBudget := func(j int) bool { return queueUse[j]+stall.budgetUse/r.idleFraction(r.rates[j]) > 1 }
				r.weights = append(r.weights, queue.prior*stall.prior)
				r.thresholds = append(r.thresholds, sort.Search(i, exceedsBudget))
			}
		}
	}
	return r
}

// NextRate returns the rate for the next trial. Successive calls spread their rates evenly between
// the 20th and 80th percentiles of the posterior, following the van der Corput sequence.
//
// Trials near the threshold cannot tell stalls from queueing. For as long as the threshold may be
// far below its estimate, every third trial therefore runs at a rate at which only stalls remain,
// provided that it has enough operations at that rate.
func (r *RateEstimator) NextRate() float64 {
	rate := r.quantile(0.2 + 0.6*vanDerCorput(r.Trials+1))
	low := r.quantile(0.5) / 3
	hasEnoughOperations := low*r.operationsPerRate*r.errorBudget >= MinBudgetOperations
	if r.Trials%3 == 2 && r.quantile(0.025) < low && hasEnoughOperations {
		rate = low
	}
	return max(rate, r.capacity.Center*MinRateFraction)
}

// vanDerCorput returns element n of the low-discrepancy sequence 0, 1/2, 1/4, 3/4, 1/8, ...
func vanDerCorput(n int) float64 {
	x := 0.0
	for place := 0.5; n > 0; place /= 2 {
		x += place * float64(n%2)
		n /= 2
	}
	return x
}

// idleFraction returns 1 minus the utilization at a rate. The smaller it is, the longer the backlog
// of a stall takes to drain.
func (r *RateEstimator) idleFraction(rate float64) float64 {
	return 1 - min(rate/r.capacity.Center, 0.99)
}

// queueBudgetUse returns the fraction of the error budget that a queue uses up at a rate, given
// that it uses all of it at threshold.
func (r *RateEstimator) queueBudgetUse(rate, threshold float64, queue queueModel) float64 {
	if queue.pauseSeconds > 0 {
		// The ratio of busy to idle time is proportional to the rate at first, and unbounded at the capacity.
		load := func(rate float64) float64 { return rate / r.idleFraction(rate) }
		return math.Pow(load(rate)/load(threshold), queue.steepness)
	}
	exponent := -math.Log(r.errorBudget) * (rate - threshold) / (1.0001*r.capacity.Center - threshold)
	return math.Exp(queue.steepness * max(-50, exponent))
}

// queueBurstSize returns the mean number of operations in the bursts that a queue causes at a rate.
func (r *RateEstimator) queueBurstSize(rate, threshold float64, queue queueModel) float64 {
	if queue.pauseSeconds > 0 {
		return r.backlog(rate, queue.pauseSeconds)
	}
	idle := r.idleFraction(max(rate, threshold))
	return max(1, r.LoadFraction*queue.burstSize/idle/idle)
}

// backlog returns the number of operations that are delayed if the service stops for some seconds.
// It includes those that arrive while the service catches up.
func (r *RateEstimator) backlog(rate, seconds float64) float64 {
	return max(1, r.LoadFraction*seconds*rate/r.idleFraction(rate))
}

// Observe updates the posterior with a trial at the given rate, in which slow out of all operations
// exceeded the latency limit. maxExcess is the number of seconds by which the slowest one exceeded
// it. It is ignored unless it is positive.
func (r *RateEstimator) Observe(rate, slow, operations, maxExcess float64) {
	r.Trials++
	if operations == 0 {
		return
	}
	r.operationsPerRate = operations / rate
	maxSlowFraction := (1 + r.errorBudget) / 2 // it must exceed the budget, even that of an SLO on p50
	expectedSlow := func(budgetUse float64) float64 { return operations * min(r.errorBudget*budgetUse, maxSlowFraction) }

	idle := r.idleFraction(rate)
	stalled := make([]likelihood, len(stallModels))
	for i, stall := range stallModels {
		// A stall delays some operation by its whole length, so many short delays are no evidence for
		// one long stall.
		maxBurstSize := math.Inf(1)
		if maxExcess > 0 {
			maxBurstSize = r.backlog(rate, stallSlack*maxExcess)
		}
		mean := expectedSlow(stall.budgetUse / idle)
		stalled[i] = newBoundedLikelihood(slow, mean, r.backlog(rate, stall.seconds), maxBurstSize)
	}

	// The floor is the probability of a result that no model explains, so that one such trial
	// cannot eliminate the true model.
	floor := 1e-2 / operations
	model := 0
	for _, queueThreshold := range r.rates {
		for _, queue := range queueModels {
			burstSize := r.queueBurstSize(rate, queueThreshold, queue)
			queued := newLikelihood(slow, expectedSlow(r.queueBudgetUse(rate, queueThreshold, queue)), burstSize)
			for i := range stalled {
				r.weights[model] *= queued.convolve(&stalled[i], slow) + floor
				model++
			}
		}
	}
	floats.Scale(1/floats.Max(r.weights), r.weights)
	r.marginal = nil
}

// Estimate returns the posterior median of the threshold with its equal-tailed credible interval,
// both capped at the capacity. N is the number of trials. Before the first trial there is no
// interval.
func (r *RateEstimator) Estimate(confidence float64) Estimate {
	e := Estimate{Center: min(r.quantile(0.5), r.capacity.Lo), N: r.Trials}
	if r.Trials > 0 {
		e.Lo = min(r.quantile((1-confidence)/2), e.Center) / (1 + repeatability)
		e.Hi = min(r.quantile((1+confidence)/2)*(1+repeatability), r.capacity.Hi)
		e.Confidence = confidence
	}
	return e
}

// quantile returns a quantile of the posterior distribution of the threshold.
func (r *RateEstimator) quantile(q float64) float64 {
	if r.marginal == nil {
		r.marginal = make([]float64, len(r.rates))
		for model, weight := range r.weights {
			r.marginal[r.thresholds[model]] += weight
		}
	}

	total := floats.Sum(r.marginal)
	for i, mass := range r.marginal {
		q -= mass / total
		if q <= 0 {
			// A grid point represents the cell around it, so interpolate within that cell.
			step := r.rates[max(i, 1)] / r.rates[max(i, 1)-1]
			return r.rates[i] * math.Pow(step, 0.5+q*total/mass)
		}
	}
	return r.rates[len(r.rates)-1]
}
