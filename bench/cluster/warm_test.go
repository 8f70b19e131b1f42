package cluster_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
)

// A pause does not send the log's connection back to slow start, which would add six round trips
// (pitfall "An idle connection returns to slow start").
func TestLargePutAfterAPause(t *testing.T) {
	testutil.SkipIfShort(t)
	const roundTrip, pause = 100 * time.Millisecond, 5 * time.Second
	for name, tt := range map[string]struct {
		settings   string
		hasGets    bool
		roundTrips int // the entry has two chunks, and a unary RPC carries one
	}{
		"gets":              {hasGets: true, roundTrips: 1},
		"gets, unary":       {settings: "peer-transport=unary", hasGets: true, roundTrips: 2},
		"long tick":         {settings: "tick=500ms", roundTrips: 1},
		"long tick, unary":  {settings: "tick=500ms peer-transport=unary", roundTrips: 2},
		"long tick, shared": {settings: "tick=500ms lanes=shared", roundTrips: 1},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				settings := strings.Fields("link-delay=50ms link-bandwidth=125MB/s " + tt.settings)
				kv, err := startSimulated(t, cluster.Config{}, settings...).Client()
				require.NoError(t, err)
				defer func() { assert.NoError(t, kv.Close()) }()
				put := func() time.Duration {
					start := time.Now()
					_, err := kv.Put(t.Context(), []byte("large"), make([]byte, 1<<20))
					require.NoError(t, err)
					return time.Since(start)
				}
				for range 3 { // opens the congestion window
					put()
				}

				end := time.Now().Add(pause)
				for tt.hasGets && time.Now().Before(end) {
					_, err := kv.Get(t.Context(), []byte("small"), client.ReadLinearizable)
					require.NoError(t, err)
				}
				time.Sleep(time.Until(end))

				latency := put()
				t.Log("the put took", latency)
				assert.Equal(t, tt.roundTrips, int(latency/roundTrip))
			})
		})
	}
}
