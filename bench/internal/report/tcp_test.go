package report

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/runtest"
)

// Plain TCP gets a row of its own, and the others a ratio to it: in a column or, in a ranking, next
// to the baseline's throughput.
func TestTCPReferenceIsShown(t *testing.T) {
	for isRanking, want := range map[bool]string{false: `vs TCP .* 60% .* 30% `, true: `60% vs TCP`} {
		b := runtest.NewBuilder(1, results.ExperimentInfo{
			Name: "large", Axes: []string{"codec"}, OneAtATime: isRanking, Repetitions: 4, DurationS: 1,
		})
		tcpID := "v03"
		baseline := b.AddMeasured(600, 1e6, "codec=zero-copy")
		baseline.Baseline = true
		baseline.TCPID = tcpID
		other := b.AddMeasured(300, 1e6, "codec=proto")
		other.BaselineID = "v01"
		other.TCPID = tcpID
		b.AddVariant(results.RoleTCP, 1000, 1e6, "target=tcp")
		b.AddTrials()
		for i := range b.Run.Trials {
			trial := &b.Run.Trials[i]
			trial.OpsPerS = b.OpsPerS[trial.Variant]
			trial.BytesPerS = trial.OpsPerS * 500e3
		}
		r := &Report{Run: b.Run}
		Analyze(r)

		text := unwrap(renderText(t, r))
		assert.Regexp(t, want, text)
		assert.Regexp(t, `over plain TCP MB/s ops/s p50 500 1k `, text)
		assert.Contains(t, renderHTML(t, r), "target=tcp (plain TCP)")
		assert.Contains(t, unwrap(renderJSON(t, r)), `"tcp-fraction": { "center": 0.6,`)
	}
}
