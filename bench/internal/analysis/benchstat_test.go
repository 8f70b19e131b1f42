package analysis

import (
	"encoding/csv"
	"fmt"
	"math"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// TestBenchstatAgrees runs the benchstat of go.mod over two results.txt. Its medians and
// intervals must equal ours.
func TestBenchstatAgrees(t *testing.T) {
	benchstat := filepath.Join(t.TempDir(), "benchstat")
	build := exec.CommandContext(t.Context(), "go", "build", "-o", benchstat, "golang.org/x/perf/cmd/benchstat")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	random := rand.New(rand.NewPCG(13, 14))
	draw := func(repetitions int, level, noise float64) []float64 {
		var v []float64
		for range repetitions {
			v = append(v, math.Round(level*math.Exp(noise*random.NormFloat64())))
		}
		return v
	}
	folder := func(run *results.Run) string {
		dir := filepath.Join(t.TempDir(), run.ID)
		f, err := results.CreateRunDir(dir)
		require.NoError(t, err)
		require.NoError(t, f.WriteRun(run))
		return filepath.Join(dir, results.ResultsFile)
	}
	a := arms("a", map[string][]float64{"clients=1": draw(8, 5000, 0.03), "clients=2": draw(8, 9000, 0.1), "clients=4": draw(8, 20000, 0.01)})
	b := arms("b", map[string][]float64{"clients=1": draw(9, 4800, 0.03), "clients=2": draw(9, 9000, 0.1), "clients=4": draw(9, 22000, 0.01)})
	for _, run := range []*results.Run{a, b} {
		for i := range run.Trials {
			run.Trials[i].BytesPerS = 256 * run.Trials[i].OpsPerS
		}
	}
	out, err := exec.CommandContext(t.Context(), benchstat, "-format", "csv", folder(a), folder(b)).Output()
	require.NoError(t, err)
	metrics := []string{"ops/s", results.MetricBytesPerSecond, "p50-latency-ns", "p99-latency-ns"}
	rows := map[string][]stats.Estimate{} // of both runs
	for _, run := range []*results.Run{a, b} {
		for _, repetitions := range newSummarizer(run).samples {
			for _, metric := range metrics {
				name := strings.Replace(strings.TrimSuffix(metric, "-ns"), results.MetricBytesPerSecond, "B/s", 1) + " " + repetitions.variant.Name
				rows[name] = append(rows[name], repetitions.estimate(metric))
			}
		}
	}
	reader := csv.NewReader(strings.NewReader(string(out)))
	reader.FieldsPerRecord = -1
	lines, err := reader.ReadAll()
	require.NoError(t, err)
	unit, compared := "", 0
	for _, line := range lines {
		if len(line) == 7 && line[0] == "" && line[2] == "CI" {
			unit = strings.TrimSuffix(line[1], "-sec")
		}
		_, name, ok := strings.Cut(line[0], "/")
		r, known := rows[unit+" "+strings.TrimSuffix(name, "-0")]
		if !ok || !known || len(line) != 7 {
			continue
		}
		compared++
		scale := 1.0
		if strings.HasSuffix(unit, "-latency") {
			scale = 1e-9 // benchstat states latencies in seconds
		}
		for i, e := range r {
			center, err := strconv.ParseFloat(line[1+2*i], 64)
			require.NoError(t, err)
			if want := e.Center * scale; math.Abs(center-want) > 1e-9*want {
				t.Errorf("%s %s: benchstat's median is %v, this one %v", unit, name, center, want)
			}
			half := 100 * max(e.Hi/e.Center-1, 1-e.Lo/e.Center)
			if want := fmt.Sprintf("%.0f%%", half); line[2+2*i] != want {
				t.Errorf("%s %s: benchstat's interval is ± %s, this one %s", unit, name, line[2+2*i], want)
			}
		}
	}
	assert.Equal(t, 3*len(metrics), compared, "%d figures were compared, of %d\n%s", compared, 3*len(metrics), out)
}
