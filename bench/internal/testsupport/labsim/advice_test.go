package labsim

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/internal/testutil"
)

// Lingering leaves the follower less to catch up on, but only because the cluster does less.
func TestFasterCatchUpDoesNotHideASlowerCluster(t *testing.T) {
	testutil.SkipIfShort(t)
	_, output := simulateRun(t,
		"--seed 1 -c 16 --keys 20 --link-delay 10ms --batching greedy,linger --linger 100ms --value-size 4KiB",
		"--events", "partition follower at 100ms for 500ms")
	assert.Regexp(t,
		`Trade-off: with batching=linger, catch-up time is \d+% lower .*, but throughput is 8\d% lower`, output)
	assert.Contains(t, output, " ops/s ", "the table has what decides the advice")
}

func TestMedianCountsIfPausesLeaveFewSamples(t *testing.T) {
	testutil.SkipIfShort(t)
	_, output := simulateRun(t, "-c 4 --seed 1 --think-time 500ms --link-delay 500us --batching linger --linger 20ms,1ms")
	assert.Regexp(t, `Use linger=1ms\. Its p50 latency is \d+% lower than with 20ms`, output)
}
