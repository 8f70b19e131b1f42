package stats

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// In Fisher's tea tasting, the chance of at most one mistake among four cups of each kind is 17/70.
func TestFewerFailures(t *testing.T) {
	few, many := Failures{Failed: 1, Trials: 4}, Failures{Failed: 3, Trials: 4}
	assert.True(t, few.FewerThan(many, 1-17.1/70))
	assert.False(t, few.FewerThan(many, 1-16.9/70))
	assert.False(t, many.FewerThan(few, 0.5))
	assert.False(t, Failures{}.FewerThan(many, 0.5))
}
