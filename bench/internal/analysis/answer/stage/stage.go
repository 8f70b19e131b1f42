package stage

import (
	"slices"
	"strings"
)

// Path is the way of a request through the cluster, which divides into stages.
type Path string

// The paths of requests.
const (
	WritePath Path = "write" // of puts and inserts
	GetPath   Path = "get"   // of gets, unless they are stale reads
)

// Paths lists the paths in the order of a report.
var Paths = []Path{WritePath, GetPath}

// Subset selects the requests over which the durations of stages are averaged.
type Subset string

// The subsets of requests.
const (
	AllRequests     Subset = "mean"
	SlowestRequests Subset = "slowest" // the slowest 1%
	// SlowestSmall and SlowestLarge replace SlowestRequests in a load with large values, which would otherwise make
	// up the slowest. A variant has the one whose requests it is ranked by.
	SlowestSmall Subset = "slowest-small"
	SlowestLarge Subset = "slowest-large"
)

// SlowestOf returns the subset with the slowest 1% of the requests of a size class, or of all if size is "".
func SlowestOf(size string) Subset {
	if size == "" {
		return SlowestRequests
	}
	return SlowestRequests + "-" + Subset(size)
}

// Size returns the size class to which the subset is restricted, which is "small", "large" or "".
func (s Subset) Size() string {
	_, size, _ := strings.Cut(string(s), "-")
	return size
}

// Subsets lists the subsets in the order of a report.
var Subsets = []Subset{AllRequests, SlowestRequests, SlowestSmall, SlowestLarge}

// Stage is a part of a [Path]. The stages of a path add up to the latency that the clients see.
type Stage string

// The stages that raftkv's nodes time.
const (
	Queue       Stage = "write/queue"        // from arrival at the leader until proposed
	FlowControl Stage = "write/flow_control" // from then until released to the node that completed the commit
	Replication Stage = "write/replication"  // from then until committed, except for Disk
	Disk        Stage = "write/disk"         // the wait for fsyncs on that node
	Apply       Stage = "write/apply"        // from committed until applied on the leader
	Respond     Stage = "write/respond"      // from applied until the handler has the response

	Confirm Stage = "get/confirm" // from arrival until the leadership is confirmed
	CatchUp Stage = "get/catchup" // from then until the read index is applied
)

// The stages of hosted nodes, which the lab times from the outside.
const (
	Hardware     Stage = "write/hardware"      // the round trips and the fsync of a write that waits for no other
	Chunks       Stage = "write/chunks"        // the further round trips of a write whose chunks are unary RPCs
	BehindChunks Stage = "write/behind_chunks" // the Chunks of the writes that complete while it waits
	Queueing     Stage = "write/queueing"      // whatever the others leave
	Code         Stage = "write/code"          // while no write completes, for longer than links and fsyncs can explain
)

// The stages that no node sees. Each is the difference between the means of two distributions.
const (
	// WriteUnsent and GetUnsent last from the scheduled start of a request until it is sent.
	// They are 0 in a closed loop.
	WriteUnsent Stage = "write/" + unsent
	GetUnsent   Stage = "get/" + unsent
	// WriteClient and GetClient are the rest of a request: the client, its
	// network, gRPC and the handler.
	WriteClient Stage = "write/" + clientRPC
	GetClient   Stage = "get/" + clientRPC
)

// Names that all paths have.
const (
	unsent    = "unsent"
	clientRPC = "client_rpc"
	total     = "total" // the latency that the clients see
)

// knownStages has the stages of each path in their order.
var knownStages = map[Path][]Stage{
	WritePath: {
		WriteUnsent, Queue, FlowControl, Replication, Disk, Apply, Respond,
		Hardware, Chunks, BehindChunks, Queueing, Code, WriteClient,
	},
	GetPath: {GetUnsent, Confirm, CatchUp, GetClient},
}

// Stage returns the stage of the path that the nodes report under the given name.
func (p Path) Stage(name string) Stage { return Stage(string(p) + "/" + name) }

// Unsent returns the path's first stage, in which a request waits to be sent.
func (p Path) Unsent() Stage { return p.Stage(unsent) }

// Remainder returns the path's last stage, which is whatever the others leave.
func (p Path) Remainder() Stage { return p.Stage(clientRPC) }

// Total returns the pseudo-stage that stands for the whole path, as the clients see it.
func (p Path) Total() Stage { return p.Stage(total) }

// Stages returns the stages into which the path can divide, in their order.
func (p Path) Stages() []Stage { return slices.Clone(knownStages[p]) }

// Path returns the path that the stage belongs to.
func (s Stage) Path() Path {
	path, _, _ := strings.Cut(string(s), "/")
	return Path(path)
}

// Name returns the name under which the nodes report the stage.
func (s Stage) Name() string {
	_, name, _ := strings.Cut(string(s), "/")
	return name
}

// IsRemainder reports whether the stage is whatever the others leave.
func (s Stage) IsRemainder() bool { return s.Name() == clientRPC }

// Key returns the key in [answer.VariantSummary.Metrics] of the stage's mean over a subset of the requests.
func (s Stage) Key(subset Subset) string { return string(s) + "/" + string(subset) }
