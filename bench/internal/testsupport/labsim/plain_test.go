package labsim

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
)

var intervalRow = regexp.MustCompile(`(?m)^ +[\d.]+m?s +\d`)

// runPlain sends a plain load to a store that completes 100 operations per second.
func runPlain(t *testing.T, timeout time.Duration, flags string) outcome {
	t.Helper()
	t.Chdir(t.TempDir())
	const line = "raftbench run --out run --seed 1 --no-profiles --set target=sim --set clients=4 "
	return runIn(t, groundTruth{Throughput: 100, Deterministic: true}, timeout, line+flags)
}

func TestPlainLoad(t *testing.T) {
	o := runPlain(t, time.Hour, "")
	assert.Zero(t, o.code)
	assert.Len(t, current.stores, 1, "no control and no extra trial")
	assert.Less(t, o.elapsed, 15*time.Second)
	assert.Len(t, intervalRow.FindAllString(o.stderr, -1), 10)
	assert.Regexp(t, `closed loop.* Throughput 100 ops/s, .* \(1,000 requests in 10 s, 0 errors\) `+
		`Latency p50 .* max .*█.* Read-back: .* run/report.html`, o.report())
	assert.NotContains(t, o.stdout, "p99.9", "it needs 10,000 samples")
	assert.Equal(t, o.stdout, runIn(t, groundTruth{}, time.Hour, "raftbench report run").stdout)
}

func TestPlainLoadFollowsItsFlags(t *testing.T) {
	for _, c := range []struct {
		flags      string
		code, rows int
		want       string
	}{
		{flags: "--duration 500ms", rows: 5, want: `requests in 0.5 s`},
		{flags: "--duration 2s --repetitions 3", rows: 30, want: `\(0 errors\).* geometric mean of 3`},
		{flags: "--duration 2s --set op=mixed --set keys=10 --verify", rows: 10, want: ` get \d.* are linearizable`},
		{flags: "--set rate=20", rows: 10, want: `open loop.* in 10 s`},
		{flags: "--set rate=5000", code: 1, rows: 10, want: `out of clients: clients=4 can send only (99.*|100) of 5k`},
	} {
		t.Run(c.flags, func(t *testing.T) {
			o := runPlain(t, time.Hour, c.flags)
			assert.Equal(t, c.code, o.code)
			assert.Len(t, intervalRow.FindAllString(o.stderr, -1), c.rows)
			assert.Regexp(t, c.want, o.report())
			assert.Equal(t, c.code != 0, strings.Contains(o.stdout, "out of clients"))
		})
	}
}

func TestOverloadIsExplainedOnce(t *testing.T) {
	o := runPlain(t, time.Hour, "--rate 5000 --duration 2s")
	assert.Equal(t, 1, strings.Count(o.stderr+o.report(), "100 of 5k ops/s"), o.stderr+o.stdout)
}

func TestInterruptedPlainLoad(t *testing.T) {
	for _, flags := range []string{"--verify", "--set rate=50"} {
		o := runPlain(t, 4*time.Second, flags)
		assert.Equal(t, 130, o.code)
		assert.Regexp(t, `in 3\.\d+ s, 0 errors.* INCOMPLETE: .* 3\.\d+ s of the planned 10 s.* 0 lost`, o.report())
		run, err := rundir.Read("run")
		require.NoError(t, err)
		require.Len(t, run.Trials, 1)
		assert.Equal(t, results.OutcomeOK, run.Trials[0].Outcome)
	}

	o := runPlain(t, time.Second, "--warmup 1m")
	assert.Equal(t, 130, o.code)
	assert.Empty(t, o.stdout)
	assert.Less(t, o.elapsed, 2*time.Second)
}

func TestRunPrintsOnlyJSON(t *testing.T) {
	for _, flags := range []string{"--duration 1s", "--vary cache=off,large --warmup 100ms"} {
		o := runPlain(t, time.Hour, "--format json "+flags)
		assert.True(t, json.Valid([]byte(o.stdout)))
		assert.Equal(t, o.stdout, runIn(t, groundTruth{}, time.Hour, "raftbench report run --format json").stdout)
	}
}
