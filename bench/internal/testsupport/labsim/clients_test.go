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
