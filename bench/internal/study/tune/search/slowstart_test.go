package search

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// slowStart is a measurer for which the first setting gains much, and also saves most of the overhead.
type slowStart struct{}

func (slowStart) Measure(_ context.Context, stage Stage) (Outcome, error) {
	var outcome Outcome
	for i, c := range stage.Configs {
		overhead := 10 * time.Second
		if c[0] > 0 {
			overhead = time.Second
		}
		outcome.Overhead += overhead
		outcome.Elapsed += overhead + stage.Measurement
		outcome.Measurements = append(outcome.Measurements, Measurement{Score: 3*float64(c[0]) + 0.001*float64(i%3)})
	}
	return outcome, nil
}

// The overhead of a slow starting point counts for the confirmation, but not for the search.
func TestSlowStartingPoint(t *testing.T) {
	hint := make(Config, 30)
	hint[0] = 1
	space := Space{Hints: []Config{hint}}
	for i := range hint {
		space.Settings = append(space.Settings, Setting{Name: fmt.Sprint("s", i), Values: []string{"off", "on"}})
	}
	const budget = 3 * time.Minute
	result, err := Search(t.Context(), space, Options{Budget: budget, Seed: 1, ClusterOverhead: time.Second}, slowStart{})
	require.NoError(t, err)
	assert.Equal(t, Improved, result.Verdict)
	assert.Equal(t, hint, result.Advice)
	assert.Less(t, result.Elapsed, budget*11/10)
}
