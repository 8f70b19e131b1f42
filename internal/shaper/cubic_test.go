package shaper

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// After a loss at 1,000 segments, the window is 1000 + 0.4 × (t - K)³, where K³ is 300 / 0.4.
func TestWindowFollowsTheCubicFunction(t *testing.T) {
	const rtt = 100 * time.Millisecond
	c := cubic{window: 1000}
	c.reduce()
	for age := time.Duration(0); age < 20*time.Second; age += rtt / 10 {
		c.grow(c.window/10, c.window, time.Unix(0, 0).Add(age), rtt)
		assert.InEpsilon(t, 1000+0.4*math.Pow(age.Seconds()-math.Cbrt(750), 3), c.window, 0.01, age)
	}
}

func TestFastConvergence(t *testing.T) {
	c := cubic{window: 1000}
	c.reduce()
	c.reduce()
	assert.InDelta(t, 490, c.window, 1)
	assert.InDelta(t, 595, c.maxWindow, 1)
}
