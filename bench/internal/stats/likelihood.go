package stats

import "math"

// likelihood describes how likely it is that one cause accounts for none, some or all of an
// observed number of slow operations.
type likelihood struct {
	none float64     // probability that it accounts for none
	all  float64     // density at the observed number
	some [16]float64 // densities at the midpoints of equal steps from 0 to the observed number
}

// newLikelihood evaluates a cause that produces mean slow operations on average, in bursts with an
// average size of burstSize.
func newLikelihood(observed, mean, burstSize float64) likelihood {
	l := likelihood{none: math.Exp(-mean / burstSize)}
	if mean > 0 && observed > 0 {
		l.all = compoundPoissonDensity(observed, mean, burstSize)
		for i := range l.some {
			midpoint := observed * (float64(i) + 0.5) / float64(len(l.some))
			l.some[i] = compoundPoissonDensity(midpoint, mean, burstSize)
		}
	}
	return l
}

// newBoundedLikelihood is like newLikelihood, given that no burst was larger than maxBurstSize,
// which may be infinite. It approximates the smaller bursts as exponentially distributed.
func newBoundedLikelihood(observed, mean, burstSize, maxBurstSize float64) likelihood {
	tooLarge := math.Exp(-maxBurstSize / burstSize) // the fraction of bursts that are ruled out
	if tooLarge == 0 {
		return newLikelihood(observed, mean, burstSize)
	}
	bursts := mean / burstSize
	smallSize := burstSize - maxBurstSize/math.Expm1(maxBurstSize/burstSize)
	l := newLikelihood(observed, bursts*(1-tooLarge)*smallSize, smallSize)

	noLargeBurst := math.Exp(-bursts * tooLarge)
	l.none *= noLargeBurst
	l.all *= noLargeBurst
	for i := range l.some {
		l.some[i] *= noLargeBurst
	}
	return l
}

// convolve returns the likelihood that two independent causes add up to the observed number. It
// integrates with the midpoint rule.
func (l *likelihood) convolve(other *likelihood, observed float64) float64 {
	if observed == 0 {
		return l.none * other.none
	}
	both := 0.0
	for i, density := range l.some {
		both += density * other.some[len(other.some)-1-i]
	}
	return l.none*other.all + l.all*other.none + both*observed/float64(len(l.some))
}

// compoundPoissonDensity returns the density at count > 0 of the sum of a Poisson-distributed
// number of bursts with exponentially distributed sizes.
func compoundPoissonDensity(count, mean, burstSize float64) float64 {
	bursts := mean / burstSize
	size := count / burstSize
	x := 2 * math.Sqrt(bursts*size)
	return math.Sqrt(bursts/size) / burstSize * scaledI1(x) * math.Exp(x-bursts-size)
}

// scaledI1 returns exp(-x) * I1(x), where I1 is the modified Bessel function of the first kind. It
// uses the power series for small x and the asymptotic expansion for large x (Abramowitz and
// Stegun, 9.6.10 and 9.7.1).
func scaledI1(x float64) float64 {
	if x > 15 {
		return (1 - 3/(8*x) - 15/(128*x*x)) / math.Sqrt(2*math.Pi*x)
	}
	sum := 0.0
	term := x / 2
	for n := 1.0; term > 1e-6*sum; n++ {
		sum += term
		term *= x * x / 4 / n / (n + 1)
	}
	return sum * math.Exp(-x)
}
