package stage_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer/stage"
)

func TestPathsLeadFromUnsentToTheRemainder(t *testing.T) {
	for _, path := range stage.Paths {
		stages := path.Stages()
		assert.Equal(t, path.Unsent(), stages[0])
		assert.Equal(t, path.Remainder(), stages[len(stages)-1])
		for _, s := range stages {
			assert.Equal(t, path, s.Path())
			assert.Equal(t, s, path.Stage(s.Name()))
			assert.Equal(t, s == path.Remainder(), s.IsRemainder(), s)
		}
	}
}

// results.json has these keys.
func TestKeys(t *testing.T) {
	assert.Equal(t, "write/disk/mean", stage.Disk.Key(stage.AllRequests))
	assert.Equal(t, "get/total/slowest", stage.GetPath.Total().Key(stage.SlowestRequests))
}

// parts add up to 100 ns.
var parts = []stage.Time{{Stage: stage.Queue, MeanNs: 30}, {Stage: stage.Disk}, {Stage: stage.Apply, MeanNs: 70}}

func TestBreakdownMustAddUp(t *testing.T) {
	for totalNs, addsUp := range map[float64]bool{90: false, 96: true, 100: true, 104: true, 110: false} {
		assert.Equal(t, addsUp, stage.NewBreakdown(parts, totalNs) != nil, "total of %v ns", totalNs)
	}
	assert.Nil(t, stage.NewBreakdown(nil, 0), "nothing was timed")
}

func TestBreakdownOmitsStagesWithoutTime(t *testing.T) {
	b := stage.NewBreakdown(parts, 100)
	assert.Equal(t, &stage.Breakdown{Parts: []stage.Time{parts[0], parts[2]}, TotalNs: 100}, b)
	assert.InDelta(t, 30, b.Of(stage.Queue), 0)
	assert.Zero(t, b.Of(stage.Disk))
}

func TestBreakdownWithoutTheClientsTotal(t *testing.T) {
	b := stage.NewBreakdown(parts, 0)
	require.NotNil(t, b)
	assert.True(t, b.ServerOnly)
	assert.InDelta(t, 100, b.TotalNs, 0)
}

func TestBreakdownThatDoesNotAddUpHasNoTimes(t *testing.T) {
	assert.Zero(t, stage.NewBreakdown(parts, 200).Of(stage.Queue))
}
