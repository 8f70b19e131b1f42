package shaper

import (
	"math"
	"time"
)

const (
	initialWindow = 10  // segments (RFC 6928)
	minWindow     = 2   // segments (RFC 5681, section 3.1)
	cubicBeta     = 0.7 // what remains of the window after a loss (RFC 9438, section 4.6)
	cubicC        = 0.4 // segments per second cubed (RFC 9438, section 5.1)
	// cubicAlpha is the growth per round trip at which CUBIC is as fast as Reno (RFC 9438, section 4.3).
	cubicAlpha = 3 * (1 - cubicBeta) / (1 + cubicBeta)
	// minTimeout is what Linux adds to a steady round trip to get the retransmission timeout.
	minTimeout = 200 * time.Millisecond
)

// cubic is a congestion window with slow start (RFC 5681), CUBIC (RFC 9438) and the restart after an idle
// period (RFC 2861). Like Linux, it counts segments however small they are.
type cubic struct {
	window    float64 // cwnd
	threshold float64 // ssthresh

	// These fields describe the congestion avoidance since the latest loss or restart.
	maxWindow  float64       // W_max
	renoWindow float64       // W_est; 0 until the congestion avoidance has begun
	plateau    float64       // K, in seconds
	age        time.Duration // t, without the time in which the sender left the window unused
	grownAt    time.Time
}

func newCubic() cubic { return cubic{window: initialWindow, threshold: math.Inf(1)} }

// grow takes an acknowledgment of some segments. used is the most that were in flight in the last round
// trip, because only a window that the sender uses may grow (RFC 7661).
func (c *cubic) grow(segments, used float64, at time.Time, rtt time.Duration) {
	switch {
	case c.window < c.threshold:
		c.window = max(c.window, min(c.window+segments, 2*used, c.threshold))
	case used >= math.Floor(c.window)-1: // it may have grown since the sender last filled it
		c.avoidCongestion(segments, at, rtt)
	}
}

// avoidCongestion follows sections 4.2 to 4.5 of RFC 9438. Like Linux, it keeps cubicAlpha above W_max.
func (c *cubic) avoidCongestion(segments float64, at time.Time, rtt time.Duration) {
	if c.renoWindow == 0 {
		c.renoWindow = c.window
		c.maxWindow = max(c.maxWindow, c.window)
		c.plateau = math.Cbrt((c.maxWindow - c.window) / cubicC)
		c.age = 0
		c.grownAt = at
	}
	c.age += min(at.Sub(c.grownAt), rtt)
	c.grownAt = at

	target := c.maxWindow + cubicC*math.Pow((c.age+rtt).Seconds()-c.plateau, 3)
	target = min(max(target, c.window), 1.5*c.window)
	c.renoWindow += cubicAlpha * segments / c.window
	c.window = max(c.window+(target-c.window)*segments/c.window, c.renoWindow)
}

// reduce reacts to a loss, with fast convergence (RFC 9438, sections 4.6 and 4.7). Like Linux, it keeps
// only whole segments.
func (c *cubic) reduce() {
	window := math.Floor(c.window)
	if window < c.maxWindow {
		c.maxWindow = window * (1 + cubicBeta) / 2
	} else {
		c.maxWindow = window
	}
	c.window = max(math.Floor(window*cubicBeta), minWindow)
	c.threshold = c.window
	c.renoWindow = 0
}

// restart halves the window for each retransmission timeout of an idle period.
func (c *cubic) restart(idle, rtt time.Duration) {
	if timeouts := idle / (rtt + minTimeout); timeouts > 0 && c.window > initialWindow {
		c.threshold = max(c.threshold, 0.75*c.window)
		c.window = max(c.window/math.Exp2(float64(timeouts)), initialWindow)
		c.renoWindow = 0
	}
}
