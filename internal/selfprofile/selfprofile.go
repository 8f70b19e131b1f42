// Package selfprofile implements the flags --profile and --profile-dir, with which a command profiles
// its own process from start to exit. It uses github.com/pkg/profile.
//
// Only commands import this package, so that raftlab's libraries don't depend on pkg/profile.
package selfprofile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/pkg/profile"
	"github.com/spf13/pflag"

	"raftlab/internal/cli"
	"raftlab/internal/printable"
	"raftlab/internal/process"
)

// mode is a kind of profile.
type mode struct {
	file    string // as pkg/profile names it
	options []func(*profile.Profile)
}

var modes = map[string]mode{
	"cpu": {file: "cpu.pprof", options: []func(*profile.Profile){profile.CPUProfile}},
	// Little is still in use at exit, so the profile shows all allocations by default.
	"mem":   {file: "mem.pprof", options: []func(*profile.Profile){profile.MemProfile, profile.MemProfileAllocs}},
	"block": {file: "block.pprof", options: []func(*profile.Profile){profile.BlockProfile}},
	"mutex": {file: "mutex.pprof", options: []func(*profile.Profile){profile.MutexProfile}},
	"trace": {file: "trace.out", options: []func(*profile.Profile){profile.TraceProfile}},
}

// Flags holds the values of --profile and --profile-dir. The zero value profiles nothing.
type Flags struct {
	// Kind is cpu, mem, block, mutex or trace, or empty for no profile.
	Kind string
	// Dir is the directory for the profile, or empty for a new temporary directory.
	Dir string
}

// Register adds the flags to a command's flags. subject describes the process in their help.
func (f *Flags) Register(flags *pflag.FlagSet, subject string) {
	flags.StringVar(&f.Kind, "profile", "",
		"profile "+subject+" from start to exit; `KIND` is cpu, mem, block, mutex or trace")
	flags.StringVar(&f.Dir, "profile-dir", "",
		"write the file of --profile to `DIR`, replacing an earlier one (default: a new temporary directory)")
}

// Validate returns a usage error if a flag has an invalid value or no effect. flags is the set that
// was passed to Register.
func (f *Flags) Validate(flags *pflag.FlagSet) error {
	_, known := modes[f.Kind]
	switch {
	case known:
		return nil
	case flags.Changed("profile"):
		hint := ""
		if _, err := time.ParseDuration(f.Kind); err == nil && flags.Lookup("profile-duration") != nil {
			hint = " (did you mean --profile-duration?)"
		}
		return cli.Usagef("profile=%q is not one of cpu, mem, block, mutex, trace%s", f.Kind, hint)
	case flags.Changed("profile-dir"):
		return cli.Usagef("profile-dir=%s has no effect without --profile", f.Dir)
	}
	return nil
}

// Profile is a profile that is being recorded.
type Profile struct {
	// Path is the path of the file, which is complete once Stop has returned.
	Path string

	kind     string
	profiler interface{ Stop() }
}

// Start starts the profile that valid flags ask for, and returns nil if they ask for none. It returns a
// usage error if the file cannot be created. A process can have only one Profile at a time, and calls
// must not overlap.
//
// Start installs no signal handler and logs nothing: the command must call Stop before it exits.
func (f *Flags) Start() (*Profile, error) {
	m, ok := modes[f.Kind]
	if !ok {
		return nil, nil
	}
	// pkg/profile exits the process in each of the following cases.
	if running := process.Profiling(); running != "" {
		return nil, fmt.Errorf("profile=%s: this process is already recording a %s profile", f.Kind, running)
	}
	path, err := createFile(f.Dir, m.file)
	if err != nil {
		return nil, cli.Usagef("profile-dir=%s is not a writable directory: %w", f.Dir, err)
	}

	process.SetProfiling(f.Kind)
	options := []func(*profile.Profile){profile.ProfilePath(filepath.Dir(path)), profile.NoShutdownHook, profile.Quiet}
	return &Profile{Path: path, kind: f.Kind, profiler: profile.Start(append(options, m.options...)...)}, nil
}

// createFile creates an empty file in dir, or in a new temporary directory if dir is empty.
func createFile(dir, name string) (path string, err error) {
	if dir == "" {
		dir, err = os.MkdirTemp("", "raftlab-profile-")
	} else {
		err = os.MkdirAll(dir, 0o750)
	}
	if err != nil {
		return "", err
	}
	path = filepath.Join(dir, name)
	return path, os.WriteFile(path, nil, 0o600)
}

// Stop completes the file. It fails if nothing could be written.
func (p *Profile) Stop() error {
	if p.kind == "mem" {
		runtime.GC() // the profile covers only the allocations before the last collection
	}
	p.profiler.Stop()
	process.SetProfiling("")

	// pkg/profile ignores write errors.
	info, err := os.Stat(p.Path)
	if err == nil && info.Size() == 0 {
		err = errors.New(p.Path + " is empty; the disk may be full")
	}
	return err
}

// ViewCommand returns a shell command that opens the file in a browser.
func (p *Profile) ViewCommand() string {
	if p.kind == "trace" {
		return "go tool trace " + printable.ShellQuote(p.Path)
	}
	return "go tool pprof -http=: " + printable.ShellQuote(p.Path)
}
