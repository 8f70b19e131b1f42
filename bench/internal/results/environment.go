package results

import (
	"slices"

	"raftlab/bench/internal/results/param"
)

// Unavailable is the value of an Environment field that this machine does not provide.
const Unavailable = "unavailable"

// Environment describes the machine and the build of a run. Unknown strings are Unavailable.
type Environment struct {
	// Version and ServerVersion are the versions of raftbench and of ServerBin, such as 0.1.0. They are
	// empty if a build did not report one.
	Version       string `json:"version,omitempty"`
	ServerVersion string `json:"server_version,omitempty"`

	Commit      string `json:"commit"`             // commit from which raftbench was built
	Dirty       string `json:"dirty"`              // uncommitted changes: true, false or unknown
	ServerBin   string `json:"server_bin"`         // path or container image of raftkv
	ServerInfo  string `json:"server_info"`        // build of ServerBin
	Go          string `json:"go"`                 // Go version
	OS          string `json:"os"`                 // GOOS
	Arch        string `json:"arch"`               // GOARCH
	CPU         string `json:"cpu"`                // processor model
	Cores       int    `json:"cores"`              // cores that a process may use
	Machines    int    `json:"machines,omitempty"` // number of such machines; 0 for a local run
	GOMAXPROCS  int    `json:"gomaxprocs"`         // of the load generator
	MemoryBytes uint64 `json:"memory_bytes"`       // memory of the machine
	Kernel      string `json:"kernel"`             // kernel release
	Governor    string `json:"governor"`           // CPU frequency governor
	Race        bool   `json:"race"`               // whether the race detector was enabled

	// FileSystem is the type of the file system on which local nodes keep their data, such as ext4, or "" if that
	// is unknown.
	FileSystem string `json:"file_system,omitempty"`

	// Program is known only if the run has a variant that is [Variant.Hosted].
	Program Program `json:"program,omitzero"`
}

// MemoryFileSystem returns the file system of the run's WALs, such as tmpfs, if that keeps them in memory although
// they were meant for a real disk. Otherwise it returns "".
func (r *Run) MemoryFileSystem() string {
	writesWAL := func(v *Variant) bool { return v.Has(param.StorageWAL) && !v.IsSimulated() }
	if fs := r.Environment.FileSystem; (fs == "tmpfs" || fs == "ramfs") &&
		slices.ContainsFunc(r.MeasuredVariants(), writesWAL) {
		return fs
	}
	return ""
}

// Program identifies the build of a program whose own code is measured. Unless it is raftlab's, the commit of
// raftlab says nothing about that code.
type Program struct {
	// Commit is the abbreviated commit of its main module, with "-dirty" after uncommitted changes, or "".
	Commit string `json:"commit,omitempty"`
	// Hash holds the first digits of the SHA-256 of its executable, or is "" if that could not be read.
	Hash string `json:"hash,omitempty"`
}
