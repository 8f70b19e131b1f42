package labsim

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// TestMixedLoad: puts that are too rare to show in the p99 of all operations can't hide from a report, a comparison, an
// objective or a gate.
func TestMixedLoad(t *testing.T) {
	const mixed = "quick --set op=mixed --set keys=32 --set clients=16 --set read-ratio="
	const rare = mixed + "0.995 --duration 4s "
	const builds = "--vary build=old,new "
	always := map[string]time.Duration{"build=old": 200 * time.Millisecond}
	newBuild := map[string]time.Duration{"build=new": 200 * time.Millisecond}
	for _, c := range []struct {
		name  string
		truth groundTruth
		args  string
		code  int
		want  string
	}{
		{
			"the report has each type",
			groundTruth{PutDelay: always},
			rare, 0,
			`By operation type: op ops/s errors p50 p99 max put [\d.]+ 0 2\d\d ms\? 2\d\d ms\? 2\d\d ms get \d+ 0 \d\d(\.\d)? ms`,
		},
		{"a fixed rate", groundTruth{PutDelay: always}, rare + "--set rate=250", 0, `=> put-p99 2\d\d ms`},
		{
			"a percentile is that of the slowest type",
			groundTruth{PutDelay: newBuild},
			rare + builds + "--metric p99", 0, `=> Keep build old: [\d.]+ times the put p99 latency with build new`,
		},
		{
			"a metric may name a type",
			groundTruth{PutDelay: newBuild, GetDelay: map[string]time.Duration{"build=old": 50 * time.Millisecond}},
			rare + builds + "--metric get-p50", 0, `=> Use build new: get-p50 `,
		},
		{
			"more throughput with slower puts is a trade-off",
			groundTruth{PutDelay: newBuild, Effects: map[string]float64{"build=new": 0.3}},
			rare + builds, 0, `=> \d+ ops/s with build old; .* By operation type: [\d.]+ times the mean put latency with build new`,
		},
		{
			"a variant whose puts all fail is not advised",
			groundTruth{PutsFail: "build=new", Effects: map[string]float64{"build=new": 0.3}},
			rare + builds, 0, `=> Keep build old: 100 % of the puts fail with build new`,
		},
		{
			"a gate on throughput",
			groundTruth{PutDelay: newBuild},
			rare + builds + "--max-regression 10%", 3, `=> REGRESSION: .*times the mean put latency with build new`,
		},
		{
			"a gate on latency",
			groundTruth{PutDelay: newBuild},
			rare + builds + "--metric p99 --max-regression 50%", 3, `=> REGRESSION: .*times the put p99 latency with build new`,
		},
		{"a gate of identical builds", groundTruth{}, mixed + "0.5 " + builds + "--max-regression 20%", 0, `=> PASSED: .* put-mean .* get-mean`},
		{
			"an objective that the puts miss",
			groundTruth{PutDelay: always},
			mixed + "0.995 --slo p99<100ms", 3, `No rate is low enough: .* 100 % of the puts took longer`,
		},
		{
			"an objective that rare puts meet",
			groundTruth{},
			mixed + "0.99 --slo p99<100ms", 0, `=> \d+ operations a second keep p99 below 100ms`,
		},
		{
			"an objective for gets only",
			groundTruth{PutDelay: always},
			mixed + "0.995 --slo get-p99<100ms", 0, `=> [34]\d\d operations a second keep get-p99 below 100ms`,
		},
		{
			"an objective that both types meet", // the truth is 500 - ln(100)/0.1 = 454
			groundTruth{},
			mixed + "0.5 --slo p99<100ms", 0, `=> 4\d\d operations a second keep p99 .* for puts and for gets separately`,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.truth.Throughput = 500
			o := runCommand(t, c.truth, 1, c.args)
			t.Logf("exit %d after %v\n%s\n%s", o.code, o.elapsed, o.stderr, o.stdout)
			assert.Equal(t, c.code, o.code)
			assert.Regexp(t, c.want, strings.Join(strings.Fields(o.stdout), " "))
		})
	}
}
