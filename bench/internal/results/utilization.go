package results

import (
	"cmp"
	"slices"
)

// ResourceKind is a kind of resource that can limit throughput. The kinds other than CPUs are named by
// the counters in which the nodes report their busy times.
type ResourceKind string

// The kinds of resources.
const (
	// ResourceCPU is the cores that the nodes and the load generator share. Other programs don't count.
	ResourceCPU ResourceKind = "cpu"
	// ResourceGeneratorCPU is the load generator's cores, if the nodes may have others.
	ResourceGeneratorCPU ResourceKind = "generator-cpu"
	// ResourceNodeCPU is the cores of one simulated node.
	ResourceNodeCPU ResourceKind = "node-cpu"
	// ResourceNIC is the sending side of a node's emulated network interface.
	ResourceNIC ResourceKind = "nic"
	// ResourceLink is one direction of an emulated link that has a bandwidth.
	ResourceLink ResourceKind = "link"
	// ResourceDiskBandwidth is the bandwidth of a node's emulated disk. Its fsyncs have no utilization,
	// because group commit keeps any disk busy; see [MetricWritesPerFsync].
	ResourceDiskBandwidth ResourceKind = "disk_bandwidth"
)

// ResourceKinds lists the kinds in the order of a report.
var ResourceKinds = []ResourceKind{
	ResourceCPU, ResourceGeneratorCPU, ResourceNodeCPU, ResourceNIC, ResourceLink, ResourceDiskBandwidth,
}

// Resource identifies a resource of a trial.
type Resource struct {
	Kind ResourceKind `json:"kind"`
	Node uint64       `json:"node,omitempty"` // the node that has it, or 0 for the cores of a machine
	Peer uint64       `json:"peer,omitempty"` // the node to which a link leads
}

// Utilization says how busy a resource was.
type Utilization struct {
	Resource
	// Busy is the fraction of the time for which it was busy, from 0 to 1.
	Busy float64 `json:"busy"`
}

// Utilizations lists the utilization of some resources.
type Utilizations []Utilization

// Of returns the entries of one kind in a new slice, with the busiest first.
func (all Utilizations) Of(kind ResourceKind) Utilizations {
	ofKind := slices.DeleteFunc(slices.Clone(all), func(u Utilization) bool { return u.Kind != kind })
	slices.SortFunc(ofKind, func(a, b Utilization) int {
		return cmp.Or(cmp.Compare(b.Busy, a.Busy), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Peer, b.Peer))
	})
	return ofKind
}

// ByKind returns the result of [Utilizations.Of] for each of [ResourceKinds] that has any entries.
func (all Utilizations) ByKind() []Utilizations {
	var groups []Utilizations
	for _, kind := range ResourceKinds {
		if ofKind := all.Of(kind); len(ofKind) > 0 {
			groups = append(groups, ofKind)
		}
	}
	return groups
}

// limitByCounter names the setting behind each counter of a limit that makes something wait, splits it
// or rejects it. log-retention does none of these, and every log reaches it sooner or later. TCP's
// congestion window has no setting, and the window of a client's stream depends on both grpc-window and
// memory-limit, so those two limits have names of their own.
var limitByCounter = map[string]string{
	"admission_size_reached":       "admission-bytes",
	"append_size_reached":          "append-size",
	"merged_append_size_reached":   "append-size",
	CounterAttemptTimeouts:         "attempt-timeout",
	"batch_count_reached":          "batch-count",
	"batch_size_reached":           "batch-size",
	"chunk_size_reached":           "chunk-size",
	CounterPacedChunks:             "chunk-size",
	"snapshot_chunk_size_reached":  "chunk-size",
	"client_window_reached":        "client window",
	"congestion_window_reached":    "congestion window",
	"grpc_window_reached":          "grpc-window",
	"inflight_size_reached":        "inflight-bytes",
	"inflight_messages_reached":    "inflight-messages",
	"inflight_read_rounds_reached": "inflight-read-rounds",
	"linger_reached":               "linger",
	"max_message_size_reached":     "max-message-size",
	"response_size_reached":        "max-request-size",
	"snapshot_rate_reached":        "snapshot-rate",
	"tcp_buffer_reached":           "tcp-buffer",
}

// LimitCountedBy returns the name of the limit that one of [Trial.Counters] counts, or "". Most limits
// are named after their setting.
func LimitCountedBy(counter string) string { return limitByCounter[counter] }
