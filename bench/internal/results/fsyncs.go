package results

import "raftlab/bench/internal/results/param"

// FsyncKind says how long the emulated fsyncs of a node take.
type FsyncKind int

// The kinds of fsyncs.
const (
	NoEmulatedFsyncs FsyncKind = iota // the node has no WAL, or no disk-delay
	ConstantFsyncs                    // each takes disk-delay
	VaryingFsyncs                     // disk-delay-p99 exceeds disk-delay
)

// Fsyncs returns the kind of each node's fsyncs, beginning with node 1.
func (v *Variant) Fsyncs() []FsyncKind {
	kinds := make([]FsyncKind, v.nodeCount())
	for i := range kinds {
		id := uint64(i + 1)
		switch mean := param.DiskDelay.OfNode(v.Config, id); {
		case mean == 0, param.Storage.OfNode(v.Config, id) != param.StorageWAL.Value:
		case param.DiskDelayP99.OfNode(v.Config, id) > mean:
			kinds[i] = VaryingFsyncs
		default:
			kinds[i] = ConstantFsyncs
		}
	}
	return kinds
}
