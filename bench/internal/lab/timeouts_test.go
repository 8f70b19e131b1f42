package lab

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
)

func TestAttemptTimeoutsAreCounted(t *testing.T) {
	service := load.NewHistogram()
	service.Record(time.Millisecond, 100)
	service.Record(210*time.Millisecond, 3)
	failed := &results.Trial{
		LoadResult: results.LoadResult{
			ErrorsByCode: map[string]uint64{"DeadlineExceeded": 2, "Unavailable": 40},
		},
	}
	assert.EqualValues(t, 5, timedOut(service, failed, 200*time.Millisecond))
	assert.Zero(t, timedOut(service, failed, 0))
	assert.Zero(t, timedOut(service, &results.Trial{}, time.Second))
}
