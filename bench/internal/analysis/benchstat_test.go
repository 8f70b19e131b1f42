package analysis_test

import (
	"bytes"
	"encoding/csv"
	"math"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/internal/testutil"
)

// runBenchstat compares the results.txt of some runs with the benchstat version in go.mod, and
// returns its CSV records.
func runBenchstat(t *testing.T, runs []*results.Run) [][]string {
	t.Helper()
	benchstat := filepath.Join(t.TempDir(), "benchstat")
	build := exec.CommandContext(t.Context(), "go", "build", "-o", benchstat, "golang.org/x/perf/cmd/benchstat")
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)

	args := []string{"-format", "csv"}
	for _, run := range runs {
		dir, err := rundir.Create(filepath.Join(t.TempDir(), "run"))
		require.NoError(t, err)
		require.NoError(t, dir.WriteRun(run))
		dir.Close()
		args = append(args, filepath.Join(dir.Path, rundir.ResultsFile))
	}
	out, err = exec.CommandContext(t.Context(), benchstat, args...).Output()
	require.NoError(t, err)
	t.Logf("%s", out)

	reader := csv.NewReader(bytes.NewReader(out))
	reader.FieldsPerRecord = -1
	records, err := reader.ReadAll()
	require.NoError(t, err)
	return records
}

// benchstat reads the same samples from results.txt as we analyze.
func TestBenchstatAgrees(t *testing.T) {
	testutil.SkipIfShort(t)
	random := rand.New(rand.NewPCG(13, 14))
	draw := func(repetitions int, level, noise float64) []float64 {
		var values []float64
		for range repetitions {
			values = append(values, math.Round(level*math.Exp(noise*random.NormFloat64())))
		}
		return values
	}
	drawRun := func(repetitions int, low, high float64) *results.Run {
		run := runtest.Of(runtest.Throughputs{
			"clients=1": draw(repetitions, low, 0.03),
			"clients=2": draw(repetitions, 9000, 0.1),
			"clients=4": draw(repetitions, high, 0.01),
		})
		for _, trial := range runtest.TrialsOf(run, "") {
			trial.BytesPerS = 256 * trial.OpsPerS
		}
		return run
	}
	runs := []*results.Run{drawRun(7, 5000, 20000), drawRun(9, 4800, 22000)}

	metricOfUnit := map[string]string{
		"ops/s":       "ops/s",
		"B/s":         results.MetricBytesPerSecond,
		"p50-latency": "p50-latency-ns",
		"p99-latency": "p99-latency-ns",
	}
	medians := map[string][]float64{} // one per run, by unit and variant name
	for _, run := range runs {
		for _, v := range run.Variants {
			for unit, metric := range metricOfUnit {
				key := unit + " " + v.Name
				values := analysis.New(runtest.Planned(run)).Samples(v.ID).Values(metric)
				medians[key] = append(medians[key], stats.UpperMedian(values))
			}
		}
	}

	var unit string
	compared := 0
	for _, record := range runBenchstat(t, runs) {
		if len(record) != 7 {
			continue
		}
		if record[0] == "" && record[2] == "CI" {
			unit = strings.TrimSuffix(record[1], "-sec")
		}
		_, name, _ := strings.Cut(record[0], "/")
		key := unit + " " + strings.TrimSuffix(name, "-0")
		if medians[key] == nil {
			continue
		}
		compared++
		scale := 1.0
		if strings.HasSuffix(unit, "-latency") {
			scale = 1e-9 // benchstat reports latencies in seconds
		}
		for i, want := range medians[key] {
			median, err := strconv.ParseFloat(record[1+2*i], 64)
			require.NoError(t, err)
			assert.InEpsilon(t, want*scale, median, 1e-9, "median of %s", key)
		}
	}
	assert.Equal(t, len(medians), compared)
}
