package stats

import (
	"math"
	"sort"

	"gonum.org/v1/gonum/floats"
)

// RateEstimator searches the highest rate of a service at which no more than a share of the operations is slow, such as 1 %
// for a p99.
//
// Slow operations have two causes, and come in clusters. Up to the capacity, at which a queue grows for ever, queues make
// exponentially more of them, by the laws of one server (M/M/1); other services may have steeper or flatter curves and
// other clusters. Stalls, such as slow fsyncs, come at any rate: if they alone make too many operations slow, no rate is
// low enough. Each trial updates the probabilities of all these services by Bayes' rule.
//
// Bisection was rejected, since one wrong trial leads it astray for good, and so was the percentile of each trial: it
// is mostly below the true one, since few windows have the long queues or a stall.
//
// A Threshold is for one goroutine.
type RateEstimator struct {
	Trials int // observed
	// LoadFraction is the part of the load that the observed operations make up, 1 unless they are one type of a mixed load.
	// A cluster of slow operations has only this share of them.
	LoadFraction float64
	allowed      float64 // share of slow operations
	capacity     Estimate
	rates        []float64 // rising
	// weight has the relative probability of each service: by the threshold of its queue alone, its queue and its stalls.
	weight    []float64
	threshold []int // of each service, an index of rates
	// mass caches the sum of the weights for each of the rates; nil after the weights have changed.
	mass []float64
}

// queue has the shape of a queue, relative to M/M/1.
type queue struct{ steep, cluster, prior float64 }

// stalls of a service have a share of the operations at a low rate, relative to the allowed one, and a length beyond the
// limit in seconds.
type stalls struct{ share, length, prior float64 }

var (
	allQueues = func() (all []queue) {
		for _, steep := range []float64{0.5, 1, 2} {
			for _, cluster := range []float64{0.25, 1, 4, 16} {
				all = append(all, queue{steep, cluster, math.Exp(-4 * (math.Pow(math.Log2(steep), 2) + math.Pow(math.Log2(cluster)/2, 2)))})
			}
		}
		return all
	}()
	allStalls = func() []stalls {
		all := []stalls{{prior: 90}} // twice as likely as all others
		for _, share := range []float64{0.06, 0.12, 0.25, 0.4, 0.55, 0.7, 0.8, 0.9, 0.97, 1.1, 1.3, 1.6, 2.2, 3.5, 7} {
			for _, length := range []float64{0.02, 0.08, 0.32} {
				all = append(all, stalls{share, length, 1})
			}
		}
		return all
	}()
)

const (
	thresholdSteps = 100
	// MinRateFraction of the capacity is the lowest rate to try.
	MinRateFraction = 0.05
	// repeats is how precisely a machine repeats a rate, at best.
	repeats = 0.02
)

// NewRateEstimator searches up to a capacity that was measured by a number of operations.
func NewRateEstimator(allowed, capacity float64, operations uint64) *RateEstimator {
	noise := 1 + repeats + 2/math.Sqrt(float64(operations))
	t := &RateEstimator{LoadFraction: 1, allowed: allowed}
	t.capacity = Estimate{Center: capacity, Lo: capacity / noise, Hi: capacity * noise}
	for i := range thresholdSteps { // dense near the capacity, where queues change most
		t.rates = append(t.rates, capacity/(1+math.Exp(4.4-9.2*(float64(i)+0.5)/thresholdSteps)))
	}
	for i, alone := range t.rates {
		for _, q := range allQueues {
			var queued []float64
			for _, rate := range t.rates[:i] {
				queued = append(queued, t.queued(rate, alone, q))
			}
			for _, s := range allStalls {
				t.weight = append(t.weight, q.prior*s.prior)
				t.threshold = append(t.threshold, sort.Search(i, func(j int) bool { return queued[j]+s.share/t.idle(t.rates[j]) > 1 }))
			}
		}
	}
	return t
}

// NextRate returns the rate to try next: one of the likely thresholds, evenly spread.
func (t *RateEstimator) NextRate() float64 {
	spread := 0.0
	for i, part := t.Trials+1, 0.5; i > 0; i, part = i/2, part/2 { // van der Corput's sequence
		spread += part * float64(i%2)
	}
	return max(t.quantile(0.2+0.6*spread), t.capacity.Center*MinRateFraction)
}

// idle returns the part of the time without work. The less, the longer the queue after a stall.
func (t *RateEstimator) idle(rate float64) float64 { return 1 - min(rate/t.capacity.Center, 0.99) }

// queued returns the share of slow operations by a queue with this threshold, relative to the allowed one.
func (t *RateEstimator) queued(rate, threshold float64, q queue) float64 {
	return math.Exp(q.steep * max(-50, -math.Log(t.allowed)*(rate-threshold)/(1.0001*t.capacity.Center-threshold)))
}

// Observe updates the probabilities by a trial.
func (t *RateEstimator) Observe(rate, slow, operations float64) {
	t.Trials++
	if operations == 0 {
		return
	}
	share := func(relative float64) float64 { return operations * min(t.allowed*relative, 0.5) }
	stalled := make([]parts, len(allStalls))
	for i, s := range allStalls {
		stalled[i] = partsOf(slow, share(s.share/t.idle(rate)), max(1, t.LoadFraction*s.length*rate/t.idle(rate)))
	}
	i := 0
	for _, alone := range t.rates {
		idle := t.idle(max(rate, alone))
		for _, q := range allQueues {
			queued := partsOf(slow, share(t.queued(rate, alone, q)), max(1, t.LoadFraction*q.cluster/idle/idle))
			for j := range stalled {
				t.weight[i] *= queued.and(&stalled[j], slow) + 1e-3/operations // the probability of anything else
				i++
			}
		}
	}
	floats.Scale(1/floats.Max(t.weight), t.weight)
	t.mass = nil
}

// parts of a number of slow operations that may have one of two causes: the probability of none, the densities in the
// middle of equal steps up to the number, and the density of all.
type parts struct {
	none, all float64
	steps     [16]float64
}

func partsOf(number, mean, cluster float64) (p parts) {
	if p.none = math.Exp(-mean / cluster); mean > 0 && number > 0 {
		p.all = compoundPoissonDensity(number, mean, cluster)
		for i := range p.steps {
			p.steps[i] = compoundPoissonDensity(number*(float64(i)+0.5)/float64(len(p.steps)), mean, cluster)
		}
	}
	return p
}

// and returns the density of a number with both causes.
func (p *parts) and(q *parts, number float64) float64 {
	if number == 0 {
		return p.none * q.none
	}
	both := 0.0
	for i, density := range p.steps {
		both += density * q.steps[len(q.steps)-1-i]
	}
	return p.none*q.all + p.all*q.none + both*number/float64(len(p.steps))
}

// compoundPoissonDensity returns the density of a number above 0 of operations that come in random clusters, with exponential sizes.
func compoundPoissonDensity(number, mean, cluster float64) float64 {
	clusters, size := mean/cluster, number/cluster
	x := 2 * math.Sqrt(clusters*size)
	return math.Sqrt(clusters/size) / cluster * scaledI1(x) * math.Exp(x-clusters-size)
}

// scaledI1 returns the modified Bessel function I1(x), divided by exp(x).
func scaledI1(x float64) float64 {
	if x > 15 {
		return (1 - 3/(8*x) - 15/(128*x*x)) / math.Sqrt(2*math.Pi*x)
	}
	sum := 0.0
	for term, n := x/2, 1.0; term > 1e-6*sum; n++ {
		sum += term
		term *= x * x / 4 / n / (n + 1)
	}
	return sum * math.Exp(-x)
}

// Estimate returns the threshold with its equal-tailed credible interval. N is the number of trials; without any there
// is no interval. No rate is above the capacity.
func (t *RateEstimator) Estimate(confidence float64) Estimate {
	e := Estimate{Center: min(t.quantile(0.5), t.capacity.Lo), N: t.Trials}
	if t.Trials > 0 {
		e.Lo = min(t.quantile((1-confidence)/2), e.Center) / (1 + repeats)
		e.Hi, e.Confidence = min(t.quantile((1+confidence)/2)*(1+repeats), t.capacity.Hi), confidence
	}
	return e
}

func (t *RateEstimator) quantile(q float64) float64 {
	if t.mass == nil {
		t.mass = make([]float64, len(t.rates))
		for i, w := range t.weight {
			t.mass[t.threshold[i]] += w
		}
	}
	all := floats.Sum(t.mass)
	for i, m := range t.mass {
		if q -= m / all; q <= 0 { // a grid point stands for the step around it
			step := t.rates[max(i, 1)] / t.rates[max(i, 1)-1]
			return t.rates[i] * math.Pow(step, 0.5+q*all/m)
		}
	}
	return t.rates[len(t.rates)-1]
}
