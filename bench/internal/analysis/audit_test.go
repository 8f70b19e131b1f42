package analysis

import (
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
)

func TestAuditTrials(t *testing.T) {
	run := synthetic(nil, []results.Variant{
		variant("v01", "a=1", results.RoleMeasured, "", "v03"), variant("v02", "a=1/arm=aa", results.RoleAA, "v01", ""),
		variant("v03", "target=echo", results.RoleEcho, "", ""),
	}, map[string][]float64{
		"v01": {100, 101, 99, 100, 100}, "v02": {120, 121, 119, 120, math.NaN()}, "v03": {50, 50, 50, 50, 50},
	})
	run.Trials[0].Warn("a leader was elected in the window")
	run.Warnings = []string{"3 keys are left"}
	got := Summarize(run).Warnings
	for i, want := range []string{
		"invalid measurements are left out, 1 of 15. The first, a=1/arm=aa, repetition 5: ",
		"a=1, repetition 1: a leader was elected in the window",
		"a=1 beats a bare gRPC exchange",
		"two clusters with the same settings, a=1, differ by ×1.20 (1.20 to 1.20, 95 % confidence)",
		"3 keys are left",
	} {
		require.Less(t, i, len(got), "%q lacks %q", got, want)
		require.True(t, strings.HasPrefix(got[i].Text, want), "%q lacks %q", got, want)
	}
}
