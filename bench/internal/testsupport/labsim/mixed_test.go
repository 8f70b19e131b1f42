package labsim

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/internal/testutil"
)

// TestMixedLoad checks that slow puts are detected by a report, a comparison and a gate, even if
// they are too rare to affect the p99 of all operations.
func TestMixedLoad(t *testing.T) {
	testutil.SkipIfShort(t)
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
			name:  "the report has each type",
			truth: groundTruth{PutDelay: always},
			args:  rare,
			want:  `op ops/s errors p50 p99 max put [\d.]+ 0 2\d\d ms – 2\d\d ms get \d+ 0 \d\d(\.\d)? ms`,
		},
		{
			name:  "a fixed rate",
			truth: groundTruth{PutDelay: always},
			args:  rare + "--set rate=250",
			want:  `p50 p99 max put [\d.]+ 0 2\d\d ms – 2\d\d ms`,
		},
		{
			name:  "a percentile is that of the slowest type",
			truth: groundTruth{PutDelay: newBuild},
			args:  rare + builds + "--metric p99", // too few puts have a p99, so their median stands in
			want:  `=> Keep build=old\. With new, put p50 latency is [\d.]+x as high`,
		},
		{
			name:  "a metric may name a type",
			truth: groundTruth{PutDelay: newBuild, GetDelay: map[string]time.Duration{"build=old": 50 * time.Millisecond}},
			args:  rare + builds + "--metric get-p50",
			want:  `=> Use build=new\. Its get p50 latency is \d+% lower`,
		},
		{
			name:  "more throughput with slower puts is a trade-off",
			truth: groundTruth{PutDelay: newBuild, Effects: map[string]float64{"build=new": 0.3}},
			args:  rare + builds,
			want:  `=> Trade-off: with build=new, throughput is .* but mean put latency is [\d.]+x as high`,
		},
		{
			name:  "a variant whose puts all fail is not advised",
			truth: groundTruth{PutsFail: "build=new", Effects: map[string]float64{"build=new": 0.3}},
			args:  rare + builds,
			want:  `=> Keep build=old: .* ! build=new is excluded: 100% of puts failed`,
		},
		{
			name:  "a gate on throughput",
			truth: groundTruth{PutDelay: newBuild},
			args:  rare + builds + "--max-regression 10%",
			code:  3,
			want:  `=> REGRESSION: build=new raises mean put latency [\d.]+x`,
		},
		{
			name:  "a gate on latency",
			truth: groundTruth{PutDelay: newBuild},
			args:  rare + builds + "--metric p99 --max-regression 50%",
			code:  3,
			want:  `=> REGRESSION: build=new raises put p50 latency [\d.]+x`,
		},
		{
			name: "a gate of identical builds",
			args: mixed + "0.5 " + builds + "--max-regression 20%",
			want: `=> PASSED: .* mean vs baseline .* build=new put [^]]+\] get [^]]+\]`,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.truth.Throughput = 500
			o := runCommand(t, c.truth, 1, c.args)
			t.Logf("exit %d after %v\n%s\n%s", o.code, o.elapsed, o.stderr, o.stdout)
			assert.Equal(t, c.code, o.code)
			assert.Regexp(t, c.want, o.report())
		})
	}
}
