package results

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/perf/benchfmt"
)

// recorded is a small run with one valid trial, one invalid and one profile.
func recorded() *Run {
	trial := func(kind string, repetition int) Trial {
		l := Latency{Count: 1000, P50Ns: 100_000, P90Ns: 150_000, P99Ns: 250_000, P999Ns: 400_000, MaxNs: 500_000}
		return Trial{
			Variant: "v01", Repetition: repetition, Kind: kind, Outcome: OutcomeOK, WindowS: 0.5, Operations: 1000, OpsPerS: 2000,
			Response: map[string]Latency{"put": l, "all": l}, Service: map[string]Latency{},
			Counters:  map[string]uint64{"wire_bytes_sent": 600_000},
			BytesPerS: 512_000,
			Series:    []Point{{OffsetS: 0, Operations: 400}, {OffsetS: 0.25, Operations: 600}},
		}
	}
	run := &Run{
		Schema: Schema, ID: "1f0c", Seed: 7, Started: time.Unix(1_800_000_000, 0), TrialsPlanned: 3, TrialsCompleted: 3,
		Experiment:  ExperimentInfo{Name: "sample", Axes: []string{"topology", "link-bandwidth"}},
		Environment: Environment{OS: "linux", Arch: "amd64", CPU: Unavailable, GOMAXPROCS: 2, Commit: "abc", Dirty: "false"},
		Variants: []Variant{
			{
				ID: "v01", Role: RoleMeasured, Params: map[string]string{"topology": "processes", "link-bandwidth": "200MB/s"},
				Config: map[string]string{"op": "put"},
			},
			{ID: "v02", Role: RoleAA, Params: map[string]string{"topology": "processes"}, Config: map[string]string{"op": "get"}},
		},
		Trials: []Trial{trial(TrialMeasured, 1), trial(TrialMeasured, 2), trial(TrialProfile, 0)},
	}
	run.Trials[1].Outcome = OutcomeInvalid
	aa := trial(TrialMeasured, 1)
	aa.Variant = "v02"
	run.Trials = append(run.Trials, aa)
	return run
}

// TestResultsParse reads results.txt with benchstat's own parser.
func TestResultsParse(t *testing.T) {
	var b bytes.Buffer
	require.NoError(t, writeBenchfmt(&b, recorded()))
	text := b.String()
	reader := benchfmt.NewReader(strings.NewReader(text), "results.txt")
	var names []string
	values := map[string]float64{}
	units := map[string]string{}
	for reader.Scan() {
		switch r := reader.Result().(type) {
		case *benchfmt.Result:
			names = append(names, r.Name.String())
			for _, c := range r.Config {
				if c.File && c.Key != "goos" && c.Key != "goarch" && c.Key != "pkg" {
					t.Errorf("config line %s=%s would split benchstat's tables", c.Key, c.Value)
				}
			}
			if len(names) == 1 {
				if r.Iters != 1000 {
					t.Errorf("%d iterations, want 1000", r.Iters)
				}
				for _, v := range r.Values {
					values[v.Unit] = v.Value
				}
			}
		case *benchfmt.UnitMetadata:
			units[r.Unit] = r.Value
		case *benchfmt.SyntaxError:
			t.Errorf("%v in\n%s", r, text)
		}
	}
	require.NoError(t, reader.Err())
	require.Equal(t, 2, len(names), "names are %q", names)
	require.Equal(t, "Put/topology=processes/link-bandwidth=200MBps-2", names[0], "names are %q", names)
	require.Equal(t, "Get/topology=processes/arm=aa-2", names[1], "names are %q", names)
	for unit, want := range map[string]float64{
		"sec/op": 500e-6, "ops/s": 2000, "B/s": 512_000, "p50-latency-ns": 100_000, "p90-latency-ns": 150_000, "p99-latency-ns": 250_000,
		"p99.9-latency-ns": 400_000, "max-latency-ns": 500_000, "wire-B/op": 600,
	} {
		got, ok := values[unit]
		if !ok {
			got, ok = values[strings.Replace(unit, "-latency-ns", "-latency-sec", 1)]
			want /= 1e9
		}
		if !ok || math.Abs(got-want) > want/1e9 {
			t.Errorf("%s is %v (there: %v), want %v; all: %v", unit, got, ok, want, values)
		}
	}
	require.Equal(t, "higher", units["ops/s"], "units say %v", units)
	require.Equal(t, "lower", units["wire-B/op"], "units say %v", units)
}

// benchstat compares with the value of an axis that it meets first: the baseline's, in
// whatever order the trials were done.
func TestResultsBeginWithTheBaseline(t *testing.T) {
	run := &Run{Experiment: ExperimentInfo{Axes: []string{"chunking"}}}
	for i, chunking := range []string{"none", "raft", "count"} {
		id := fmt.Sprintf("v%02d", i+1)
		run.Variants = append(run.Variants, Variant{
			ID: id, Role: RoleMeasured, Name: "chunking=" + chunking, Params: map[string]string{"chunking": chunking}, Baseline: chunking == "raft",
		})
		for repetition := range 5 {
			run.Trials = append(run.Trials, Trial{Variant: id, Repetition: repetition + 1, Kind: TrialMeasured, Outcome: OutcomeOK, Operations: 1, OpsPerS: 1})
		}
	}
	rand.New(rand.NewPCG(15, 16)).Shuffle(len(run.Trials), func(i, j int) {
		run.Trials[i], run.Trials[j] = run.Trials[j], run.Trials[i]
	})
	var b bytes.Buffer
	require.NoError(t, writeBenchfmt(&b, run))
	var order []string
	for _, m := range regexp.MustCompile(`/chunking=(\w+)`).FindAllStringSubmatch(b.String(), -1) {
		order = append(order, m[1])
	}
	assert.Equal(t, "", cmp.Diff([]string{"raft", "none", "count"}, slices.Compact(order)))
}

func TestFolder(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "run")
	f, err := CreateRunDir(dir)
	require.NoError(t, err)
	run := recorded()
	require.NoError(t, f.WriteRun(run))
	run.Complete = true
	require.NoError(t, f.WriteRun(run))
	read, err := ReadRun(dir)
	require.NoError(t, err)
	assert.True(t, read.Complete)
	assert.EqualValues(t, run.ID, read.ID)
	assert.Len(t, read.Trials, 4)
	files, err := os.ReadDir(dir)
	require.NoError(t, err)
	assert.Equal(t, 2, len(files), "temporary files stay: %v", files)

	var usage *UsageError
	_, err = CreateRunDir(dir)
	assert.True(t, errors.As(err, &usage), "a folder with files was taken: %v", err)
	_, err = CreateRunDir(filepath.Join(dir, RunFile))
	assert.True(t, errors.As(err, &usage), "a file was taken for a folder: %v", err)
	if _, err = CreateRunDir(t.TempDir()); err != nil {
		t.Errorf("an empty folder was refused: %v", err)
	}
}

// A new run removes what servers of killed runs left, and nothing else.
func TestLeftovers(t *testing.T) {
	root := t.TempDir()
	for _, name := range []string{"foreign", "killed", "running", "other"} {
		f, err := CreateRunDir(filepath.Join(root, name))
		require.NoError(t, err)
		if name != "other" {
			require.NoError(t, f.WriteRun(recorded()))
		}
		if name == "foreign" { // by another program
			require.NoError(t, os.WriteFile(filepath.Join(f.Path, RunFile), []byte(`{"name": "x"}`), 0o600))
		}
		require.NoError(t, os.Mkdir(filepath.Join(f.Path, "raftlab-data-1"), 0o700))
		if name != "running" {
			require.NoError(t, f.lock.Close()) // as the end of the process does
		}
	}
	_, err := CreateRunDir(filepath.Join(root, "new"))
	require.NoError(t, err)
	left, err := filepath.Glob(filepath.Join(root, "*", "raftlab-*"))
	require.NoError(t, err)
	assert.Equal(t, []string{filepath.Join(root, "foreign", "raftlab-data-1"), filepath.Join(root, "other", "raftlab-data-1"), filepath.Join(root, "running", "raftlab-data-1")}, left)
}

func TestLeftoversInMemory(t *testing.T) {
	own, err := CreateMemoryDir()
	if err != nil {
		t.Skip("this system has no folder in memory: ", err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(own) })
	ended := exec.CommandContext(t.Context(), "true")
	require.NoError(t, ended.Run())
	left := strings.Replace(own, strconv.Itoa(os.Getpid()), strconv.Itoa(ended.Process.Pid), 1)
	require.NoError(t, os.Mkdir(left, 0o700))
	_, err = CreateRunDir(filepath.Join(t.TempDir(), "new"))
	require.NoError(t, err)
	assert.DirExists(t, own)
	assert.NoDirExists(t, left)
}

// Whoever reads while a run is written, or after it was killed, finds a whole
// run.json.
func TestRunFileIsReplacedWhole(t *testing.T) {
	dir := t.TempDir()
	f, err := CreateRunDir(dir)
	require.NoError(t, err)
	run := recorded()
	require.NoError(t, f.WriteRun(run))
	written := make(chan error, 1)
	go func() {
		for i := range 200 {
			run.TrialsCompleted = i
			if err := f.WriteRun(run); err != nil {
				written <- err
				return
			}
		}
		written <- nil
	}()
	for {
		select {
		case err := <-written:
			require.NoError(t, err)
			return
		default:
			_, err := ReadRun(dir)
			require.NoError(t, err)
		}
	}
}
