package report

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
)

// recordQuick writes a run of quickLike and reads it back.
func recordQuick(t *testing.T, dir string, change func(*results.Run)) *Report {
	t.Helper()
	folder, err := results.CreateRunDir(dir)
	require.NoError(t, err)
	run := quickLike().Run
	change(run)
	require.NoError(t, folder.WriteRun(run))
	d, err := Load(dir)
	require.NoError(t, err)
	return d
}

// A run says what changed since the last one of another build, on the same machine. If bare gRPC changed too,
// nothing has but the machine.
func TestSinceLast(t *testing.T) {
	for name, tt := range map[string]struct {
		earlier func(*results.Run)
		want    string
	}{
		"slower": {func(r *results.Run) {
			for i := range r.Trials {
				if slices.ContainsFunc(r.MeasuredVariants(), func(v *results.Variant) bool { return v.ID == r.Trials[i].Variant }) {
					r.Trials[i].OpsPerS *= 1.25
				}
			}
		}, "commit 2f6c1a9be0d1: 20 % less throughput, relative to a bare gRPC exchange."},
		"another machine": {func(r *results.Run) {
			for i := range r.Trials {
				r.Trials[i].OpsPerS *= 1.25
			}
		}, "no clear change of throughput (0 % more)"},
		"one variant slower": {func(r *results.Run) {
			for _, trial := range r.TrialsOf("v12", results.TrialMeasured) {
				trial.OpsPerS *= 2
			}
		}, "That is the average; one variant measured 50 % less."},
		"busy": {func(r *results.Run) { r.BackgroundCPU = 0.5 }, ""},
		"other settings": {func(r *results.Run) {
			for i := range r.Variants {
				r.Variants[i].Config["value-size"] = "64KiB"
			}
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			recordQuick(t, filepath.Join(root, "first"), func(r *results.Run) { r.Started = r.Started.Add(-24 * time.Hour); tt.earlier(r) })
			d := recordQuick(t, filepath.Join(root, "second"), func(r *results.Run) { r.Environment.ServerInfo = "0123456789ab go1.26.8" })
			w := httptest.NewRecorder()
			NewHandler(root).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/", nil))
			if tt.want == "" {
				assert.Empty(t, d.sinceLast())
				return
			}
			assert.Contains(t, d.sinceLast(), tt.want)
			assert.Contains(t, render(t, d.WriteHTML), tt.want, "the page")
			assert.Contains(t, w.Body.String(), tt.want, "the list of runs")
			d.Run.Experiment.Axes = append(d.Run.Experiment.Axes, results.ServerBinKey)
			assert.Empty(t, d.sinceLast(), "compares builds itself")
		})
	}
}
