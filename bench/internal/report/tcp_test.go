package report

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
)

// Plain TCP gets a row of its own, and the others a ratio to it: in a column or, in a ranking, next
// to the baseline's throughput.
func TestTCPReferenceIsShown(t *testing.T) {
	for isRanking, want := range map[bool]string{false: `vs TCP .* 60% .* 30% `, true: `60% vs TCP`} {
		b := newRunBuilder(1, results.ExperimentInfo{
			Name: "large", Axes: []string{"codec"}, OneAtATime: isRanking, Repetitions: 4, DurationS: 1,
		})
		tcpID := "v03"
		baseline := b.addMeasured(600, 1e6, "codec=zero-copy")
		baseline.Baseline = true
		baseline.TCPID = tcpID
		other := b.addMeasured(300, 1e6, "codec=proto")
		other.BaselineID = "v01"
		other.TCPID = tcpID
		b.addVariant(results.RoleTCP, 1000, 1e6, "target=tcp")
		b.addTrials()
		for i := range b.run.Trials {
			trial := &b.run.Trials[i]
			trial.OpsPerS = b.opsPerS[trial.Variant]
			trial.BytesPerS = trial.OpsPerS * 500e3
		}
		r := &Report{Run: b.run}
		Analyze(r)

		text := unwrap(renderText(t, r))
		assert.Regexp(t, want, text)
		assert.Regexp(t, `over plain TCP MB/s ops/s p50 500 1k `, text)
		assert.Contains(t, renderHTML(t, r), "target=tcp (plain TCP)")
		assert.Contains(t, unwrap(renderJSON(t, r)), `"tcp-fraction": { "center": 0.6,`)
	}
}
