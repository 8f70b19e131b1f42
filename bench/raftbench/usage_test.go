package raftbench

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
)

// Every mistake on the command line results in exit code 2 and an error that fits on one line.
func TestUsageErrors(t *testing.T) {
	nonEmptyDir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(nonEmptyDir, "file"), nil, 0o600))
	placeholders := map[string]string{
		"FILE":     experimentFile(t, "name: x\nfixed: {topology: in-process}\n"),
		"INVALID":  experimentFile(t, "name: x\nfixed:\n  clients: many\n"),
		"CEILING":  experimentFile(t, "name: x\nceiling: none\n"),
		"NONEMPTY": nonEmptyDir,
	}
	t.Chdir(t.TempDir()) // a directory without runs

	const (
		gate        = "run quick --max-regression 2%"
		withServers = "run FILE --set topology=multi-process --set target=raftkv"
		needsBinary = " has no effect without servers that raftbench starts with topology=multi-process"
	)
	for _, tt := range []struct{ args, want string }{
		// Commands and flags.
		{args: "rum", want: `unknown command "rum" (did you mean run?)`},
		{args: "xyzzy", want: `unknown command "xyzzy"; raftbench --help lists the commands`},
		{args: "run --xyzzy 3", want: "unknown flag --xyzzy; see raftbench run --help"},
		{args: "run --repetition 3", want: "did you mean --repetitions?"},
		{args: "run FILE --repetitions x", want: `repetitions="x" is not`},
		{args: "run FILE --duration 5x", want: `duration="5x" is not a duration such as 500ms or 2s`},
		{args: "run FILE --duration 0", want: "duration=0s must be at least 50ms"},

		// Experiments.
		{args: "run quikc", want: `unknown experiment "quikc" (did you mean quick?)`},
		{args: "run small-values", want: `unknown experiment "small-values"`},
		{args: "run CEILING", want: `line 2: unknown key "ceiling"`},
		{args: "run ./nothing.yaml", want: "no such file"},
		{args: "run INVALID", want: `x.yaml: line 3: clients="many" is not an integer`},
		{args: "run FILE clients=4", want: "clients=4"}, // reported before FILE is measured

		// --set and --vary.
		{args: "run FILE --set clients", want: `--set "clients" is not of the form SETTING=VALUE`},
		{args: "run FILE --set clints=3", want: `unknown setting "clints" (did you mean clients?)`},
		{args: "run FILE --set clients=0", want: "clients=0 would send nothing"},
		{args: "run FILE --set rate=0", want: "rate=0 would send nothing"},
		{args: "run FILE --set key-distribution=gauss", want: `key-distribution="gauss" is not one of uniform, sequential`},
		{args: "run FILE --set target=echo", want: "is not one of raftkv"},
		{args: "run FILE --set peer-fast-path=off", want: `unknown setting "peer-fast-path"`},
		{args: "report latest --format go", want: `format "go" is not one of text, html, markdown, json`},
		{args: "run FILE --vary clients=", want: `--vary "clients=" is not of the form SETTING=A,B`},
		{args: "run FILE --vary clients=1,1", want: "clients=1 is listed twice"},
		{args: "run FILE --set clients=4 --vary clients=1,2", want: "clients=1,2 conflicts with clients=4"},
		{args: "run FILE --vary clients=1 --vary clients=2", want: "clients=2 conflicts with clients=1"},
		{args: "run FILE --set op=get --set op=put", want: "op=put conflicts with op=get"},
		{args: "run quick --set sync=never", want: "sync=never has no effect without storage=wal"},
		{args: "run quick --vary sync=never,batched", want: "sync=never,batched has no effect without storage=wal"},

		// Server binaries.
		{args: "run FILE --set server-bin=x", want: "server-bin=x" + needsBinary},
		{args: "run FILE --vary server-bin=a,b", want: "server-bin=a,b" + needsBinary},
		{args: withServers + " --set server-bin=/nonexistent/raftkv", want: "server-bin"},
		{args: withServers + " --set server-bin=/bin/false", want: "is not a raftkv binary"},

		// External clusters.
		{args: "run quick --endpoints foo", want: `endpoint="foo" is not host:port`},
		{args: "run quick --endpoints 127.0.0.1:99999", want: `"127.0.0.1:99999" has a port outside 1 to 65535`},

		// The run directory.
		{args: "run quick reads --out x", want: "--out x can hold only one experiment, not 2"},
		{args: "run FILE --out NONEMPTY", want: "is not empty"},
		{args: "run FILE --out /dev/null/run", want: "create run directory"},

		// Metrics and regression gates.
		{args: "run --max-regression=", want: `--max-regression "" is not a fraction`},
		{args: "run quick --metric speed", want: `--metric "speed" is not one of auto, ops/s`},
		{args: "run quick --metric op/s", want: "(did you mean ops/s?)"},
		{args: "run quick --metric put-p99", want: "put-p99 requires puts in every workload, but one has op=get"},
		{args: "run quick --metric small-p99", want: "small-p99 requires large-value-size in every workload"},
		{
			args: "run quick --metric large-p99 --set large-value-size=1MiB --set large-value-ratio=0",
			want: "large-p99 requires large requests in every workload, but one has large-value-ratio=0",
		},
		{args: "run quick --set op=put --metric get-p99", want: "get-p99 requires gets in every workload"},
		{args: gate, want: "--max-regression 2% requires --vary SETTING=OLD,NEW"},
		{args: gate + " --vary codec=proto", want: "nothing to compare; use --vary SETTING=A,B"},
		{args: gate + " --vary codec=proto,zero-copy --repetitions 3", want: "requires at least 4 repetitions, not 3"},

		// Profiles.
		{args: "run --profile 10s", want: "(did you mean --profile-duration?)"},
		{args: "run --profile-dir x", want: "profile-dir=x has no effect without --profile"},
		{args: "run --profile cpu --profile-dir x/y --out x", want: "--profile-dir x/y must be outside --out x"},
		{args: "run --format yaml", want: "is not one of text, html, markdown, json"},
		{args: "run --profile-kind heap", want: "is not one of cpu, mutex, block, trace"},
		{args: "run --profile-kind mutex --no-profiles", want: "has no effect with --no-profiles"},
		{args: "run --profile-kind mutex --no-profiles", want: "has no effect with --no-profiles"},
		{args: "run --profile-kind mutex --batching greedy,none --max-regression 5%", want: "take no profiles"},
		{args: "run batching-short --profile-kind block", want: "has no effect with profile-duration=0s"},
		{args: "run --profile-kind trace --endpoints localhost:1", want: "has no effect with --endpoints"},
		{args: "run --profile-duration 5s", want: "has no effect on a single load"},
		{args: "run --profile-variants all", want: "has no effect on a single load"},
		{args: "run --slices long", want: "slices=long has no effect, because a trial with nothing to compare with"},
		{args: "run quick --link-delay 1ms --slices long", want: "no effect, because a trial with an emulated link"},
		{args: "run --profile-variants some", want: "pair, all"},
		{args: "run --profile-variants all --no-profiles", want: "has no effect on a run without profiles"},

		// Other commands.
		{args: "show", want: "show requires an experiment, a preset or --fields"},
		{args: "show nothing", want: `unknown experiment or preset "nothing"`},
		{args: "report", want: "there are no runs in profiles yet"},
		{args: "report latest", want: "there are no runs in profiles yet"},
		{args: "report latest --format pdf", want: `format "pdf" is not one of`},
		{args: "view --addr :0", want: `addr=":0" must be a loopback address`},
		{args: "view --addr 0.0.0.0:0", want: "must be a loopback address"},
		{args: "view --addr 192.0.2.1:80", want: "must be a loopback address"},
		{args: "view --addr localhost", want: "is not host:port"},
		{args: "view --addr 127.0.0.1:99999", want: "has a port outside 0 to 65535"},
	} {
		t.Run(tt.args, func(t *testing.T) {
			args := strings.Fields(tt.args)
			for i, arg := range args {
				if path, ok := placeholders[arg]; ok {
					args[i] = path
				}
			}
			code, _, stderr := raftbench(t.Context(), args...)
			assert.Equal(t, exitUsage, code)
			assert.Contains(t, stderr, tt.want)
			assert.Equal(t, 1, strings.Count(stderr, "\n"), "more than one line: %s", stderr)
		})
	}
}

func TestCommandIsRequired(t *testing.T) {
	code, _, stderr := raftbench(t.Context())
	assert.Equal(t, exitUsage, code)
	assert.Contains(t, stderr, "a command is required")
}

// A secret in --endpoints is rejected before anything is recorded, and no message repeats it.
func TestSecretInEndpoints(t *testing.T) {
	const secret = "hunter2"
	for _, endpoints := range []string{
		secret + "@127.0.0.1:1",
		"nats://user:" + secret + "@127.0.0.1:1",
		"user:" + secret + ",rest@127.0.0.1:1",
		"user:" + secret + `"rest@127.0.0.1:1`, // not even a valid list
	} {
		dir := newRunPath(t)
		code, stdout, stderr := raftbench(t.Context(), "run", "quick", "--endpoints", endpoints, "--out", dir)
		assert.Equal(t, exitUsage, code)
		assert.Contains(t, stderr, "endpoints")
		assert.NotContains(t, stdout+stderr, secret)
		assert.NoDirExists(t, dir)
	}
}

// A raftkv binary from a different commit is rejected, unless server-bin names it.
func TestBuildMismatch(t *testing.T) {
	testutil.SkipIfShort(t)
	dir := t.TempDir()
	program := filepath.Join(dir, "raftbench")
	const ldflags = "-X raftlab/internal/process.commit=0123abcd -X raftlab/internal/process.dirty=false"
	build := exec.CommandContext(t.Context(), "go", "build", "-ldflags", ldflags, "-o", program, "raftlab/cmd/raftbench")
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.NoError(t, os.Symlink(filepath.Join(binDir, "raftkv"), filepath.Join(dir, "raftkv")))

	file := experimentFile(t, `
name: x
fixed: {topology: multi-process, keys: 10}
measure: {warmup: 0s, duration: 500ms, repetitions: 1}
`)
	run := func(flags ...string) ([]byte, error) {
		args := append([]string{"run", file, "--no-profiles", "--out", newRunPath(t)}, flags...)
		return exec.CommandContext(t.Context(), program, args...).CombinedOutput()
	}

	out, err = run()
	require.Error(t, err)
	require.Contains(t, string(out), "raftbench from commit 0123abcd (dirty=false)")

	retry(t, func(try *attempt) {
		out, err := run(useBuiltServer())
		assert.NoError(try, err, "%s", out)
	})
}
