package raftbench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/study"
)

// copyingLab returns copies of a real trial, with some noise in their throughput.
type copyingLab struct {
	trial  results.Trial
	random *rand.Rand
}

func (l copyingLab) Measure(_ context.Context, b lab.Batch) ([]results.Trial, error) {
	var trials []results.Trial
	for _, job := range b.Jobs {
		t := l.trial
		t.Variant = job.Variant.ID
		t.Kind = job.Kind
		t.Repetition = job.Repetition
		t.OpsPerS *= 1 + l.random.Float64()/100
		trials = append(trials, t)
	}
	return trials, nil
}

func (copyingLab) Show(*study.Progress) {}
func (copyingLab) Notify(string)        {}

// saveCopies returns the directory of a run with some flags, in which all trials are copies of one.
func saveCopies(b *testing.B, trial results.Trial, flags string) string {
	b.Helper()
	dir, err := rundir.Create(b.TempDir())
	require.NoError(b, err)
	defer dir.Close()
	l := copyingLab{trial: trial, random: rand.New(rand.NewPCG(1, 0))}
	plan := planner(b, "--cores 0 --link-delay 1ms "+flags)
	require.NoError(b, plan().runner.Simulate(b.Context(), l, dir, l))
	return dir.Path
}

// BenchmarkReports measures report and compare. Ten times as many variants should take about ten times as long.
func BenchmarkReports(b *testing.B) {
	succeed := func(b *testing.B, args ...string) {
		b.Helper()
		code, _, stderr := raftbench(b.Context(), args...)
		require.Equal(b, exitDone, code, stderr)
	}
	dir := b.TempDir()
	succeed(b, "run", "--topology", "simulated", "--cores", "0", "--link-delay", "1ms", "--keys", "10", "-c", "4",
		"-d", "1s", "--out", dir)
	run, err := rundir.Read(dir)
	require.NoError(b, err)
	trial := run.Trials[0]
	trial.Recording = "" // its file is not copied

	for _, n := range []int{20, 200} {
		for _, shape := range shapesOf(n) {
			b.Run(fmt.Sprintf("shape=%s/variants=%d", shape.name, n), func(b *testing.B) {
				first, second := saveCopies(b, trial, shape.flags), saveCopies(b, trial, shape.flags)
				for _, command := range [][]string{{"report", first}, {"compare", first, second}} {
					for _, format := range []string{"text", "html"} {
						b.Run("command="+command[0]+"/format="+format, func(b *testing.B) {
							for b.Loop() {
								succeed(b, append(command, "--format", format)...)
							}
						})
					}
				}
			})
		}
	}
}
