package raftbench

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
)

// forgetful stores nothing. Its quota is 64 MiB.
type forgetful struct{}

func (forgetful) Put(context.Context, []byte, []byte) error         { return nil }
func (forgetful) Get(context.Context, []byte) ([]byte, bool, error) { return nil, false, nil }
func (forgetful) DeletePrefix(context.Context, []byte) error        { return nil }
func (forgetful) Close() error                                      { return nil }
func (forgetful) Space(context.Context) (target.Space, error) {
	return target.Space{Quota: 64 << 20}, nil
}

func addForgetful(t *testing.T, start func(context.Context, target.Cluster) (*target.Servers, error)) {
	t.Helper()
	t.Chdir(t.TempDir())
	t.Cleanup(func() { driver.Systems = nil })
	driver.Systems = []*target.System{{
		Name: "forgetful", StaleReads: true, Start: start,
		Connect: func(context.Context, target.Connection) (target.Client, error) { return forgetful{}, nil },
	}}
}

// A variant that works at first and then fails for good has no result, so the run must not exit with 0.
func TestRunThatMeasuredNothingFails(t *testing.T) {
	starts := 0
	addForgetful(t, func(context.Context, target.Cluster) (*target.Servers, error) {
		if starts++; starts > 2 {
			return nil, errors.New("out of order")
		}
		return &target.Servers{Endpoints: []string{"here"}}, nil
	})
	code, _, stderr := commandLine(t.Context(), "run", experimentFile(t, "name: x\nceiling: none\n"+
		"fixed: {target: forgetful, op: put, clients: 1}\nmeasure: {warmup: 0s, duration: 50ms, repetitions: 4, profile-duration: 0s}\n"))
	assert.Equal(t, exitFailed, code)
	assert.Contains(t, stderr, "nothing was measured: target forgetful: out of order")
}

// The report of a run that measured nothing is printed, but the command fails, as the run did.
func TestReportOfNothingFails(t *testing.T) {
	good := runFolder(t, "aaaa", map[string][]float64{"old": {1000, 1001}, "new": {0, 0}})
	failed := runFolder(t, "bbbb", map[string][]float64{"old": {0, 0}})
	for format := range reportWriters {
		code, stdout, stderr := commandLine(t.Context(), "report", failed, "--format", format)
		assert.Equal(t, exitFailed, code, format)
		if format != "go" { // it has no settings to advise
			assert.NotEmpty(t, stdout, format)
			assert.Contains(t, stderr, failed+": nothing was measured: all refused", format)
		}
	}
	code, _, _ := commandLine(t.Context(), "report", failed, good)
	assert.Equal(t, exitFailed, code)
	code, _, stderr := commandLine(t.Context(), "report", good)
	assert.Equal(t, exitDone, code, stderr)

	interrupted := &results.Run{
		Variants: []results.Variant{{ID: "v01", Role: results.RoleMeasured}, {ID: "v02", Role: results.RoleEcho}},
		Trials:   []results.Trial{{Variant: "v02", Operations: 1}},
	}
	assert.ErrorContains(t, checkMeasured(interrupted), "nothing was measured")
	interrupted.Trials[0].Variant = "v01"
	assert.NoError(t, checkMeasured(interrupted))
}

// The space limit ends the command, not only one experiment.
func TestSpaceLimitEndsTheCommand(t *testing.T) {
	addForgetful(t, nil)
	const source = "name: x\nceiling: none\nfixed: {target: forgetful, op: get, value-size: 4KiB, keys: 3000}\n" +
		"measure: {warmup: 0s, duration: 50ms, repetitions: 1, profile-duration: 0s}\n"
	file := experimentFile(t, source) // one run of it fits, and two don't
	code, _, stderr := commandLine(t.Context(), "run", file, file, file, "--endpoints", "127.0.0.1:1")
	assert.Equal(t, exitFailed, code)
	assert.Equal(t, 1, strings.Count(stderr, "stopped to protect the store"), stderr)
	folders, err := results.ListRuns(runsRoot)
	assert.NoError(t, err)
	assert.Len(t, folders, 2)

	for _, args := range []string{"--quota 8GiB", "--quota much --endpoints 127.0.0.1:1"} {
		code, _, stderr = commandLine(t.Context(), strings.Fields("run quick "+args)...)
		assert.Equal(t, exitUsage, code)
		assert.Contains(t, stderr, "--quota")
	}
}
