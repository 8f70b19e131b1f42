package raftbench

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"raftlab/bench/internal/results"
	"raftlab/internal/testutil"
)

// bin holds a raftkv, a raftbench and a benchstat built for these tests.
var bin string

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "raftbench-test-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	bin = dir
	build := exec.Command("go", "build", "-o", dir, "raftlab/cmd/raftkv", "raftlab/cmd/raftbench", "golang.org/x/perf/cmd/benchstat") //nolint:noctx // before any test
	if out, err := build.CombinedOutput(); err != nil {
		fmt.Fprintf(os.Stderr, "build: %v\n%s", err, out)
		os.Exit(1)
	}
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		_ = os.RemoveAll(dir) // the system removes it later
		os.Exit(code)
	}))
}

// commandLine runs the program in this process.
func commandLine(ctx context.Context, args ...string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	code = Run(ctx, append([]string{"raftbench"}, args...), &out, &errs)
	return code, out.String(), errs.String()
}

// errorf reports a failure.
type errorf func(format string, args ...any)

// patiently tries up to three times, because a busy machine can spoil a window. try reports
// failures that no machine excuses to t itself.
func patiently(t *testing.T, try func(errorf errorf)) {
	t.Helper()
	for left := 2; ; left-- {
		var wrong []string
		try(func(format string, args ...any) { wrong = append(wrong, fmt.Sprintf(format, args...)) })
		switch {
		case len(wrong) == 0:
			return
		case left == 0 || t.Failed():
			t.Fatal(strings.Join(wrong, "\n"))
		}
		t.Logf("tried again after\n%s", strings.Join(wrong, "\n"))
	}
}

func experimentFile(t *testing.T, source string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "x.yaml")
	require.NoError(t, os.WriteFile(path, []byte(source), 0o600))
	return path
}

func TestUsage(t *testing.T) {
	file := experimentFile(t, "name: x\nfixed: {topology: in-process, target: direct}\n")
	broken := experimentFile(t, "name: x\nfixed:\n  clients: many\n")
	full := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(full, "f"), nil, 0o600))
	t.Chdir(t.TempDir()) // where there are no runs
	for _, c := range []struct {
		args []string
		code int
		want string // on stderr
	}{
		{nil, 2, "a command is required"},
		{[]string{"rum"}, 2, `unknown command "rum" (did you mean run?)`},
		{[]string{"xyzzy"}, 2, `unknown command "xyzzy"; raftbench --help lists the commands`},
		{[]string{"run", "quick", "reads", "--out", "x"}, 2, "--out x is for one experiment, not 2"},
		{[]string{"run", "--blocsk", "3"}, 2, "unknown flag --blocsk; see raftbench run --help"},
		{[]string{"run", "quikc"}, 2, `no experiment "quikc"; there are batching, `},
		{[]string{"run", "./nothing.yaml"}, 2, "no such file"},
		{[]string{"run", broken}, 2, `x.yaml: line 3: clients="many" is not an integer`},
		{[]string{"run", file, "--set", "clients"}, 2, `--set "clients" is not SETTING=VALUE`},
		{[]string{"run", file, "--set", "clints=3"}, 2, `unknown setting "clints"; the command show --fields lists all`},
		{[]string{"run", file, "--set", "clients=0"}, 2, "clients=0 must be at least 1"},
		{[]string{"run", file, "--set", "rate=0"}, 2, "rate 0 sends nothing; it must be greater than 0"},
		{[]string{"run", file, "--set", "key-distribution=gauss"}, 2, `key-distribution="gauss" is not one of uniform, sequential`},
		{[]string{"run", file, "--repetitions", "x"}, 2, `repetitions="x" is not a whole number`},
		{[]string{"run", file, "--duration", "5"}, 2, `duration="5" is not a duration such as 500ms or 2s`},
		{[]string{"run", "quick", "--endpoints", "foo"}, 2, `endpoint="foo" is not host:port`},
		{[]string{"run", "quick", "--endpoints", "127.0.0.1:99999"}, 2, `endpoint="127.0.0.1:99999" has a port outside 1 to 65535`},
		{[]string{"run", file, "--vary", "clients="}, 2, `--vary "clients=" is not SETTING=A,B`},
		{[]string{"run", file, "--vary", "clients=1,1"}, 2, "clients: lists 1 twice"},
		{[]string{"run", file, "--set", "clients=4", "--vary", "clients=1,2"}, 2, "--vary clients=1,2 contradicts --set clients=4"},
		{[]string{"run", file, "--vary", "clients=1", "--vary", "clients=2"}, 2, "--vary clients=2 contradicts --vary clients=1"},
		{[]string{"run", file, "--set", "target=echo", "--set", "target=direct"}, 2, "--set target=direct contradicts --set target=echo"},
		{[]string{"run", file, "--duration", "0"}, 2, "duration=0s must be at least 50ms"},
		{[]string{"run", file, "--out", full}, 2, "is not empty"},
		{[]string{"run", file, "--out", "/proc/nothing/here"}, 2, "run folder"},
		{[]string{"run", file, "--slo", "ops/s>100"}, 2, "limits throughput, which is what is looked for"},
		{[]string{"run", "quick", "--metric", "put-p99"}, 2, "put-p99 needs puts in every load, but one has op=get"},
		{[]string{"run", "quick", "--set", "op=put", "--slo", "get-p99<1s"}, 2, "get-p99 needs gets in every load"},
		{[]string{"run", "quick", "--max-regression", "2%"}, 2, "--max-regression 2% needs --vary SETTING=OLD,NEW"},
		{[]string{"run", "quick", "--max-regression", "2%", "--vary", "codec=proto"}, 2, "nothing to compare: give --vary SETTING=A,B"},
		{[]string{"run", "quick", "--vary", "codec=proto,zero-copy", "--max-regression", "2%", "--repetitions", "3"}, 2, "--max-regression needs at least 4 --repetitions, not 3"},
		{[]string{"run", file, "--slo", "p99<fast"}, 2, "has a limit that is not a duration"},
		{[]string{"run", "quick", "--set", "sync=never"}, 2, "--set sync=never has no effect without storage=wal"},
		{[]string{"run", "quick", "--vary", "sync=never,batched"}, 2, "--vary sync=never,batched has no effect without storage=wal"},
		{[]string{"run", file, "clients=4"}, 2, "clients=4"}, // before it measures file
		{[]string{"run", "quick", "--metric", "speed"}, 2, `--metric "speed" is not one of auto, ops/s`},
		{[]string{"run", "quick", "--metric", "p99", "--slo", "p99<1s"}, 2, "--metric p99 has no effect on --slo"},
		{[]string{"run", "quick", "--slo", "p99<1s", "--set", "rate=500"}, 2, "rate has no effect with --slo"},
		{[]string{"run", file, "--set", "server-bin=x"}, 2, "--set server-bin=x has no effect without nodes of raftkv in topology processes"},
		{[]string{"run", file, "--tls-ca", "x"}, 2, "--tls-ca x has no effect without raftkv at --endpoints"},
		{[]string{"run", file, "--vary", "server-bin=a,b"}, 2, "--vary server-bin=a,b has no effect without nodes of raftkv in topology processes"},
		{[]string{"run", file, "--set", "topology=processes", "--set", "target=raftkv", "--set", "server-bin=/nonexistent/raftkv"}, 2, "server-bin"},
		{[]string{"run", file, "--set", "topology=processes", "--set", "target=raftkv", "--set", "server-bin=/bin/false"}, 2, "is no raftkv"},
		{[]string{"run", file, "--set", "topology=processes"}, 2, "target direct drives nodes in this process"},
		{[]string{"show"}, 2, "show needs the name"},
		{[]string{"show", "nothing"}, 2, `no experiment "nothing"`},
		{[]string{"report", "latest"}, 2, "no run in profiles yet"},
		{[]string{"report", "latest", "--format", "pdf"}, 2, `format "pdf" is not one of`},
		{[]string{"report"}, 2, "requires at least 1 arg(s), only received 0; usage: raftbench report RUN|latest..."},
	} {
		t.Run(strings.Join(c.args, " "), func(t *testing.T) {
			code, _, stderr := commandLine(t.Context(), c.args...)
			require.Equal(t, c.code, code, "exit %d with %q, want %d with %q", code, stderr, c.code, c.want)
			require.Contains(t, stderr, c.want, "exit %d with %q, want %d with %q", code, stderr, c.code, c.want)
			if c.args != nil && strings.Count(stderr, "\n") != 1 { // without a command, help follows
				t.Errorf("more than one line: %s", stderr)
			}
		})
	}
}

func TestListAndShow(t *testing.T) {
	code, out, _ := commandLine(t.Context(), "list")
	require.Equal(t, 0, code, "list: exit %d", code)
	require.Contains(t, out, "quick ", "list: exit %d", code)
	require.Contains(t, out, "chunk-size ", "list: exit %d", code)
	code, out, _ = commandLine(t.Context(), "show", "quick")
	require.Equal(t, 0, code, "show: exit %d", code)
	require.Contains(t, out, "name: quick", "show: exit %d", code)
	code, out, _ = commandLine(t.Context(), "show", "--fields")
	if code != 0 || !strings.Contains(out, "chunk-size ") || !strings.Contains(out, "key-distribution ") || strings.Contains(out, "peer-addr") {
		t.Errorf("fields: exit %d, %q", code, out)
	}
	code, out, _ = commandLine(t.Context(), "version")
	require.Equal(t, 0, code, "version: exit %d, %q", code, out)
	require.True(t, strings.HasPrefix(out, "raftbench commit "), "version: exit %d, %q", code, out)
}

func TestJudge(t *testing.T) {
	good := results.Trial{Kind: results.TrialMeasured, Outcome: results.OutcomeOK, Operations: 5}
	invalid := results.Trial{Kind: results.TrialMeasured, Outcome: results.OutcomeInvalid, Problem: "late", Operations: 5}
	failed := results.Trial{Variant: "v02", Kind: results.TrialMeasured, Outcome: results.OutcomeFailed, Problem: "too large"}
	down := results.Trial{Kind: results.TrialMeasured, Outcome: results.OutcomeFailed, Problem: "then none for 2s", Operations: 5}
	ceiling := results.Trial{Variant: "v03", Kind: results.TrialMeasured, Outcome: results.OutcomeOK, Operations: 5}
	for name, c := range map[string]struct {
		trials []results.Trial
		code   int
	}{
		"one is good":    {[]results.Trial{good, invalid, failed, down}, 0},
		"all invalid":    {[]results.Trial{invalid, invalid}, 5},
		"all went down":  {[]results.Trial{down, failed}, 1},
		"nothing":        {[]results.Trial{failed}, 1},
		"only a ceiling": {[]results.Trial{failed, ceiling}, 1},
	} {
		code := exitDone
		if err := checkUsable(&results.Run{Trials: c.trials, Variants: []results.Variant{{ID: "v03", Role: results.RoleEcho}}}, false); err != nil {
			code = exitCode(t.Context(), err)
		}
		assert.Equal(t, c.code, code, "%s: exit %d", name, code)
	}
	for undecided, want := range map[int]int{1: exitDone, 2: exitInconclusive} {
		trial := good
		trial.Histories = &results.HistoryCheck{Keys: 2, Inconclusive: undecided}
		code := exitDone
		if err := checkUsable(&results.Run{Trials: []results.Trial{trial}}, true); err != nil {
			code = exitCode(t.Context(), err)
		}
		assert.Equal(t, want, code, "--verify, %d of 2 histories undecided: exit %d", undecided, code)
	}
	for outcome, want := range map[results.SearchOutcome]int{
		results.SearchFound: exitDone, results.SearchMissed: exitMissed, results.SearchInconclusive: exitInconclusive, results.SearchFailed: exitFailed,
	} {
		code := exitDone
		if err := checkUsable(&results.Run{SLO: &results.SLO{Rates: []results.SearchResult{{Outcome: outcome}}}}, false); err != nil {
			code = exitCode(t.Context(), err)
		}
		assert.Equal(t, want, code, "a search that ends %s: exit %d", outcome, code)
	}
}

// A violation fails a run wherever it was found, also one that was interrupted.
func TestViolationFailsTheRun(t *testing.T) {
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	for name, c := range map[string]struct {
		trial results.Trial
		ctx   context.Context
		err   error
	}{
		"measured":    {results.Trial{Kind: results.TrialMeasured}, t.Context(), nil},
		"profile":     {results.Trial{Kind: results.TrialProfile, Outcome: results.OutcomeInvalid, Operations: 5}, t.Context(), nil},
		"search":      {results.Trial{Kind: results.TrialSearch}, t.Context(), nil},
		"interrupted": {results.Trial{Kind: results.TrialMeasured}, interrupted, context.Canceled},
	} {
		c.trial.Violations = []string{"key 7 is at revision 1, but revision 2 was acknowledged"}
		good := results.Trial{Kind: results.TrialMeasured, Outcome: results.OutcomeOK, Operations: 5}
		run := &results.Run{Trials: []results.Trial{good, c.trial}}
		_, err := finish("", run, false, c.err)
		if err == nil || exitCode(c.ctx, err) != exitFailed || !strings.Contains(err.Error(), "key 7 is at revision 1") {
			t.Errorf("%s: exit %d, %v", name, exitCode(c.ctx, err), err)
		}
	}
}

// A server from another commit is refused, unless it was named.
func TestBuildMismatch(t *testing.T) {
	testutil.SkipIfShort(t)
	dir := t.TempDir()
	build := exec.CommandContext(t.Context(), "go", "build", "-ldflags", "-X raftlab/internal/process.commit=0123abcd -X raftlab/internal/process.dirty=false",
		"-o", filepath.Join(dir, "raftbench"), "raftlab/cmd/raftbench")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	require.NoError(t, os.Symlink(filepath.Join(bin, "raftkv"), filepath.Join(dir, "raftkv")))
	file := experimentFile(t, "name: x\nceiling: none\nfixed: {topology: processes, keys: 10}\nmeasure: {warmup: 0s, duration: 500ms, repetitions: 1}\n")
	run := func(args ...string) (string, error) {
		cmd := exec.CommandContext(t.Context(), filepath.Join(dir, "raftbench"), append([]string{"run", file, "--no-profiles"}, args...)...)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	out, err := run("--out", filepath.Join(dir, "refused"))
	require.Error(t, err, "a mismatch was accepted")
	require.Contains(t, out, "raftbench from 0123abcd dirty false", "a mismatch was accepted")
	patiently(t, func(errorf errorf) {
		if out, err := run("--out", filepath.Join(t.TempDir(), "run"), "--set", "server-bin="+filepath.Join(bin, "raftkv")); err != nil {
			errorf("a named server was refused: %v, %s", err, out)
		}
	})
}

// oneLine undoes the wrapping of lines.
func oneLine(s string) string { return strings.Join(strings.Fields(s), " ") }
