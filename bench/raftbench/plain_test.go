package raftbench

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/studytest"
	"raftlab/internal/testutil"
)

func TestFlagsAdaptThePlainLoad(t *testing.T) {
	for _, c := range []struct {
		args     string
		isPlain  bool
		duration time.Duration
	}{
		{args: "", isPlain: true, duration: 10 * time.Second},
		{args: "--set rate=5000", isPlain: true, duration: 10 * time.Second},
		{args: "--set value-size=4MiB --vary chunk-size=16KiB,1MiB", duration: time.Second},
		{args: "--vary clients=1,2 --endpoints localhost:1", duration: time.Second},
		{args: "--vary batching=greedy,none --max-regression 5%", duration: time.Second},
		{args: "--vary lanes=split,shared --set link-delay@3=1ms", duration: 10 * time.Second},
		{args: "--vary lanes=split,shared --set link-delay@3=1ms -d 3s", duration: 3 * time.Second},
		{args: "--vary link-delay@3=0,1ms", duration: time.Second},
		{args: "--server-bin old,new", duration: time.Second},
	} {
		f := &runFlags{targets: experiment.NewRegistry()}
		cmd := f.command()
		require.NoError(t, cmd.ParseFlags(strings.Fields(c.args)))
		e, m, err := f.expand(cmd, experiment.PlainLoad)
		require.NoError(t, err, c.args)
		assert.Equal(t, c.isPlain, e.IsPlain(), c.args)
		assert.Equal(t, c.duration, e.Measure.Duration, c.args)
		assert.Equal(t, c.isPlain, e.Measure.Repetitions < 4, "%s: comparing the p99 takes four", c.args)
		assert.Empty(t, m.Skipped, c.args)
	}
}

func TestPlainLoadProfilesItsOnlyTrial(t *testing.T) {
	testutil.SkipIfShort(t)
	retry(t, func(try *attempt) { // a busy machine may complete no operation in so short a trial
		out := newRunPath(t)
		code, stdout, stderr := raftbench(t.Context(),
			"run", "--set=topology=in-process", "--warmup=0s", "--duration=400ms", "--out", out)
		if !assert.Equal(try, exitDone, code, stderr) {
			return
		}
		assert.Contains(try, stdout, filepath.Join(out, "pprof", results.ProcessShared, results.CPUProfileFile))
		assert.Regexp(try, `Total CPU .* per op`, stdout)

		run := readRun(t, out)
		require.Len(t, run.Trials, 1)
		assert.NotRegexp(t, "block|mutex", strings.Join(run.Trials[0].Profiles, " "))
		assert.Positive(try, studytest.Report(run).Summary.Variants[0].Metrics["allocs/op"].Center)
	})
}

// An emulated delay is a lower bound on its stage, however slow the machine is.
func TestPlainLoadPrintsItsStages(t *testing.T) {
	retry(t, func(try *attempt) { // a busy machine may complete no operation in so short a trial
		args := strings.Fields("run --topology in-process --op mixed --keys 10 -c 4 --link-delay 5ms " +
			"--warmup 0s -d 500ms --no-profiles --out")
		code, stdout, stderr := raftbench(t.Context(), append(args, newRunPath(t))...)
		if !assert.Equal(try, exitDone, code, stderr) {
			return
		}
		for path, stage := range map[string]string{"write": "replication", "get": "confirming leadership"} {
			table := regexp.MustCompile(`(?s)Where a ` + path + `'s time goes +all ` + path + `s\n.*?` +
				stage + ` +(\S+) ms\n.*?total +\S+ ms`).FindStringSubmatch(stdout)
			if assert.NotNil(try, table, stdout) {
				ms, err := strconv.ParseFloat(table[1], 64)
				require.NoError(t, err)
				assert.GreaterOrEqual(try, ms, 10.0, stdout)
			}
		}
	})
}

// The chosen kind of profile replaces the CPU profile, and the report names it and its file.
func TestProfileKind(t *testing.T) {
	testutil.SkipIfShort(t)
	const lightLoad = "-d 300ms -c 4 --link-delay 1ms"
	for _, test := range []struct{ kind, args, file string }{
		{kind: "mutex", args: lightLoad, file: "pprof/process/mutex.pb.gz"},
		{kind: "trace", args: lightLoad, file: "pprof/process/trace.out"},
		{kind: "block", args: lightLoad, file: "pprof/process/block.pb.gz"},
		{
			kind: "block",
			args: "-d 100ms --repetitions 1 --vary link-delay@3=0,1ms --profile-variants all",
			file: "pprof/v02-link-delay@3=1ms/process/block.pb.gz",
		},
	} {
		retry(t, func(try *attempt) { // a busy machine may complete no operation in so short a trial
			out := newRunPath(t)
			args := strings.Fields("run --topology in-process --warmup 0s --profile-kind " + test.kind + " " + test.args)
			code, stdout, stderr := raftbench(t.Context(), append(args, "--out", out)...)
			if !assert.Equal(try, exitDone, code, stderr) {
				return
			}
			assert.Contains(try, stdout+stderr, "profile-kind="+test.kind)
			assert.Contains(try, stdout, filepath.Join(out, test.file))
			assertNonEmptyFile(try, filepath.Join(out, test.file))
			assert.NoFileExists(try, filepath.Join(out, filepath.Dir(test.file), results.CPUProfileFile))
		})
	}
}

func TestCombinedOutputHasTheConditionsOnce(t *testing.T) {
	retry(t, func(try *attempt) { // a busy machine may complete no operation in so short a trial
		file, err := os.Create(filepath.Join(t.TempDir(), "output"))
		require.NoError(t, err)
		args := strings.Fields("raftbench run --topology in-process -c 1 --warmup 0s -d 200ms --no-profiles --out")
		code := Run(t.Context(), append(args, newRunPath(t)), file, file)
		require.NoError(t, file.Close())
		output, err := os.ReadFile(file.Name())
		require.NoError(t, err)
		assert.Equal(try, exitDone, code, "%s", output)
		assert.Equal(try, 1, strings.Count(string(output), "closed loop"), "%s", output)
	})
}
