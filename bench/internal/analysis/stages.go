package analysis

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"gonum.org/v1/gonum/floats"

	"raftlab/bench/internal/results"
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
)

// Subsets lists the subsets in the order of a report.
var Subsets = []Subset{AllRequests, SlowestRequests}

// Stage is a part of a [Path]. The stages of a path add up to the latency that the clients see.
type Stage string

// The stages that raftkv's nodes time.
const (
	StageQueue       Stage = "write/queue"        // from arrival at the leader until proposed
	StageFlowControl Stage = "write/flow_control" // from then until released to the node that completed the commit
	StageReplication Stage = "write/replication"  // from then until committed, except for StageDisk
	StageDisk        Stage = "write/disk"         // the wait for fsyncs on that node
	StageCommit      Stage = "write/commit"       // those three together, where a node of an older release took part
	StageApply       Stage = "write/apply"        // from committed until applied on the leader
	StageRespond     Stage = "write/respond"      // from applied until the handler has the response

	StageConfirm Stage = "get/confirm" // from arrival until the leadership is confirmed
	StageCatchUp Stage = "get/catchup" // from then until the read index is applied
)

// The stages that no node sees. Each is the difference between the means of two distributions.
const (
	// StageWriteUnsent and StageGetUnsent last from the scheduled start of a request until it is sent.
	// They are 0 in a closed loop.
	StageWriteUnsent Stage = "write/" + unsent
	StageGetUnsent   Stage = "get/" + unsent
	// StageWriteClient and StageGetClient are the rest of a request: the client, its
	// network, gRPC and the handler.
	StageWriteClient Stage = "write/" + clientRPC
	StageGetClient   Stage = "get/" + clientRPC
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
		StageWriteUnsent, StageQueue, StageFlowControl, StageReplication, StageDisk, StageCommit, StageApply,
		StageRespond, StageWriteClient,
	},
	GetPath: {StageGetUnsent, StageConfirm, StageCatchUp, StageGetClient},
}

func (p Path) stage(name string) Stage { return Stage(string(p) + "/" + name) }

// recorded returns what a trial has recorded about the path, or nil.
func (p Path) recorded(t *results.Trial) *results.Breakdown {
	switch {
	case t.Stages == nil:
		return nil
	case p == GetPath:
		return t.Stages.Gets
	}
	return t.Stages.Writes
}

// Stages returns the stages into which the path can divide, in their order.
func (p Path) Stages() []Stage { return slices.Clone(knownStages[p]) }

// pathsOf returns the paths whose stages describe an operation type. There are none for scans, or
// for a size class, because the nodes do not tell small requests from large ones.
func pathsOf(op string) []Path {
	switch {
	case results.IsSizeClass(op) || op == "scan":
		return nil
	case op == "put" || op == "insert":
		return []Path{WritePath}
	case op == "get":
		return []Path{GetPath}
	}
	return Paths
}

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

// Key returns the key in [VariantSummary.Metrics] of the stage's mean over a subset of the requests.
func (s Stage) Key(subset Subset) string { return string(s) + "/" + string(subset) }

// isOfSlowestRequests reports whether a metric is the Key of a stage, or the total of a path, for
// SlowestRequests. Which requests those are depends on all trials; see estimateSlowest.
func isOfSlowestRequests(metric string) bool {
	return strings.HasSuffix(metric, "/"+string(SlowestRequests))
}

// StageTime is the mean time that requests spend in a stage.
type StageTime struct {
	Stage  Stage
	MeanNs float64
}

// Breakdown divides the mean latency of some requests among their stages.
type Breakdown struct {
	// Parts are in the order of the path.
	Parts []StageTime
	// TotalNs is the latency that the clients see, or the sum of Parts if ServerOnly is set.
	TotalNs float64
	// ServerOnly reports that the clients did not time these requests, because all of them were parts
	// of read-modify-writes.
	ServerOnly bool
}

// Of returns the time in a stage in nanoseconds, or 0 if there is no such stage. b may be nil.
func (b *Breakdown) Of(stage Stage) float64 {
	if b == nil {
		return 0
	}
	if i := slices.IndexFunc(b.Parts, func(p StageTime) bool { return p.Stage == stage }); i >= 0 {
		return b.Parts[i].MeanNs
	}
	return 0
}

// Largest returns the part that takes the most time.
func (b *Breakdown) Largest() StageTime {
	return slices.MaxFunc(b.Parts, func(a, b StageTime) int { return cmp.Compare(a.MeanNs, b.MeanNs) })
}

// newBreakdown returns the parts that take any time. totalNs is 0 if it is unknown. It returns nil if
// they do not add up to it: a node may have timed a slow
// request that its client has given up on, or that ended outside the window.
func newBreakdown(parts []StageTime, totalNs float64) *Breakdown {
	const tolerance = 0.05
	b := &Breakdown{TotalNs: totalNs, ServerOnly: totalNs == 0}
	sum := 0.0
	for _, part := range parts {
		if part.MeanNs > 0 {
			b.Parts = append(b.Parts, part)
			sum += part.MeanNs
		}
	}
	if b.ServerOnly {
		b.TotalNs = sum
	}
	if sum == 0 || math.Abs(sum/b.TotalNs-1) > tolerance {
		return nil
	}
	return b
}

// Breakdown divides the mean latency of a subset of the variant's requests among the stages, which
// must be the [Path.Stages] of one path. It returns nil if they are unknown or do not add up.
func (v *VariantSummary) Breakdown(stages []Stage, subset Subset) *Breakdown {
	var parts []StageTime
	for _, stage := range stages {
		parts = append(parts, StageTime{Stage: stage, MeanNs: v.Metrics[stage.Key(subset)].Center})
	}
	return newBreakdown(parts, v.Metrics[stages[0].Path().stage(total).Key(subset)].Center)
}

// divide returns the stages of a subset of the requests in b, and their latency as the clients saw it,
// which is 0 if it is unknown. The remainder is negative if the nodes have timed more than that.
func (p Path) divide(b *results.Breakdown, subset Subset) (parts []StageTime, totalNs float64) {
	onNodes := b.Mean
	service := b.Service.MeanNs
	response := b.Response.MeanNs
	if subset == SlowestRequests {
		onNodes = b.Slowest
		service = b.Service.SlowestNs
		response = b.Response.SlowestNs
	}
	if len(onNodes) != len(b.Stages) {
		return nil, 0
	}
	for i, name := range b.Stages {
		parts = append(parts, StageTime{Stage: p.stage(name), MeanNs: onNodes[i]})
	}
	if response == 0 {
		return parts, 0
	}

	parts = slices.Insert(parts, 0, StageTime{Stage: p.stage(unsent), MeanNs: response - service})
	return append(parts, StageTime{Stage: p.stage(clientRPC), MeanNs: service - floats.Sum(onNodes)}), response
}

// addStages records the stages of a trial. They are weighted by the requests that the clients have
// timed, so that they add up to the mean of the merged histogram.
func (s *Samples) addStages(t *results.Trial) {
	for _, path := range Paths {
		b := path.recorded(t)
		if b == nil {
			continue
		}
		for _, subset := range Subsets {
			if subset == SlowestRequests && !hasSlowest(b) {
				continue
			}
			parts, totalNs := path.divide(b, subset)
			if totalNs > 0 {
				parts = append(parts, StageTime{Stage: path.stage(total), MeanNs: totalNs})
			}
			for _, part := range parts {
				s.recordMean(part.Stage.Key(subset), t, part.MeanNs, cmp.Or(b.Response.Count, b.Count))
			}
		}
	}
}
