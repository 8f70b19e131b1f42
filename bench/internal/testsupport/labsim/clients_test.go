package labsim

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// report returns the standard output with all whitespace collapsed.
func (o outcome) report() string { return strings.Join(strings.Fields(o.stdout), " ") }

// distantStore serves 200 ops/s at a round trip of 100 ms, so four clients reach only 38 ops/s.
var distantStore = groundTruth{Throughput: 200, Deterministic: true, RoundTrip: 100 * time.Millisecond}

func TestSearchAddsClients(t *testing.T) {
	o := runCommand(t, distantStore, 1, "quick --set op=put --set clients=4 --slo p99<300ms --repetitions 8")
	found := o.results[0].Results[0].Search
	assert.InDelta(t, 200, found.ClosedLoopOpsPerS, 5, o.stdout)
	assert.Greater(t, found.Rate.Center, 150.0, o.stdout)
	assert.False(t, found.ClientBound)
	assert.Contains(t, o.report(), "the search raised clients from 4 to 64")
	assert.Equal(t, "64", o.results[0].Variants[0].Variant.Config["clients"])
}

func TestSearchKeepsVariedClients(t *testing.T) {
	o := runCommand(t, distantStore, 1, "quick --set op=put --vary clients=2,4 --slo p99<300ms --repetitions 2")
	assert.Contains(t, o.report(), "could not go beyond clients=2,")
	assert.Contains(t, o.report(), "could not go beyond clients=4,")
}

// If the store can sustain a rate but there are too few clients for it, the report blames the
// clients.
func TestRateBeyondTheClients(t *testing.T) {
	const advice = "the bottleneck may be clients=4 and not the target; try --clients 16"
	const run = "quick --set op=put --warmup 1s --duration 5s --repetitions 1 "
	for _, rate := range []string{"33", "100"} { // at 33, operations wait for a client; at 100, some are never sent
		o := runCommand(t, distantStore, 1, run+"--set clients=4 --set rate="+rate)
		assert.Contains(t, o.report()+o.stderr, advice)
	}
	o := runCommand(t, distantStore, 1, run+"--set clients=64 --set rate=100")
	assert.NotContains(t, o.report(), "free client")
}

func TestCoordinatedOmission(t *testing.T) {
	const run = "quick --set op=put --set clients=4 --vary build=old,new --warmup 1s --duration 1s --repetitions 4 "
	for flags, warns := range map[string]bool{
		"--metric p99":                     true,
		"--metric p99 --max-regression 5%": true,
		"--metric p99 --set rate=20":       false,
		"":                                 false,
	} {
		o := runCommand(t, groundTruth{Throughput: 100, Deterministic: true}, 1, run+flags)
		if warns {
			assert.Regexp(t, `coordinated omission.* --rate 50`, o.report())
		} else {
			assert.NotContains(t, o.report(), "coordinated omission")
		}
	}
}
