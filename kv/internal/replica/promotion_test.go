package replica

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestCatchUpRounds(t *testing.T) {
	const never = -1
	cfg := &Config{Tick: 100 * time.Millisecond, ElectionTicks: 10}
	for _, tt := range []struct {
		name   string
		millis []int // the duration of each round
		want   int   // the index of the round after which the learner is promoted
	}{
		{name: "near", millis: []int{2}, want: 0},
		{name: "catching up", millis: []int{1600, 800, 400, 200, 100, 50}, want: 5},
		{name: "catching up slowly", millis: []int{950, 910, 870, 830}, want: never},
		{name: "distant, with jitter", millis: []int{410, 400, 405}, want: 2},
		{name: "distant", millis: []int{120, 400, 410}, want: 2},
		{name: "distant, with bursts", millis: []int{100, 300, 100}, want: 2},
		{name: "falling behind", millis: []int{200, 400, 800, 1600}, want: never},
		{name: "staying far behind", millis: []int{3000, 3000, 3000}, want: never},
	} {
		var rounds catchUpRounds
		got := slices.IndexFunc(tt.millis, func(millis int) bool {
			return rounds.finishRound(rounds.startedAt.Add(time.Duration(millis)*time.Millisecond), cfg)
		})
		assert.Equal(t, tt.want, got, tt.name)
	}
}

// However few entries a follower lacks, they may be large.
func TestRecoveryEndsWithTheLastEntry(t *testing.T) {
	c := formedCluster(t, 3).nodes[0].core
	c.recoveries.recentApplied = 200
	assert.False(t, c.isCaughtUp(Progress{Replicating: true, RecentActive: true, Match: 199}))
	assert.True(t, c.isCaughtUp(Progress{Replicating: true, RecentActive: true, Match: 200}))
}
