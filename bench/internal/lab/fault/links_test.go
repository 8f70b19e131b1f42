package fault

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/driver"
	"raftlab/internal/testutil"
)

// cutLinks lists the partitioned links, and checks that both directions agree.
func (s simulation) cutLinks(t *testing.T) string {
	t.Helper()
	var cut []string
	for a, b := range s.pairs() {
		isCut := s.isPartitioned(t, a.ID, b.ID)
		assert.Equal(t, isCut, s.isPartitioned(t, b.ID, a.ID), "nodes %d and %d", a.ID, b.ID)
		if isCut {
			cut = append(cut, fmt.Sprint(a.ID, "-", b.ID))
		}
	}
	return strings.Join(cut, " ")
}

func TestLinksHealIndependently(t *testing.T) {
	testutil.SkipIfShort(t)
	const first, second = " at 0s for 200ms; ", " at 100ms for 200ms"
	for script, want := range map[string][4]string{ // after 50, 150, 250 and 350 ms
		"partition 2" + first + "partition 3" + second:                  {"1-2 2-3", "1-2 1-3 2-3", "1-3 2-3"},
		"partition 2" + first + "partition 2 from 3" + second:           {"1-2 2-3", "1-2 2-3", "2-3"},
		"partition 1 from 2" + first + "partition 2 from 1" + second:    {"1-2", "1-2", "1-2"},
		"slow 2 by 1ms" + first + "partition follower from 2" + second:  {"", "2-3", "2-3"},
		"reconnect at 200ms; partition follower from follower" + second: {"1-2 2-3", "1-2 2-3", "2-3"},

		"partition leader from follower" + first + "partition follower from leader" + second: {"1-2", "1-2 1-3", "1-3"},

		"partition 1 from 2" + first + "kill 2 at 60ms; restart killed at 70ms":   {"1-2", "1-2"},
		"partition 1 from 2" + first + "kill 2 at 190ms; restart killed at 210ms": {"1-2", "1-2"},
	} {
		simulate(t, script, func(t *testing.T, s simulation) {
			var got [4]string
			for i := range got {
				time.Sleep(time.Until(s.windowStart.Add(time.Duration(50+100*i) * time.Millisecond)))
				got[i] = s.cutLinks(t)
			}
			assert.Equal(t, want, got, script)
			s.finish(t)
		})
	}
}

func TestLongestDelayPrevails(t *testing.T) {
	simulate(t, "slow 2 by 9ms at 0s for 150ms; slow 3 by 4ms at 0s for 250ms", func(t *testing.T, s simulation) {
		for _, want := range []time.Duration{10 * time.Millisecond, 5 * time.Millisecond, time.Millisecond} {
			time.Sleep(100 * time.Millisecond)
			st, err := s.cluster.Status(t.Context(), s.cluster.Node(2))
			require.NoError(t, err)
			assert.EqualValues(t, want, driver.ObservationOf(st).Links[3]["link_delay_nanos"])
		}
	})
}

func TestOnlyANodeThatLostTheLeaderCatchesUp(t *testing.T) {
	for script, want := range testutil.OnlyIfShort(t, map[string]string{
		"partition leader from follower at 0s for 3s":               "node 2 from 3 s",
		"partition 3 from leader at 0s for 1s":                      "node 3 from 1 s",
		"partition 2 from 3 at 0s for 1s":                           "",
		"partition 2 at 0s for 1s; partition 2 from 3 at 0s for 2s": "node 2 from 1 s",
		"partition 2 at 0s for 1s; partition 2 from 1 at 0s for 2s": "node 2 from 2 s",
	}, "partition leader from follower at 0s for 3s") {
		simulate(t, script, func(t *testing.T, s simulation) {
			s.finish(t)
			var got []string
			for _, c := range s.catchUps {
				got = append(got, fmt.Sprintf("node %d from %.0f s", c.node.ID, c.start.Sub(s.windowStart).Seconds()))
			}
			assert.Equal(t, want, strings.Join(got, ", "), script)
		})
	}
}

func TestLeaderCannotBePartitionedFromItself(t *testing.T) {
	simulate(t, "partition leader from 1 at 0s for 1s", func(t *testing.T, s simulation) {
		s.Wait()
		assert.ErrorContains(t, s.err, "both ends of the link are node 1")
	})
}
