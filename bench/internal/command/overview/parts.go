package overview

import "time"

// Part is one run of an overview. What is particular to it is in its experiment.
type Part struct {
	// ID is the name of its run directory, and the anchor of its section.
	ID string
	// Experiment is the name of a built-in experiment.
	Experiment string
	// RecordedTime is how long it once took with its defaults on two cores. It serves only the ETA.
	RecordedTime time.Duration
}

// Parts lists the parts of an overview, in the order in which they are measured and shown.
var Parts = []Part{
	{ID: "throughput", Experiment: "throughput-short", RecordedTime: 40 * time.Second},
	{ID: "batching", Experiment: "batching-short", RecordedTime: 28 * time.Second},
	{ID: "message-limit", Experiment: "message-limit-short", RecordedTime: 4 * time.Second},
	{ID: "chunking", Experiment: "chunking-short", RecordedTime: 4 * time.Second},
	{ID: "chunk-size", Experiment: "chunk-size-short", RecordedTime: 38 * time.Second},
}
