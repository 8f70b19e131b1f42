package overview

import (
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
)

// The IDs of the parts that other code refers to.
const (
	ThroughputID = "throughput"
	ChunkSizeID  = "chunk-size"
	MixedSizesID = "mixed-sizes"
	SettingsID   = "settings"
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
	{ID: ChunkSizeID, Experiment: "chunk-size-short", Pointless: pointlessChunkSizes, sections: chunkSizeSections},
	{ID: MixedSizesID, Experiment: "mixed-sizes-short", Pointless: pointlessMixedSizes, sections: mixedSizesSections},
	{ID: SettingsID, Experiment: "settings-short", Pointless: pointlessSettings, sections: settingsSections},
}
