package testutil

import (
	"errors"
	"fmt"
	"log"
	"os"
	"runtime/debug"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// exemptionsVariable names a file in which make race collects what the race detector has skipped,
// in order to run exactly that without it. A line has the import path of a package and, unless the
// whole package is exempt, a pattern for -run.
const exemptionsVariable = "RAFTLAB_RACE_EXEMPTIONS"

// SkipIfRace exempts a slow test or subtest from the race detector. make race then runs it without
// the detector. The reason says why that is safe, and completes the clause "because ...".
func SkipIfRace(t testing.TB, reason string) {
	t.Helper()
	if hasRaceDetector() {
		require.NoError(t, recordExemption(testedPackage()+" "+runPattern(t.Name())))
		t.Skip("skipped with -race because " + reason)
	}
}

// SkipPackageIfRace is like [SkipIfRace] for all tests of a package. Call it first in TestMain,
// since it exits the process.
func SkipPackageIfRace(reason string) {
	if !hasRaceDetector() {
		return
	}
	if err := recordExemption(testedPackage()); err != nil {
		log.Fatal(err)
	}
	_, _ = fmt.Fprintln(os.Stdout, "skipped all tests with -race because", reason)
	os.Exit(0)
}

func hasRaceDetector() bool {
	return slices.Contains(buildInfo().Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// recordExemption appends a line in a single write, since several test binaries share the file.
func recordExemption(line string) error {
	path := os.Getenv(exemptionsVariable)
	if path == "" {
		return nil
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0) //nolint:gosec // the Makefile names it
	if err != nil {
		return err
	}
	_, err = f.WriteString(line + "\n")
	return errors.Join(err, f.Close())
}
