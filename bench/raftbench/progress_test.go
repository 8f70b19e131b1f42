package raftbench

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/study"
	"raftlab/internal/testutil"
)

// The time left covers the experiments that follow, on a terminal and in a log.
func TestProgressOfOnePart(t *testing.T) {
	dir, err := rundir.Create(filepath.Join(t.TempDir(), "run"))
	require.NoError(t, err)
	defer dir.Close()

	var log, terminal strings.Builder
	printer := newProgressPrinter(&log, dir)
	printer.beginPart("1/3 throughput", time.Now(), time.Minute, 3*time.Minute)
	assert.Equal(t, "experiment 1/3 throughput, 4m0s left\n", log.String())

	printer.terminal = &terminal
	printer.Show(&study.Progress{
		Status:   study.Status{Planned: 8, Remaining: 50 * time.Second},
		Activity: lab.Activity{Job: lab.Job{Variant: &experiment.Variant{}}},
	})
	assert.Contains(t, terminal.String(), "trial 1 of 8  ETA 3m50s  experiment 1/3 throughput")
}

// The bar of an overview covers all its parts.
func TestProgressBar(t *testing.T) {
	dir, err := rundir.Create(filepath.Join(t.TempDir(), "run"))
	require.NoError(t, err)
	defer dir.Close()

	testutil.InVirtualTime(t, func(t *testing.T) {
		var terminal strings.Builder
		printer := newProgressPrinter(&terminal, dir)
		printer.terminal = &terminal
		printer.beginPart("2/3", time.Now().Add(-20*time.Second), time.Minute, 20*time.Second)
		p := &study.Progress{Status: study.Status{Planned: 8}}
		p.Job.Variant = &experiment.Variant{Variant: results.Variant{Name: strings.Repeat("x", 100)}}
		for _, step := range []struct {
			remaining time.Duration
			bar       string
		}{
			{remaining: time.Minute, bar: "██░░░░░░░░"},
			{remaining: 30 * time.Second, bar: "█████░░░░░"},
			{remaining: 0, bar: "█████░░░░░"}, // unknown
		} {
			terminal.Reset()
			p.Remaining = step.remaining
			printer.Show(p)
			assert.Equal(t, eraseLine+step.bar+" "+strings.Repeat("x", 67)+"…", terminal.String())
			time.Sleep(30 * time.Second)
		}
	})
}

func TestProgressInLog(t *testing.T) {
	dir, err := rundir.Create(filepath.Join(t.TempDir(), "run"))
	require.NoError(t, err)
	defer dir.Close()

	testutil.InVirtualTime(t, func(t *testing.T) {
		var log strings.Builder
		printer := newProgressPrinter(&log, dir)
		for done := range 7 {
			printer.Show(&study.Progress{
				Status:   study.Status{Done: done, Planned: 8, Remaining: time.Duration(6-done) * 20 * time.Second},
				Activity: lab.Activity{Job: lab.Job{Variant: &experiment.Variant{}}},
			})
			time.Sleep(20 * time.Second)
		}
		assert.Equal(t, "3 of 8 trials done, 1m0s left\n6 of 8 trials done\n", log.String())
	})
}

func TestProgressFields(t *testing.T) {
	variant := &experiment.Variant{Variant: results.Variant{Name: "clients=1"}}
	p := &study.Progress{Status: study.Status{Done: 2, Planned: 9, Remaining: 61 * time.Second}, Running: 1}
	p.Job = lab.Job{Variant: variant, Kind: results.TrialProfile}
	p.Interval = load.Interval{Length: 500 * time.Millisecond, Operations: 1000, P50: 123456, P99: 2 * time.Millisecond}
	assert.Equal(t,
		"[[variant clients=1 (profiling)] [trial 3 of 9] [ETA 1m1s] [ops/s 2k] [p50 123 µs] [p99 2 ms] [errors 0]]",
		fmt.Sprint(progressFields(p, "")))
	p.Interval.Operations = 999
	assert.Contains(t, fmt.Sprint(progressFields(p, "")), "[p50 123 µs] [p99 –]")

	p = &study.Progress{Status: study.Status{Done: 2, Planned: 9}, Running: 3, Errors: 2}
	p.Job.Variant = variant
	assert.Equal(t,
		"[[variant clients=1] [trials 3-5 of 9] [ETA –] [ops/s –] [p50 –] [p99 –] [errors 2]]",
		fmt.Sprint(progressFields(p, "")))
}

func TestStatusLineKeepsTheName(t *testing.T) {
	fields := [][2]string{{"variant", "clients=16"}, {"p50", "1 µs"}, {"p99", "2 ms"}}
	assert.Equal(t, "clients=16  p50 1 µs  p99 2 ms", statusLine(fields, 30))
	assert.Equal(t, "clients=16  p50 1 µs", statusLine(fields, 29))
	assert.Equal(t, "clients=16", statusLine(fields, 10))
	assert.Equal(t, "clients=…", statusLine(fields, 9))
}

func TestScreeningHasNoCountdown(t *testing.T) {
	dir, err := rundir.Create(filepath.Join(t.TempDir(), "run"))
	require.NoError(t, err)
	defer dir.Close()

	var terminal strings.Builder
	printer := newProgressPrinter(&terminal, dir)
	printer.terminal = &terminal
	p := &study.Progress{Status: study.Status{Done: 2, Planned: 9, Remaining: time.Minute}}
	p.Job.Variant = &experiment.Variant{Variant: results.Variant{Name: "batching=none"}}
	screeningObserver{Observer: printer}.Show(p)
	assert.Equal(t, eraseLine+"batching=none  ops/s –  p50 –  p99 –  errors 0", terminal.String())
}

func TestStatusLineAppearsBetweenRows(t *testing.T) {
	dir, err := rundir.Create(filepath.Join(t.TempDir(), "run"))
	require.NoError(t, err)
	defer dir.Close()

	var rows, terminal strings.Builder
	printer := &intervalPrinter{progressPrinter: newProgressPrinter(&rows, dir)}
	printer.terminal = &terminal
	p := &study.Progress{Status: study.Status{Planned: 1, Remaining: time.Minute}}
	p.Job = lab.Job{Variant: &experiment.Variant{}, Kind: results.TrialMeasured}
	p.Interval = load.Interval{Length: time.Second, Operations: 1000}
	for _, p.Interim = range []*lab.Interim{nil, {Throughput: 2000}, nil, {Throughput: 3000}} {
		printer.lastUpdate = time.Time{} // a second has passed
		printer.Show(p)
	}
	assert.Equal(t, 2, strings.Count(rows.String(), "\n"))
	assert.Regexp(t, "ETA 1m0s  ops/s 2k.*ETA 1m0s  ops/s 3k", terminal.String())

	p.Interim = nil
	printer.Show(p)
	assert.Regexp(t, "░ [^\r]*ops/s 1k[^\r]*$", terminal.String(), "it also stays below the last row")
}
