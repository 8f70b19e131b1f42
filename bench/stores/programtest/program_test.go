package programtest

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/internal/cli"
	"raftlab/internal/testutil"
)

// pidsIn returns the processes that the logs of a trial name, by the name of each log.
func pidsIn(t *testing.T, dir string, trial *results.Trial) (pids [][]int) {
	t.Helper()
	for _, name := range trial.Logs {
		text, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		var own []int
		for _, match := range regexp.MustCompile(`has the PID (\d+)`).FindAllSubmatch(text, -1) {
			pid, err := strconv.Atoi(string(match[1]))
			require.NoError(t, err)
			assert.ErrorIs(t, syscall.Kill(pid, 0), syscall.ESRCH, "a process of %s has outlived the run", name)
			own = append(own, pid)
		}
		pids = append(pids, own)
	}
	return pids
}

func TestProgramRunsWithoutEmulation(t *testing.T) {
	o := run(t, "--storage wal -c 4 -d 300ms", "")
	trial := o.trial(t)
	assert.Len(t, pidsIn(t, o.dir, trial), 3)
	assert.NotContains(t, trial.Counters, "wal_fsyncs", "nothing has counted them")
	assert.NotContains(t, trial.Counters, results.CounterWireBytes)
	if testutil.HasProc() {
		assert.Positive(t, trial.Processes["node1"].CPUS)
		assert.Positive(t, trial.Processes["node3"].RSSBytes)
	}
}

func TestProgramWaitsForItsLinksAndItsDisk(t *testing.T) {
	skipWithoutInterception(t)
	const hardware = "--storage wal --disk-delay 10ms --disk-delay-p99 0 --link-delay 15ms"
	trial := run(t, hardware+" -c 1 -d 600ms --verify", "").trial(t)
	const twoFsyncsAndARoundTrip = 50 * time.Millisecond
	assert.GreaterOrEqual(t, time.Duration(trial.Service[results.AllOperations].P50Ns), twoFsyncsAndARoundTrip)
	assert.Positive(t, trial.Counters["wal_fsyncs"])
	assert.Positive(t, trial.Counters[results.CounterWireBytes])
	assert.Positive(t, trial.Fsyncs.Puts)
}

func TestProgramTakesEvents(t *testing.T) {
	testutil.SkipIfShort(t)
	skipWithoutInterception(t)
	const events = "kill 3 at 100ms; restart killed at 300ms; stall-disk leader at 700ms for 400ms; " +
		"pause 2 at 1200ms for 100ms; partition 2 at 1500ms for 100ms; join at 1800ms"
	o := run(t, "--storage wal --rate 100 -d 2500ms", events)
	trial := o.trial(t)
	slowest := time.Duration(trial.Response[results.AllOperations].MaxNs)
	assert.GreaterOrEqual(t, slowest, 300*time.Millisecond, "the stall of the leader's disk")
	hasJoined := func(e results.Event) bool { return strings.HasPrefix(e.Description, "node 4 caught up") }
	assert.True(t, slices.ContainsFunc(trial.Events, hasJoined), o.output)
	pids := pidsIn(t, o.dir, trial)
	require.Len(t, pids, 4)
	assert.Len(t, pids[2], 2, "the log has both runs of the node")
}

func TestNothingEscapesSilently(t *testing.T) {
	testutil.SkipIfShort(t)
	skipWithoutInterception(t)
	const withoutFsync = "puts without an fsync, so the emulated disk had no effect"
	for name, c := range map[string]struct {
		flags, events, want string
		code                int
	}{
		"other ports": {
			flags: "--flaw unnamed-ports --link-delay 1ms", want: "without sending anything over its links",
			code: cli.ExitFailure,
		},
		"other ports for gets": {
			flags: "--flaw unnamed-ports --link-delay 1ms --op get", want: "without sending anything over its links",
			code: cli.ExitFailure,
		},
		"O_DSYNC": {flags: "--flaw dsync --storage wal --disk-delay 1ms", want: withoutFsync, code: cli.ExitFailure},
		"O_DSYNC in a stall": {
			flags: "--flaw dsync --storage wal", events: "stall-disk leader at 100ms for 100ms", want: withoutFsync,
			code: cli.ExitFailure,
		},
		"verified on a real disk": {flags: "--flaw dsync --storage wal --verify", want: "not durable", code: cli.ExitFailure},
		"size of an fsync": {
			flags: "--storage wal --disk-bandwidth 10MB/s", want: "not how much each one writes", code: cli.ExitUsage,
		},
	} {
		t.Run(name, func(t *testing.T) {
			o := run(t, c.flags+" -c 2 -d 400ms", c.events)
			assert.Equal(t, c.code, o.code, o.output)
			assert.Contains(t, o.output, c.want)
			if !strings.Contains(c.flags, "--verify") {
				assert.NotContains(t, o.output, "Throughput", "the figures are not those of the hardware that was asked for")
			}
		})
	}
}

// Each window is longer than the timeout of the tests, so none of them may be waited for.
func TestBrokenProgramIsReportedAtOnce(t *testing.T) {
	for name, c := range testutil.OnlyIfShort(t, map[string]struct{ flags, events, want string }{
		"bad flag": {
			flags: "--flaw usage", want: `exited \(exit status 1\); it printed: .*not defined: -bogus \| … .* end of the usage`,
		},
		"crash":             {flags: "--flaw crash", want: `node 1 exited .*the toy has broken`},
		"crash with events": {flags: "--flaw crash", events: "kill 3 at 50m", want: `node 1 exited .*the toy has broken`},
		"no cluster":        {flags: "--flaw no-init", want: `initialize the cluster: the toy has no bucket`},
	}, "bad flag") {
		t.Run(name, func(t *testing.T) {
			if c.events != "" {
				skipWithoutInterception(t)
			}
			o := run(t, c.flags+" --rate 500 -d 1h", c.events)
			assert.Equal(t, cli.ExitFailure, o.code, o.output)
			assert.Regexp(t, c.want, o.output)
			require.NotEmpty(t, o.trials)
			pidsIn(t, o.dir, o.trials[0])
		})
	}
}
