package labsim

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/internal/testutil"
)

// No study advises a setting that leaves a follower behind, although it is faster for the clients.
func TestFollowerFallsBehind(t *testing.T) {
	testutil.SkipIfShort(t)
	truth := groundTruth{
		Throughput: 100, Deterministic: true, Effects: map[string]float64{"shards=4": 0.3}, SlowFollower: "shards=4",
	}
	const fallsBehind = "shards=4 has a follower that falls behind"
	for _, tt := range []struct {
		args, want string
		code       int
	}{
		{args: "quick --vary shards=1,4", want: "Keep shards=1.*" + fallsBehind},
		{args: "quick --vary shards=1,2,4,8", want: fallsBehind},
		{args: "quick --vary shards=1,4 --vary cache=off,large", want: fallsBehind},
		{args: "quick --vary shards=1,4 --max-regression 20%", want: "REGRESSION: .*node 2 was .* behind", code: 3},
		{args: "--set shards=4", want: "Throughput .* has a follower that falls behind", code: 1},
	} {
		t.Run(tt.args, func(t *testing.T) {
			o := runCommand(t, truth, 1, tt.args+" --set target=replicated --set op=put --set clients=4 --duration 4s")
			report := strings.Join(strings.Fields(o.stdout), " ")
			assert.Equal(t, tt.code, o.code, o.stderr)
			assert.Regexp(t, tt.want, report)
			assert.NotRegexp(t, "(Use|Try|at) shards=4", report)
		})
	}
}

// A report says when the leader changed, and the trial still counts.
func TestLeaderChangeIsReported(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, args := range []string{"--set shards=1", "quick --vary shards=1,4 --repetitions 2"} {
		reportOf := func(leadsFor int) string {
			o := runCommand(t, groundTruth{Throughput: 100, Deterministic: true, LeadsFor: leadsFor}, 1,
				args+" --set target=replicated --set op=put --set clients=4 --warmup 1s --duration 4s")
			assert.Zero(t, o.code, o.stderr)
			assert.NotContains(t, o.stdout, "invalid")
			return strings.Join(strings.Fields(o.stdout), " ")
		}
		assert.Regexp(t, `leader changed from node 1 to node 2 about [1-3]\.\d s into the measurement`, reportOf(300))
		assert.NotContains(t, reportOf(0), "leader changed")
	}
}
