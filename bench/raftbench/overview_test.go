package raftbench

import (
	"context"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/command/overview"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results/rundir"
	"raftlab/internal/testutil"
)

// canceledByFile is a context that is canceled as soon as a file matches a pattern.
type canceledByFile struct {
	context.Context
	pattern string
}

func (c canceledByFile) Err() error {
	if matches, _ := filepath.Glob(c.pattern); len(matches) > 0 {
		return context.Canceled
	}
	return c.Context.Err()
}

// An interruption that arrives while the report of one experiment is saved skips the other
// experiments, so the command must not succeed.
func TestInterruptionBetweenExperiments(t *testing.T) {
	testutil.SkipIfShort(t)
	file := shortenOverview(t)

	for runDirs, args := range map[string][]string{"*/*": {"overview"}, "*-x-*": {"run", file, file}} {
		retry(t, func(try *attempt) {
			t.Chdir(t.TempDir())
			ctx := canceledByFile{Context: t.Context(), pattern: filepath.Join(runsRoot, runDirs, page.HTMLFile)}
			code, _, stderr := raftbench(ctx, args...)
			assert.Equal(try, exitInterrupted, code, "%s: %s", args[0], stderr)
		})
	}
}

// shortenOverview replaces the experiments of all parts with a tiny one, and returns its file.
func shortenOverview(t *testing.T) string {
	t.Helper()
	file := experimentFile(t, `
name: x
fixed: {topology: in-process, nodes: 1, keys: 50, clients: 1}
measure: {warmup: 0s, duration: 200ms, repetitions: 1, profile-duration: 0s}`)
	original := slices.Clone(overview.Parts)
	t.Cleanup(func() { overview.Parts = original })
	for i := range overview.Parts {
		overview.Parts[i].Experiment = file
	}
	return file
}

// writerFunc passes what is written to a function.
type writerFunc func(text string)

func (w writerFunc) Write(p []byte) (int, error) {
	w(string(p))
	return len(p), nil
}

func TestOverviewPrintsEachPartOnceWhenItEnds(t *testing.T) {
	testutil.SkipIfShort(t)
	shortenOverview(t)
	retry(t, func(try *attempt) {
		dir := t.TempDir()
		tables := 0
		cmd := newOverviewCommand(experiment.NewRegistry())
		cmd.SetArgs([]string{"--out", dir})
		cmd.SetErr(io.Discard)
		cmd.SetOut(writerFunc(func(text string) {
			if strings.Contains(text, "\n1. ") {
				tables++
				assert.NoDirExists(try, filepath.Join(dir, overview.Parts[1].ID))
			}
		}))
		assert.NoError(try, cmd.ExecuteContext(t.Context()))
		assert.Equal(try, 1, tables)
	})
}

func planOverviewWith(t *testing.T, settings string) ([]plannedPart, []rundir.OverviewPart, error) {
	t.Helper()
	testutil.SkipIfShort(t) // a plan needs the raftkv binary
	f := &runFlags{targets: experiment.NewRegistry()}
	cmd := f.command()
	cmd.SetContext(t.Context())
	for arg := range strings.FieldsSeq(settings) {
		require.NoError(t, f.set(arg))
	}
	t.Setenv("PATH", binDir) // server-bin would rule out the simulated parts
	return f.planOverview(cmd)
}

func TestOverviewSkipsPointlessParts(t *testing.T) {
	for settings, want := range map[string]string{
		"storage=wal nodes=5": "^$",
		"topology=in-process": "^$",
		"storage=memory":      "^$",

		"link-delay=5ms":         "^chunking: it has its own conditions; to change link-delay, [^;]*;$",
		"batching=none":          "^batching: it has its own conditions; to change batching, [^;]*;$",
		"workload=ycsb-a":        "^batching: .*;message-limit: .* workload, .*;chunking: ",
		"clients=8":              "^message-limit: .* clients, .*;chunking: [^;]*;[^;]*;$",
		"value-size=1KiB":        "^message-limit: .*;chunking: [^;]*;[^;]*;$",
		"chunk-size=64KiB":       "^message-limit: .*;chunk-size: it has its own conditions; to change chunk-size, [^;]*;$",
		"max-message-size=16KiB": "^message-limit: .*;chunking: .*;chunk-size: .*max-message-size",
		"chunking=none":          "^message-limit: .*;chunking: .*;chunk-size: ",
		"chunking=paced":         "^message-limit: .*;chunking: it has its own conditions; to change chunking, [^;]*;$",
		"op=get":                 "^batching: .*;chunking: .*;chunk-size: .* op, ",
		"rate=100":               "^batching: .*;chunk-size: .* rate, ",
		"nodes=1":                "^message-limit: .* one node",
	} {
		_, plan, err := planOverviewWith(t, settings)
		require.NoError(t, err, settings)
		var skipped strings.Builder
		for _, part := range plan {
			if part.Skipped != "" {
				skipped.WriteString(part.Dir + ": " + part.Skipped + ";")
			}
		}
		assert.Regexp(t, want, skipped.String(), settings)
	}

	_, _, err := planOverviewWith(t, "batching=greedy linger=2ms")
	assert.ErrorContains(t, err, "has no effect without batching=linger")
}

// A part that has outgrown its recorded time must be timed again.
func TestRecordedTimesOfOverview(t *testing.T) {
	parts, _, err := planOverviewWith(t, "")
	require.NoError(t, err)
	require.Len(t, parts, len(overview.Parts))
	for _, p := range parts {
		var planned time.Duration
		plan := p.runner.Plan()
		for _, b := range plan.Batches {
			if !b.Jobs[0].Variant.IsSimulated() {
				planned += time.Duration(len(b.Jobs)) * (plan.Options.Warmup + b.Window)
			}
		}
		assert.Greater(t, p.duration, planned, p.id)
	}
}

// The overview's page suggests this flag if a profile is too short for a flame graph.
func TestOverviewTakesProfileDuration(t *testing.T) {
	assert.NoError(t, newOverviewCommand(experiment.NewRegistry()).ParseFlags([]string{"--profile-duration", "16s"}))
}

// Everything that a part says about its variants comes from its file.
func TestCopyOfAnExperimentReportsLikeItsPart(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Chdir(t.TempDir())
	original := overview.Parts
	t.Cleanup(func() { overview.Parts = original })
	overview.Parts = []overview.Part{{ID: "chunking", Experiment: "chunking-short"}}
	code, part, stderr := raftbench(t.Context(), "overview", "--seed", "1")
	require.Equal(t, exitDone, code, stderr)

	_, source, _ := raftbench(t.Context(), "show", "chunking-short")
	code, own, stderr := raftbench(t.Context(), "run", experimentFile(t, source), "--seed", "1")
	require.Equal(t, exitDone, code, stderr)

	// Goroutines are not scheduled alike in two simulations, so the comparisons may differ a little.
	conclusion := func(text string) string {
		found := regexp.MustCompile(`=> .*? a large one\.`).FindString(unwrap(text))
		require.Contains(t, found, "Use chunking=paced if small writes share a slow link with large ones.", text)
		return regexp.MustCompile(`throughput is [^%]*%( lower| higher)?|[\d.]+%`).ReplaceAllString(found, "N")
	}
	assert.Equal(t, conclusion(part), conclusion(own))
}
