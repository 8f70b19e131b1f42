package raftbench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
)

// sequence returns the list 1,2,...,n.
func sequence(n int) string {
	var values []string
	for i := range n {
		values = append(values, strconv.Itoa(i+1))
	}
	return strings.Join(values, ",")
}

func TestTooManyVariantsAreRefused(t *testing.T) {
	var doubling []string // 2^64 is 0 as an integer
	for id := range 64 {
		doubling = append(doubling, fmt.Sprintf("link-delay@%d: [1ms, 2ms]", id+1))
	}
	file := func(body string) string { return experimentFile(t, "name: x\n"+body) }
	for want, args := range map[string][]string{
		"combine to 2001 variants": {"run", "--clients", sequence(3), "--vary", "keys=" + sequence(667)},
		"keys has 2001 values":     {"run", "--keys", sequence(2001)},
		"combine to 2002 variants": {"run", file("vary: {clients: [1, 2]}"), "--keys", sequence(1001)},
		"combine to 2004 variants": {"show", file("vary: {keys: [" + sequence(668) + "]}\ninclude: [{}, {nodes: [1, 5]}]")},
		"e+19 variants":            {"run", file("vary: {" + strings.Join(doubling, ", ") + "}")},
	} {
		code, _, stderr := raftbench(t.Context(), args...)
		assert.Equal(t, exitUsage, code, want)
		assert.Contains(t, stderr, want+", but the maximum is 2000")
	}

	code, _, stderr := raftbench(t.Context(), "show", file("vary: {keys: ["+sequence(1000)+"], nodes: [1, 3]}"))
	assert.Equal(t, exitDone, code, stderr)
}

// The workload is a pipe that stays empty, so planning cannot end by itself.
func TestInterruptEndsPlanning(t *testing.T) {
	for _, command := range []string{"run", "overview"} {
		t.Chdir(t.TempDir())
		require.NoError(t, syscall.Mkfifo("workload", 0o600))
		ctx, cancel := context.WithCancel(t.Context())
		codes := make(chan int)
		go func() {
			code, _, _ := raftbench(ctx, command, "--workload", "workload")
			codes <- code
		}()
		pipe, err := os.OpenFile("workload", os.O_WRONLY, 0) // it waits for the reader
		require.NoError(t, err)
		cancel()
		assert.Equal(t, exitInterrupted, <-codes, command)
		assert.NoDirExists(t, runsRoot, command)
		require.NoError(t, errors.Join(os.Remove("workload"), pipe.Close()))
	}
}

// shapesOf returns the flags of runs that arrange n variants in different ways.
func shapesOf(n int) []struct{ name, flags string } {
	return []struct{ name, flags string }{
		{name: "sweep", flags: "--clients " + sequence(10) + " --value-size " + sequence(n/10)},
		{name: "one-group", flags: "--batch-count " + sequence(n)},
		{name: "many-groups", flags: "--batching greedy,none --value-size " + sequence(n/2)},
		{name: "rate-curves", flags: "--rate 100,200 --batch-count " + sequence(n/2)},
		{name: "gate", flags: "--max-regression 5% --batching greedy,none --clients " + sequence(n/2)},
		{name: "skipped", flags: "--max-message-size 1MiB --chunk-size 64KiB,2MiB --batch-count " + sequence(n/2)},
	}
}

// planner returns a function that prepares a simulated run with some flags.
func planner(b *testing.B, flags string) func() *preparedRun {
	b.Helper()
	f := &runFlags{targets: experiment.NewRegistry()}
	cmd := f.command()
	cmd.SetContext(b.Context())
	require.NoError(b, cmd.ParseFlags(strings.Fields("--topology simulated "+flags)))
	return func() *preparedRun {
		x, err := f.expandUntilCanceled(cmd, "")
		require.NoError(b, err)
		p, err := f.prepare(cmd, x)
		require.NoError(b, err)
		return p
	}
}

// BenchmarkPlanning measures what precedes the first trial. Its time per variant should not depend on their number.
func BenchmarkPlanning(b *testing.B) {
	for _, n := range []int{200, 2000} {
		for _, shape := range shapesOf(n) {
			b.Run(fmt.Sprintf("shape=%s/variants=%d", shape.name, n), func(b *testing.B) {
				plan := planner(b, shape.flags)
				for b.Loop() {
					require.NotZero(b, plan().runner.Plan().Trials())
				}
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/variant")
			})
		}
	}
}
