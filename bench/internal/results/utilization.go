package results

import (
	"cmp"
	"slices"

	"raftlab/internal/xslices"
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

// minSaturation is the utilization from which a resource counts as a bottleneck.
const minSaturation = 0.85

// IsSaturated reports whether the resource was busy enough to be a bottleneck.
func (u Utilization) IsSaturated() bool { return u.Busy >= minSaturation }

// Utilizations lists the utilization of some resources.
type Utilizations []Utilization

// Of returns the entries of one kind in a new slice, with the busiest first.
func (all Utilizations) Of(kind ResourceKind) Utilizations {
	ofKind := xslices.Filter(all, func(u Utilization) bool { return u.Kind == kind })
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
