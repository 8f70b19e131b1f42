package overview

import (
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
)

// The IDs of the parts that other code refers to.
const (
	ThroughputID = "throughput"
	BatchingID   = "batching"
	ChunkingID   = "chunking"
	ChunkSizeID  = "chunk-size"
	MixedSizesID = "mixed-sizes"
)

// Part is one run of an overview, and the way in which it is presented.
type Part struct {
	// ID is the name of its run directory, and the ID of the section with its table.
	ID string
	// Experiment is the name of a built-in experiment.
	Experiment string
	// Pointless says why the user's settings leave the part nothing to show, or returns "". It is nil
	// for a part that suits any settings.
	Pointless func(*experiment.Matrix) string

	// sections presents the run.
	sections func(*report.Report) []doc.Section
}

// Parts lists the parts of an overview, in the order in which they are measured and shown.
var Parts = []Part{
	{ID: ThroughputID, Experiment: "throughput", sections: throughputSections},
	{ID: BatchingID, Experiment: "batching-short", Pointless: pointlessBatching, sections: batchingSections},
	{ID: ChunkingID, Experiment: "chunking-short", Pointless: pointlessChunking, sections: chunkingSections},
	{ID: ChunkSizeID, Experiment: "chunk-size-short", Pointless: pointlessChunkSizes, sections: chunkSizeSections},
	{ID: MixedSizesID, Experiment: "mixed-sizes-short", Pointless: pointlessMixedSizes, sections: mixedSizesSections},
}

// keepsOwnLoad is the reason to skip a part if the user has set one of the conditions on which it
// depends, and otherwise "". full is the experiment that the part abridges.
func keepsOwnLoad(m *experiment.Matrix, full string, conditions ...string) string {
	for _, name := range conditions {
		if m.IsExplicit(name) {
			return `it has its own conditions; to change ` + name + `, use "raftbench run ` + full + `"`
		}
	}
	return ""
}
