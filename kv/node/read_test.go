package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/kv/client"
)

// At a round trip of 1 ms, a get does not have to wait until the round of another client has ended.
func TestReadsArePipelinedBetweenZones(t *testing.T) {
	latency := func(clients int) time.Duration {
		return virtualLoad{
			settings: "link-delay=500us",
			flows:    []flow{{op: getOp(client.ReadLinearizable), clients: clients}},
			warmup:   20 * time.Millisecond,
			duration: 50 * time.Millisecond,
		}.run(t)[0].mean()
	}
	assert.Less(t, latency(8), latency(1)*5/4)
}
