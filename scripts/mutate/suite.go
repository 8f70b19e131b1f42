package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// switchSource is the file that is added to the package. Its arguments are the name of the package and the number of
// mutants. Without a selected mutant, it appends the ID of each clause that decides a condition to a file.
const switchSource = `package %s

import (
	mutateOS "os"
	mutateStrconv "strconv"
	mutateAtomic "sync/atomic"
)

var (
	mutateSelected, mutateErr = mutateStrconv.Atoi(mutateOS.Getenv("MUTANT"))
	mutateLog, _ = mutateOS.OpenFile(mutateOS.Getenv("MUTANT_LOG"),
		mutateOS.O_WRONLY|mutateOS.O_CREATE|mutateOS.O_APPEND, 0o600)
	mutateIsLogged [%d]mutateAtomic.Bool
)

func isMutated(id int) bool {
	if mutateErr == nil {
		return id == mutateSelected
	}
	if !mutateIsLogged[id].Load() {
		mutateIsLogged[id].Store(true)
		mutateLog.WriteString(mutateStrconv.Itoa(id) + "\n")
	}
	return false
}
`

// hangTimeout is added to a multiple of a test's normal duration, so that a busy machine does not pass for a hang.
var hangTimeout = 10 * time.Second

// suite is the test binary of a package with all its mutants.
type suite struct {
	binary string
	dir    string // of the package
	temp   string
	tests  []test // the fastest first
}

// test is a top-level test, example or fuzz target, as it ran without a mutant.
type test struct {
	name     string
	duration time.Duration
	deciding []string // the IDs of the clauses that decided a condition
}

// buildSuite compiles the tests into temp, and runs each of them once. It fails unless they all pass.
func buildSuite(ctx context.Context, pkg *sourcePackage, temp string) (*suite, error) {
	overlay, err := writeOverlay(pkg, temp)
	if err != nil {
		return nil, err
	}
	s := &suite{binary: filepath.Join(temp, "mutants.test"), dir: pkg.dir, temp: temp}
	compile := s.command(ctx, "go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", s.binary)
	if output, err := compile.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("compiling the tests of %s: %w\n%s", pkg.dir, err, output)
	}
	list, err := s.command(ctx, s.binary, "-test.list", "^(Test|Example|Fuzz)").Output()
	if errors.Is(err, fs.ErrNotExist) { // the go command has written no binary
		return nil, fmt.Errorf("%s has no tests, so every mutant would survive", pkg.dir)
	}
	if err != nil {
		return nil, fmt.Errorf("listing the tests of %s: %w", pkg.dir, err)
	}

	names := strings.Fields(string(list))
	s.tests = make([]test, len(names))
	errs := make([]error, len(names))
	inParallel(len(names), func(i int) { s.tests[i], errs[i] = s.record(ctx, names[i]) })
	slices.SortFunc(s.tests, func(a, b test) int { return cmp.Compare(a.duration, b.duration) })
	return s, cmp.Or(ctx.Err(), errors.Join(errs...))
}

// writeOverlay writes the instrumented files, and returns the file that tells the go command about them.
func writeOverlay(pkg *sourcePackage, temp string) (string, error) {
	files := map[string][]byte{"mutants_switch.go": fmt.Appendf(nil, switchSource, pkg.name, len(pkg.clauses))}
	for path := range pkg.sources {
		files[filepath.Base(path)] = pkg.instrument(path)
	}
	replacements := map[string]string{} // the go command runs in the directory of the package
	for name, source := range files {
		replacements[name] = filepath.Join(temp, name)
		if err := os.WriteFile(replacements[name], source, 0o600); err != nil {
			return "", err
		}
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replacements})
	if err != nil {
		return "", err
	}
	path := filepath.Join(temp, "overlay.json")
	return path, os.WriteFile(path, overlay, 0o600)
}

// record runs a test without a mutant.
func (s *suite) record(ctx context.Context, name string) (test, error) {
	logFile := filepath.Join(s.temp, name+".log")
	start := time.Now()
	if output, err := s.runTest(ctx, name, 10*time.Minute, "MUTANT_LOG="+logFile); err != nil {
		return test{}, fmt.Errorf("%s fails without a mutant: %w\n%s", name, err, output)
	}
	t := test{name: name, duration: time.Since(start)}
	ids, err := os.ReadFile(logFile) //nolint:gosec // it is our own file
	if errors.Is(err, fs.ErrNotExist) {
		return t, nil
	}
	t.deciding = strings.Fields(string(ids))
	return t, err
}

// catches reports whether a test fails or hangs with a mutant.
func (s *suite) catches(ctx context.Context, id int) bool {
	mutant := strconv.Itoa(id)
	return slices.ContainsFunc(s.tests, func(t test) bool {
		if !slices.Contains(t.deciding, mutant) {
			return false
		}
		_, err := s.runTest(ctx, t.name, hangTimeout+5*t.duration, "MUTANT="+mutant)
		return err != nil
	})
}

func (s *suite) runTest(ctx context.Context, name string, timeout time.Duration, variable string) ([]byte, error) {
	// The binary's own timeout prints the stacks, but does not cover its initialization and TestMain.
	ctx, cancel := context.WithTimeout(ctx, timeout+time.Second)
	defer cancel()
	cmd := s.command(ctx, s.binary, "-test.run", "^"+name+"$", "-test.short", "-test.failfast",
		"-test.paniconexit0", "-test.timeout", timeout.String())
	// An inherited MUTANT must select nothing, and a test that panics leaves its temporary files behind.
	cmd.Env = append(cmd.Environ(), "MUTANT=", variable, "TMPDIR="+s.temp)
	return cmd.CombinedOutput()
}

func (s *suite) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...) //nolint:gosec // it is go, or what go has built
	cmd.Dir = s.dir
	cmd.WaitDelay = time.Second // a child of a failed test may keep its output open
	return cmd
}
