package raftbench

import (
	"context"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/report"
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
	file := experimentFile(t, `
name: x
fixed: {topology: in-process, nodes: 1, keys: 50, clients: 1}
measure: {warmup: 0s, duration: 200ms, repetitions: 1, profile-duration: 0s}`)
	original := slices.Clone(overviewParts)
	t.Cleanup(func() { overviewParts = original })
	for i := range overviewParts {
		overviewParts[i].experiment = file
	}

	for runDirs, args := range map[string][]string{"*/*": {"overview"}, "*-x-*": {"run", file, file}} {
		retry(t, func(try *attempt) {
			t.Chdir(t.TempDir())
			ctx := canceledByFile{Context: t.Context(), pattern: filepath.Join(runsRoot, runDirs, report.HTMLFile)}
			code, _, stderr := raftbench(ctx, args...)
			assert.Equal(try, exitInterrupted, code, "%s: %s", args[0], stderr)
		})
	}
}
