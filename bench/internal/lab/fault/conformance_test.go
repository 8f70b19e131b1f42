package fault

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results/eventscript"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Each fault of a link or a disk has the impact that it declares, and keeps it when a shorter fault of the same
// resource ends. A pause is left to the tests with real processes.
func TestActionConformance(t *testing.T) {
	faults := slices.DeleteFunc(eventscript.Actions(), func(a eventscript.Action) bool {
		return a.Course() != eventscript.LastsForDuration || a.SuspendsProcess()
	})
	for _, action := range faults {
		t.Run(string(action), func(t *testing.T) { checkImpact(t, action) })
		for _, other := range faults {
			if other.Resource() == action.Resource() {
				t.Run(fmt.Sprint(action, " outlasts ", other), func(t *testing.T) { checkImpact(t, action, other) })
			}
		}
	}
}

// addedDelay is the delay of the faults in onFollowers that take one.
const addedDelay = 30 * time.Millisecond

// onFollowers returns a script that gives both followers a fault, so that every put shows its impact.
func onFollowers(action eventscript.Action, at, duration string) string {
	step := strings.NewReplacer(
		"NODE", "%d", "by TIME", "by "+addedDelay.String(), "at TIME", "at "+at, "for TIME", "for "+duration,
	).Replace(action.Forms()[0])
	return fmt.Sprintf(step+"; "+step, 2, 3)
}

// checkImpact checks the impact of a fault after any shorter ones have ended, and that none remains at its end.
func checkImpact(t *testing.T, action eventscript.Action, shorter ...eventscript.Action) {
	t.Helper()
	steps := []string{onFollowers(action, "0s", "400ms")}
	causesCatchUp := action.CausesCatchUp()
	for _, other := range shorter {
		steps = append(steps, onFollowers(other, "10ms", "10ms"))
		causesCatchUp = causesCatchUp || other.CausesCatchUp()
	}
	simulate(t, strings.Join(steps, "; "), func(t *testing.T, s simulation) {
		put := func() (time.Duration, error) {
			ctx, cancel := context.WithTimeout(t.Context(), 250*time.Millisecond)
			defer cancel()
			start := time.Now()
			_, err := s.cluster.Node(1).Local().KV().Put(ctx, &kvv1.PutRequest{Key: []byte("key")})
			return time.Since(start), err
		}
		time.Sleep(100 * time.Millisecond)
		latency, err := put()
		assert.Equal(t, action.HoldsBackNode(), err != nil, "a put during the fault returned %v", err)
		assert.GreaterOrEqual(t, latency, addedDelay, "latency during the fault")

		s.finish(t)
		assert.Equal(t, causesCatchUp, len(s.catchUps) > 0, "catch-ups")
		time.Sleep(200 * time.Millisecond)
		latency, err = put()
		require.NoError(t, err)
		assert.Less(t, latency, addedDelay, "latency after the fault")
	})
}
