package labsim

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/results"
	"raftlab/internal/testutil"
)

// Pacing lets the small writes of this load overtake the large ones, which wait for the link.
const pacedMix = "--nodes 2 --rate 400 --value-size 19 --large-value-size 32KiB --large-value-ratio 0.05 --keys 40 " +
	"--chunking paced --chunk-size 4KiB --link-delay 500us -d 3s --seed 1"

func TestOverloadNamesTheOperationsThatFallBehind(t *testing.T) {
	testutil.SkipIfShort(t)
	o, _ := runSimulation(t, pacedMix+" --link-bandwidth 400KB/s")
	assert.Regexp(t, `overloaded: it serves 1[01](\.\d)? of 20 large requests per second\.`, o.report())
}

func TestSlowestRequestsAreTheRankedOnes(t *testing.T) {
	testutil.SkipIfShort(t)
	o, _ := runSimulation(t, pacedMix+" --link-bandwidth 2MB/s")
	assert.Contains(t, o.report(), "slowest 1% of small")

	v := &o.results[0].Variants[0]
	b := v.Breakdown(stage.WritePath.Stages(), stage.SlowestSmall)
	if assert.NotNil(t, b) {
		assert.GreaterOrEqual(t, b.TotalNs, v.Metrics["small-"+results.MetricP99].Center)
		assert.LessOrEqual(t, b.TotalNs, 1.01*v.Metrics["small-"+results.MetricMaxLatency].Center)
		assert.Greater(t, b.Of(stage.Replication), 0.9*b.TotalNs, "only large writes wait for flow control")
	}
	assert.Nil(t, v.Breakdown(stage.WritePath.Stages(), stage.SlowestRequests))
}
