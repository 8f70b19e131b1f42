package testutil

import (
	"fmt"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
)

// repeatable has the names of the failed tests that have logged a command, each with a final slash.
var repeatable struct {
	sync.Mutex
	names []string
}

// logCommandOnFailure makes a test that fails log the command that repeats it with the given
// variables. It logs nothing if the test already has, or one of its subtests, whose command is cheaper.
func logCommandOnFailure(t testing.TB, variables string) {
	t.Helper()
	t.Cleanup(func() {
		t.Helper()
		if !t.Failed() {
			return
		}
		repeatable.Lock()
		defer repeatable.Unlock()
		name := t.Name() + "/"
		if slices.ContainsFunc(repeatable.names, func(other string) bool { return strings.HasPrefix(other, name) }) {
			return
		}
		repeatable.names = append(repeatable.names, name)
		t.Log("To repeat it: " + repeatCommand(t.Name(), variables))
	})
}

func repeatCommand(test, variables string) string {
	flags := "-count=1 -timeout 0"
	if testing.Short() {
		flags += " -short"
	}
	if hasRaceDetector() {
		flags += " -race"
	}
	pattern := strings.ReplaceAll(runPattern(test), "'", `'\''`)
	return fmt.Sprintf("%s go test %s %s -run '%s'", variables, testedPackage(), flags, pattern)
}

// runPattern returns the value of -run that selects only the named test or subtest.
func runPattern(test string) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
}

// testedPackage returns the import path of the package whose tests are running.
func testedPackage() string { return strings.TrimSuffix(buildInfo().Path, ".test") }

func buildInfo() *debug.BuildInfo {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		panic("testutil: the test binary has no build information; build it with go test")
	}
	return info
}
