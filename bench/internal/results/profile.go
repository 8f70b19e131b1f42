package results

import (
	"cmp"
	"fmt"
)

// ProfileResult lists the profiles that a trial has taken.
type ProfileResult struct {
	// Profiles lists the names of the pprof files and execution traces, relative to the run directory.
	Profiles []string `json:"profiles,omitempty"`
	// LeaderProfile summarizes the leader's CPU profile. It is set only in [Run.ProfiledTrials],
	// and only if [Run.ProfileKind] is ProfileCPU.
	LeaderProfile *CPUProfile `json:"leader_profile,omitempty"`
	// NoLeaderProfile says why such a trial has no LeaderProfile.
	NoLeaderProfile string `json:"no_leader_profile,omitempty"`
}

// MinProfileSamples is the number of CPU samples below which the narrow frames of a flame graph are
// mostly noise. Go takes 100 samples per second of CPU time.
const MinProfileSamples = 300

// The names in the directory of a profile trial. Followers and load generators have directories of
// their own, and each directory also has the other kinds of profiles.
const (
	// LeaderDir holds the profiles of the node that was the leader throughout the window.
	LeaderDir = "leader"
	// CPUProfileFile is the CPU profile of a process.
	CPUProfileFile = "cpu.pb.gz"
)

// The kinds of profile that the processes of a trial can record during its window.
const (
	ProfileCPU   = "cpu"
	ProfileMutex = "mutex"
	ProfileBlock = "block"
	ProfileTrace = "trace" // an execution trace
)

// ProfileKindKey is the name of the setting that chooses among them.
const ProfileKindKey = "profile-kind"

// ProfileKind returns the kind of profile that covers the windows of [Run.ProfiledTrials].
func (r *Run) ProfileKind() string { return cmp.Or(r.Experiment.Measure[ProfileKindKey], ProfileCPU) }

// ProfileFile returns the name of the file for a kind of profile, such as mutex or heap.
func ProfileFile(kind string) string {
	if kind == ProfileTrace {
		return "trace.out"
	}
	return kind + ".pb.gz"
}

// WorkUnit is the amount of work to which CPU time is related, so that variants with different
// throughputs can be compared.
type WorkUnit string

// The units of work.
const (
	PerOperation WorkUnit = "op"
	PerMB        WorkUnit = "MB" // a million bytes of values
)

// ProfileFile returns the name of the leader's CPU profile that is scaled to one unit of work.
func (u WorkUnit) ProfileFile() string { return fmt.Sprintf("cpu-per-%s.pb.gz", u) }

// Rate returns the units of work per second that a trial completed.
func (u WorkUnit) Rate(t *Trial) float64 {
	if u == PerMB {
		return t.BytesPerS / 1e6
	}
	return t.OpsPerS
}

// Layer is a part of a server to which CPU time is attributed.
type Layer string

// The layers. Each sample belongs to exactly one.
const (
	LayerSyscalls    Layer = "syscalls"    // the kernel, on behalf of network and file I/O
	LayerScheduler   Layer = "scheduler"   // Go's scheduler, network poller and stack growth
	LayerMemory      Layer = "memory"      // allocation and garbage collection
	LayerGRPC        Layer = "grpc"        // gRPC, HTTP/2 and protobuf
	LayerTLS         Layer = "tls"         // encryption
	LayerCompression Layer = "compression" // gzip and zstd
	LayerTransport   Layer = "transport"   // raftlab's peer transport
	LayerRaft        Layer = "raft"        // the Raft library, the loop that drives it, and its log
	LayerStore       Layer = "store"       // request handlers and the state machine
	LayerUser        Layer = "user"        // packages outside the standard library, raftlab and its dependencies
	LayerGenerator   Layer = "generator"   // the load generator, if it shares the process
	LayerProfiler    Layer = "profiler"    // the overhead of profiling
	LayerOther       Layer = "other"       // everything else
)

// CPUProfile summarizes the CPU profile of a trial's leader, so that reports need not parse it.
type CPUProfile struct {
	// Dir is the directory of the profile, relative to the run directory.
	Dir string `json:"dir"`
	// Shared reports that the profile covers a process with all nodes and the load generator, as
	// with topology=in-process.
	Shared bool `json:"shared,omitempty"`
	// DurationS is the time that the profile covers, in seconds.
	DurationS float64 `json:"duration_s"`
	// CPUS is the sampled CPU time in seconds.
	CPUS float64 `json:"cpu_s"`
	// Samples is the number of samples.
	Samples int64 `json:"samples"`
	// Layers splits Samples by layer.
	Layers map[Layer]int64 `json:"layers"`
	// Functions lists, by name, the functions that were running in any sample, and those that were on
	// the stack in at least 1% of the samples.
	Functions []ProfileFunction `json:"functions"`
}

// ProfileFunction counts the samples of one function.
type ProfileFunction struct {
	// Name includes the import path.
	Name string `json:"name"`
	// Flat counts the samples in which the function itself was running.
	Flat int64 `json:"flat,omitempty"`
	// Cumulative also counts the samples of the functions that it called.
	Cumulative int64 `json:"cum"`
	// Wrapper reports that a single callee accounts for nearly all of Cumulative, or that the
	// function is low-level code that unrelated callers share, such as syscall.Syscall.
	Wrapper bool `json:"wrapper,omitempty"`
}

// LeaderCores returns the number of cores that the leader kept busy during the window, or that the
// process did which it shares with the other nodes. If the leader is unknown, it returns the usage
// of the busiest server. It returns 0 if no usage is known.
func (t *Trial) LeaderCores() float64 {
	if t.WindowS <= 0 {
		return 0
	}
	busiest := 0.0
	for name, p := range t.Processes {
		if t.isLeader(name) {
			return p.CPUS / t.WindowS
		}
		if name != ProcessGenerator {
			busiest = max(busiest, p.CPUS)
		}
	}
	return busiest / t.WindowS
}

// MinLargeValue is the mean size of a value, in bytes, from which curves and profiles relate the work to
// megabytes and not to operations.
const MinLargeValue = 32 << 10
