package results

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// sampleRun returns a small run. Its first variant has a valid trial, an invalid trial and a
// profile trial, and its A/A control has one valid trial.
func sampleRun() *Run {
	latency := Latency{Count: 1000, P50Ns: 100_000, P90Ns: 150_000, P99Ns: 250_000, P999Ns: 400_000, MaxNs: 500_000}
	trial := func(variant, kind string, repetition int, outcome Outcome) Trial {
		return Trial{
			Variant:    variant,
			Repetition: repetition,
			Kind:       kind,
			Outcome:    outcome,
			WindowS:    0.5,
			Operations: 1000,
			OpsPerS:    2000,
			BytesPerS:  512_000,
			Response:   map[string]Latency{"put": latency, AllOperations: latency},
			Service:    map[string]Latency{},
			Series:     []Point{{OffsetS: 0, Operations: 400}, {OffsetS: 0.25, Operations: 600}},
			Counters:   map[string]uint64{CounterWireBytes: 600_000},
		}
	}
	return &Run{
		Schema:          Schema,
		ID:              "1f0c",
		Seed:            7,
		Started:         time.Unix(1_800_000_000, 0),
		TrialsPlanned:   3,
		TrialsCompleted: 3,
		Experiment:      ExperimentInfo{Name: "sample", Axes: []string{"topology", "link-bandwidth"}},
		Environment: Environment{
			OS: "linux", Arch: "amd64", CPU: Unavailable, GOMAXPROCS: 2, Commit: "abc", Dirty: "false",
		},
		Variants: []Variant{
			{
				ID:     "v01",
				Role:   RoleMeasured,
				Params: map[string]string{"topology": "multi-process", "link-bandwidth": "200MB/s"},
				Config: map[string]string{"op": "put"},
			},
			{
				ID:     "v02",
				Role:   RoleAA,
				Params: map[string]string{"topology": "multi-process"},
				Config: map[string]string{"op": "get"},
			},
		},
		Design: Design{Kind: RunComparison, Groups: []Group{
			{Variants: []string{"v01", "v02"}, Baseline: "v01", Goal: Goal{Purpose: PurposeChoose, Metric: MetricThroughput}},
		}},
		Trials: []Trial{
			trial("v01", TrialMeasured, 1, OutcomeOK),
			trial("v01", TrialMeasured, 2, OutcomeInvalid),
			trial("v01", TrialProfile, 0, OutcomeOK),
			trial("v02", TrialMeasured, 1, OutcomeOK),
		},
	}
}

// writeRun creates a run directory that holds run. The directory stays locked.
func writeRun(t *testing.T, path string, run *Run) *RunDir {
	t.Helper()
	dir, err := CreateRunDir(path)
	require.NoError(t, err)
	require.NoError(t, dir.WriteRun(run))
	return dir
}

func TestWriteRun(t *testing.T) {
	run := sampleRun()
	dir := writeRun(t, filepath.Join(t.TempDir(), "run"), run)
	run.Complete = true
	require.NoError(t, dir.WriteRun(run))

	got, err := ReadRun(dir.Path)
	require.NoError(t, err)
	assert.True(t, got.Complete)
	assert.Equal(t, run.ID, got.ID)
	assert.Len(t, got.Trials, 4)

	files, err := os.ReadDir(dir.Path)
	require.NoError(t, err)
	assert.Len(t, files, 2, "temporary files were left behind")
}

func TestCreateRunDirRequiresEmptyDirectory(t *testing.T) {
	dir := writeRun(t, t.TempDir(), sampleRun())

	_, err := CreateRunDir(dir.Path)
	assert.ErrorAs(t, err, new(*UsageError), "non-empty directory")
	_, err = CreateRunDir(filepath.Join(dir.Path, RunFile))
	assert.ErrorAs(t, err, new(*UsageError), "regular file")
}

// A concurrent reader always sees a complete run.json, and so does one that comes after a crash.
func TestWriteRunIsAtomic(t *testing.T) {
	run := sampleRun()
	dir := writeRun(t, t.TempDir(), run)
	done := make(chan error, 1)
	writes := 200
	if testing.Short() {
		writes = 20
	}
	go func() {
		for i := range writes {
			run.TrialsCompleted = i
			if err := dir.WriteRun(run); err != nil {
				done <- err
				return
			}
		}
		done <- nil
	}()

	for {
		select {
		case err := <-done:
			require.NoError(t, err)
			return
		default:
			_, err := ReadRun(dir.Path)
			require.NoError(t, err)
		}
	}
}
