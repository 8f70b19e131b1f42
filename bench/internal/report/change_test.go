package report

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/runtest"
)

// A report says how throughput changed since the last run of another build on the same machine. If
// the echo server changed just as much, only the machine did.
func TestChangeSinceLastRun(t *testing.T) {
	speedUp := func(run *results.Run, variant string, factor float64) {
		for _, trial := range run.TrialsOf(variant, results.TrialMeasured) {
			trial.OpsPerS *= factor
		}
	}
	for name, tt := range map[string]struct {
		changeEarlier func(*results.Run)
		want          string // empty if the runs are not comparable
	}{
		"slower": {
			changeEarlier: func(run *results.Run) {
				for _, v := range run.MeasuredVariants() {
					speedUp(run, v.ID, 1.25)
				}
			},
			want: "(commit 2f6c1a9be0d1): -20% throughput relative to the echo server.",
		},
		"slower machine": {
			changeEarlier: func(run *results.Run) { speedUp(run, "", 1.25) },
			want:          "0% throughput relative to the echo server, which is within run-to-run noise.",
		},
		"one variant slower": {
			changeEarlier: func(run *results.Run) { speedUp(run, "v12", 2) },
			want:          "That is the average; the worst variant changed by -50%.",
		},
		"noisy machine": {changeEarlier: func(run *results.Run) { run.BackgroundCPU = 0.5 }},
		"other settings": {
			changeEarlier: func(run *results.Run) {
				for _, v := range run.Variants {
					v.Config["value-size"] = "64KiB"
				}
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			earlier := topologyReport().Run
			earlier.Started = earlier.Started.Add(-24 * time.Hour)
			tt.changeEarlier(earlier)
			runtest.Save(t, filepath.Join(root, "first"), earlier)
			later := topologyReport().Run
			later.Environment.ServerInfo = "0123456789ab go1.26.8"
			runtest.Save(t, filepath.Join(root, "second"), later)

			r, err := Load(filepath.Join(root, "second"), experiment.NewRegistry())
			require.NoError(t, err)
			if tt.want == "" {
				assert.Empty(t, ChangeSinceLastRun(r))
				return
			}
			for format, output := range renderBoth(t, r) {
				assert.Contains(t, output, tt.want, format)
			}

			r.Run.Experiment.Axes = append(r.Run.Experiment.Axes, results.ServerBinKey)
			assert.Empty(t, ChangeSinceLastRun(r), "the run compares builds itself")
		})
	}
}
