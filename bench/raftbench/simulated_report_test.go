package raftbench

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/command/overview"
	"raftlab/bench/internal/command/view"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/study/all"
	"raftlab/internal/testutil"
)

func TestSimulationRejectsWhatNeedsRealTime(t *testing.T) {
	const noProfiles = " has no effect with topology=simulated"
	for _, tt := range []struct{ file, flags, want string }{
		{file: "fixed: {gogc: 50}", flags: "--gogc 50", want: "nodes that raftbench runs in real time"},
		{file: "vary: {gomaxprocs: [1, 2]}", flags: "--gomaxprocs 1,2", want: "gomaxprocs=1,2 has no effect"},
		{file: "fixed: {memory-limit: 1GiB}", flags: "--memory-limit 1GiB", want: "memory-limit=1GiB has no effect"},
		{file: "fixed: {gogc@2: 50}", flags: "--set gogc@2=50", want: "topology=multi-process"},
		{flags: "--server-bin old", want: "server-bin=old has no effect"},
		{file: "fixed: {target: etcd}", flags: "--target etcd", want: "does not support topology=simulated"},
		{file: "fixed: {events: pause leader at 1s for 100ms}", want: "pausing a node requires topology=multi-process"},
		{file: "metric: memory", flags: "--metric memory", want: "metric memory requires topology=multi-process"},
		{flags: "--cores 0 --metric leader-cpu", want: "leader-cpu has no value with cores=0"},
		{file: "measure: {slices: long}", flags: "--slices long", want: "slices=long has no effect"},
		{file: "measure: {profile-kind: cpu}", flags: "--profile-kind cpu", want: "profile-kind=cpu" + noProfiles},
		{file: "measure: {profile-duration: 2s}", flags: "--profile-duration 2s", want: "duration=2s" + noProfiles},
		{file: "measure: {profile-variants: all}", flags: "--profile-variants all", want: "variants=all" + noProfiles},
		{flags: "--profile cpu", want: "--profile cpu" + noProfiles},
	} {
		if tt.file != "" {
			_, _, err := expandWith(t, "include: [{topology: simulated, link-delay: 1ms}]\n"+tt.file, "")
			assert.ErrorContains(t, err, tt.want, tt.file)
		}
		if tt.flags != "" {
			_, _, err := expandWith(t, "", "--topology simulated --link-delay 1ms "+tt.flags)
			assert.ErrorContains(t, err, tt.want, tt.flags)
		}
	}

	const both = "--topology multi-process,simulated "
	_, _, err := expandWith(t, "", both+"--link-delay 1ms --gogc 50 --profile-kind mutex")
	assert.NoError(t, err, "these apply to the variant in real time")
	_, _, err = expandWith(t, "", both+"--cores 0")
	assert.ErrorContains(t, err, "no variant can run with topology=simulated: a closed loop")
	_, _, err = expandWith(t, "fixed: {events: kill 4 at 1s}", "--topology simulated --link-delay 1ms")
	assert.ErrorContains(t, err, `no variant is feasible: event "kill 4 at 1s" refers to node 4`)
	_, _, err = expandWith(t, "", both+"--link-delay 1ms --max-regression 2%")
	assert.ErrorContains(t, err, "--max-regression cannot compare topology=simulated")
}

func TestCoresAreRejected(t *testing.T) {
	const simulated = "--topology simulated "
	for _, tt := range []struct{ file, flags, want string }{
		{flags: "--cores 2", want: "topology=simulated"},
		{flags: "--cores 0", want: "topology=simulated"},
		{flags: "--topology in-process --cores 1,2", want: "topology=simulated"},
		{flags: "--set cores@3=0", want: "topology=simulated"},
		{file: "fixed: {cores: 0}", want: "topology=simulated"},
		{file: "fixed: {cores@3: 1}", want: "topology=simulated"},
		{file: "include: [{cores: 2}]", want: "topology=simulated"},
		{flags: simulated + "--cores 0.01", want: "0.1"},
		{flags: simulated + "--cores NaN", want: "cores"},
		{flags: simulated + "--set cores@3=257", want: "256"},
		{flags: simulated + "--set cores@4=1", want: "cores@4"},
	} {
		_, _, err := expandWith(t, tt.file, tt.flags)
		assert.ErrorContains(t, err, tt.want, tt)
	}
	for _, flag := range []string{"--cores=0", "--cores@3=1"} {
		_, _, stderr := raftbench(t.Context(), "cluster", flag)
		assert.Contains(t, unwrap(stderr), "raftbench run --topology simulated", flag)
	}
}

func TestEveryOutputSaysThatItIsSimulated(t *testing.T) {
	testutil.SkipIfShort(t)
	const load = "--topology simulated --cores 0 --link-delay 10ms -c 2 --keys 4 -d 300ms --warmup 50ms "
	root := t.TempDir()
	outputs := map[string]string{}
	for name, flags := range map[string]string{
		"load":  "",
		"list":  "--inflight-messages 1,2,4 --repetitions 1",
		"rates": "--rate 20,40",
		"gate":  "--lanes shared,split --max-regression 50% --repetitions 4",
	} {
		dir := filepath.Join(root, name)
		code, stdout, stderr := raftbench(t.Context(), append(strings.Fields("run "+load+flags), "--out", dir)...)
		require.Contains(t, []int{exitDone, exitInconclusive}, code, stderr)
		outputs[name+" run"] = stderr + stdout
		assert.Equal(t, 1, strings.Count(unwrap(stdout), "computing takes no time"), stdout)
		assert.NotRegexp(t, "(?i)machine|A/A|leader CPU|profile", stdout)

		for format := range reportWriters {
			_, outputs[name+" "+format], _ = raftbench(t.Context(), "report", dir, "--format", format)
		}
		assert.NotRegexp(t, "CPU|memory|allocs", outputs[name+" csv"])
		for _, rest := range strings.Split(outputs[name+" html"], "<figure")[1:] {
			chart, _, _ := strings.Cut(rest, "</figure>")
			assert.Contains(t, chart, "(simulated)", name)
		}

		require.NoError(t, filepath.WalkDir(dir, func(path string, entry os.DirEntry, err error) error {
			if err == nil && !entry.IsDir() {
				outputs[path] = readUncompressed(t, path)
			}
			return err
		}))
	}

	_, outputs["compare"], _ = raftbench(t.Context(), "compare", filepath.Join(root, "load"), filepath.Join(root, "gate"))
	index := httptest.NewRecorder()
	view.NewHandler(root).ServeHTTP(index, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil))
	outputs["index"] = index.Body.String()

	r, err := all.Load(filepath.Join(root, "list"))
	require.NoError(t, err)
	var progress strings.Builder
	require.NoError(t, page.InProgress(r).WriteHTML(&progress))
	outputs["progress"] = progress.String()
	for format, write := range overviewWriters {
		var text strings.Builder
		o := &overview.Overview{Plan: []rundir.OverviewPart{{Dir: "x"}}, Runs: map[string]*report.Report{"x": r}}
		require.NoError(t, write(o, &text))
		outputs["overview "+format] = text.String()
	}

	for name, output := range outputs {
		want := "simulated: computing takes no time"
		if name == "index" || name == "progress" {
			want = "This run is simulated."
		}
		if filepath.Base(filepath.Dir(name)) == "messages" { // like a chart, a trace has room only for a label
			want = "node 1 (simulated)"
		}
		assert.Contains(t, unwrap(output), want, name)
	}
}

func readUncompressed(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	if unzipped, err := gzip.NewReader(bytes.NewReader(content)); err == nil {
		content, err = io.ReadAll(unzipped)
		require.NoError(t, err)
	}
	return string(content)
}

// The large numbers of a page are shared among its results, of which there may be more than fill a row.
func TestReportHasRoomForFiveResults(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, onlyChecksConclusions)
	args := strings.Fields("run --topology simulated --cores 0 -c 1 --keys 1 --link-delay 1ms,2ms,3ms,4ms,5ms " +
		"--repetitions 1 -d 50ms --warmup 10ms --out " + newRunPath(t))
	code, stdout, stderr := raftbench(t.Context(), args...)
	require.Equal(t, exitDone, code, stderr)
	assert.Contains(t, stdout, "5ms")
}
