package lab

// Policy holds the choices in which studies differ. They are independent of each other, and the zero
// value suits a comparison.
type Policy struct {
	Pacing  Pacing
	Lengths LengthPolicy
	Samples SamplePolicy
	Memory  MemoryPolicy
	Ending  Ending
}

// Pacing says how closely an open loop must keep to its schedule. A notable lag of the load generator
// always causes a warning.
type Pacing int

const (
	// OnSchedule counts a trial as late if the lag accounts for most of its p99 latency.
	OnSchedule Pacing = iota
	// StrictlyOnSchedule is like OnSchedule, but a trial is already late at results.NotableLagFraction.
	StrictlyOnSchedule
	// TolerateLag accepts any lag in the p99 latency.
	TolerateLag
)

// LengthPolicy says what determines the warm-up and the window of a trial.
type LengthPolicy int

const (
	// OwnLengths lets slow operations extend each trial on its own.
	OwnLengths LengthPolicy = iota
	// EqualLengths gives a baseline and its variants the same warm-up and window in each repetition:
	// those that the first of them needs.
	EqualLengths
	// BriefLengths is like OwnLengths, but a simulation may end its window before a length that the user chose,
	// and plans no longer a warm-up than its window.
	BriefLengths
)

// SamplePolicy says how many operations a simulated trial counts before its window may end early.
type SamplePolicy int

const (
	// SamplesForP99 counts enough for the p99 of each operation type.
	SamplesForP99 SamplePolicy = iota
	// SamplesForP999 counts enough for the p99.9 of all operations, which takes up to five times as long.
	SamplesForP999
	// SamplesForMean is like SamplesForP99, but does not wait for the tail of a disk, or for a snapshot that only
	// decides a percentile.
	SamplesForMean
)

// MemoryPolicy says how much memory a node gets if its settings have no limit.
type MemoryPolicy int

const (
	// AvailableMemory divides the available memory among the nodes.
	AvailableMemory MemoryPolicy = iota
	// StableMemory limits each node to what it needs in a steady state, so that garbage collection is
	// part of even a short trial. Short slices imply it.
	StableMemory
)

// Ending says how a trial with a whole window ends.
type Ending int

const (
	// FullReadBack reads the written keys back after the window. Canceling the run discards the trial.
	FullReadBack Ending = iota
	// BriefReadBack is like FullReadBack, but reads as few keys as after interleaved slices.
	BriefReadBack
	// Interruptible is like FullReadBack, but canceling the run only cuts the window and the read-back
	// short, unless the load generator is a remote one.
	Interruptible
)
