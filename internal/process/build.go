package process

import (
	"cmp"
	"reflect"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
)

// Version is the version of raftlab. It must match the first entry of CHANGELOG.md.
const Version = "0.12.0"

// Module is the path of raftlab's Go module in this build, even if another module imports it.
var Module = strings.TrimSuffix(reflect.TypeFor[Build]().PkgPath(), "/internal/process")

// pseudoVersionPrefix matches what precedes the commit in the version of a module that has no tag.
var pseudoVersionPrefix = regexp.MustCompile(`^v.*\d{14}-`)

// commit and dirty are set by -ldflags -X in the Makefile, because the build may run without
// -buildvcs.
var commit, dirty string

// Build identifies the source of a program.
type Build struct {
	Version string `json:"version"` // such as 0.1.0
	Commit  string `json:"commit"`  // full or abbreviated hash, tag, or "unknown"
	Dirty   string `json:"dirty"`   // true, false or unknown
	Go      string `json:"go"`      // such as go1.26.8
}

// CurrentBuild returns the build of this program.
func CurrentBuild() Build {
	info, _ := debug.ReadBuildInfo()
	return resolveBuild(commit, dirty, info)
}

// resolveBuild prefers the values set by the linker to those recorded by the toolchain.
func resolveBuild(commit, dirty string, info *debug.BuildInfo) Build {
	// If another module imports raftlab, its commit says nothing about this code.
	if commit == "" && info != nil && info.Main.Path == Module {
		commit, dirty = versionControl(info)
	}
	return Build{
		Version: Version,
		Commit:  cmp.Or(commit, "unknown"),
		Dirty:   cmp.Or(dirty, "unknown"),
		Go:      runtime.Version(),
	}
}

// MainRevision is like [Build.Revision] for the main module of this program, which may import raftlab. It returns ""
// if the toolchain has recorded no commit.
func MainRevision() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	var b Build
	b.Commit, b.Dirty = versionControl(info)
	return b.Revision()
}

// versionControl returns what the toolchain has recorded about the main module, or empty strings.
func versionControl(info *debug.BuildInfo) (commit, dirty string) {
	if info.Main.Sum != "" { // go install has downloaded it, without its repository
		return pseudoVersionPrefix.ReplaceAllString(info.Main.Version, ""), "false"
	}
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			commit = s.Value
		case "vcs.modified":
			dirty = s.Value
		}
	}
	return commit, dirty
}

// Revision returns the first 12 digits of the commit, with the suffix "-dirty" if the working tree
// had uncommitted changes.
func (b Build) Revision() string {
	revision := b.Commit[:min(len(b.Commit), 12)]
	if b.Dirty == "true" {
		revision += "-dirty"
	}
	return revision
}

// Label returns the version and the revision, as in "0.1.0 (45fe45a467fc)". It leaves out either one
// if it is not known.
func (b Build) Label() string {
	switch {
	case b.Commit == "" || b.Commit == "unknown":
		return b.Version
	case b.Version == "":
		return b.Revision()
	}
	return b.Version + " (" + b.Revision() + ")"
}

// String returns the revision and the Go version, by which a run identifies the build of a server.
func (b Build) String() string { return b.Revision() + " " + b.Go }

// Matches reports whether two programs were built from the same source. Only make abbreviates the commit.
func (b Build) Matches(other Build) bool { return b.Revision() == other.Revision() }
