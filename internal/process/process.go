// Package process reports on the running raftlab process: its build, its resource usage, and its
// pprof profiles, which it serves on a debug port.
package process

import (
	"cmp"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"syscall"

	"github.com/prometheus/procfs"

	labv1 "raftlab/proto/raftlab/lab/v1"
)

// SetGOMAXPROCS sets runtime.GOMAXPROCS until restore is called. After that, GOMAXPROCS follows the
// container's CPU limit again, unless the environment variable sets it. Calls must not overlap.
func SetGOMAXPROCS(n int) (restore func()) {
	before := runtime.GOMAXPROCS(n)
	if os.Getenv("GOMAXPROCS") != "" { // SetDefaultGOMAXPROCS ignores it
		return func() { runtime.GOMAXPROCS(before) }
	}
	return runtime.SetDefaultGOMAXPROCS
}

// Ready is the JSON line that a server prints to stdout once it accepts connections. An address is
// empty if its port is disabled.
type Ready struct {
	Event     string `json:"event"` // always "ready"
	ID        uint64 `json:"id"`
	Addr      string `json:"addr"`
	PeerAddr  string `json:"peer_addr"`
	DebugAddr string `json:"debug_addr"`
	HTTPAddr  string `json:"http_addr"`
	PID       int    `json:"pid"`
	Version   string `json:"version"`
}

// commit and dirty are set by -ldflags -X in the Makefile, because the build may run without
// -buildvcs.
var commit, dirty string

// Build identifies the source of a program.
type Build struct {
	Commit string `json:"commit"` // full hash or "unknown"
	Dirty  string `json:"dirty"`  // true, false or unknown
	Go     string `json:"go"`
}

// CurrentBuild returns the build of this program.
func CurrentBuild() Build {
	info, _ := debug.ReadBuildInfo()
	return resolveBuild(commit, dirty, info)
}

// resolveBuild prefers the values set by the linker to those recorded by the toolchain.
func resolveBuild(commit, dirty string, info *debug.BuildInfo) Build {
	// If another module imports raftlab, its commit says nothing about this code.
	if commit == "" && info != nil && info.Main.Path == "raftlab" {
		for _, s := range info.Settings {
			switch s.Key {
			case "vcs.revision":
				commit = s.Value
			case "vcs.modified":
				dirty = s.Value
			}
		}
	}
	return Build{Commit: cmp.Or(commit, "unknown"), Dirty: cmp.Or(dirty, "unknown"), Go: runtime.Version()}
}

// Version returns the commit, with the suffix "-dirty" if the working tree had uncommitted changes.
func (b Build) Version() string {
	if b.Dirty == "true" {
		return b.Commit + "-dirty"
	}
	return b.Commit
}

func (b Build) String() string { return b.Version() + " " + b.Go }

// Matches reports whether two programs were built from the same source.
func (b Build) Matches(other Build) bool { return b.Commit == other.Commit && b.Dirty == other.Dirty }

// Usage returns the resources that this process has used so far. Values that the system does not
// provide are 0.
func Usage(req *labv1.UsageRequest) *labv1.UsageResponse {
	if req.GetCollectGarbage() {
		runtime.GC()
	}
	usage := &labv1.UsageResponse{}
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/gc/heap/allocs:bytes"},
		{Name: "/gc/heap/allocs:objects"},
	}
	metrics.Read(samples)
	usage.HeapLiveBytes = samples[0].Value.Uint64()
	usage.AllocatedBytes = samples[1].Value.Uint64()
	usage.AllocatedObjects = samples[2].Value.Uint64()

	var ru syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &ru); err == nil {
		usage.CpuUserNanos = nanos(ru.Utime)
		usage.CpuSystemNanos = nanos(ru.Stime)
	}
	self, err := procfs.Self()
	if err != nil {
		return usage // the system has no /proc
	}
	if status, err := self.NewStatus(); err == nil {
		usage.PeakRssBytes = status.VmHWM
	}
	return usage
}

func nanos(t syscall.Timeval) uint64 {
	return uint64(max(0, t.Nano()))
}
