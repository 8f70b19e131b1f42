package answer

import (
	"slices"

	"raftlab/bench/internal/stats"
)

// Gate is the evaluation of a regression gate, which typically compares a new build with the
// old one under several loads.
type Gate struct {
	// Status is the outcome of the gate as a whole.
	Status GateStatus
	// MaxRegression is the largest acceptable loss: 0.05 is 5%.
	MaxRegression float64
	// Rows has one comparison per load. A mixed load is followed by its operation types. If all loads
	// use the same metric, the last row is their geometric mean. The mean is more precise than a
	// single load, so it can detect a regression earlier. It never passes a build, because gains under
	// some loads could hide a loss under another.
	Rows []GateRow
	// Violations are the consistency violations of variants whose baselines have none.
	Violations []string
	// Incomplete reports whether the run was interrupted or is still in progress.
	Incomplete bool
	// DependsOnMachine reports whether the load of the machine may have affected any variant.
	DependsOnMachine bool
	// Compared is [ComparedWithoutCPU] if that is all that some variants could differ in, and "" otherwise.
	Compared string
	// SlowStarts counts, over all loads, the freshly started clusters that were outliers. Like the
	// geometric mean, it can fail a build but not pass it.
	SlowStarts stats.OutlierCounts
	// TooFewStarts reports whether some load had too few repetitions to rule out rare slow starts.
	TooFewStarts bool
}

// ComparedWithoutCPU is what a gate compares if computing takes no time; see [results.Variant.HasFreeCPU].
const ComparedWithoutCPU = "the time spent on links, disks and timers"

// NeedsRepetitions reports whether the gate is still open and more repetitions could decide it.
// They cannot if a row has a warning.
func (g *Gate) NeedsRepetitions() bool {
	if g.Status == GatePassed {
		return g.TooFewStarts
	}
	hasWarning := slices.ContainsFunc(g.Rows, func(row GateRow) bool { return row.Warning != nil })
	return g.Status == GateInconclusive && !hasWarning
}

// GateRow is one comparison of a [Gate] with its limit.
type GateRow struct {
	Comparison

	// Status is the outcome of the row.
	Status GateStatus `json:"gate"`
	// MaxLoss is the one-sided confidence bound that is compared with the limit: 0.02 is 2%. It is nil if
	// there are too few repetitions.
	MaxLoss *float64 `json:"max_loss,omitempty"`
}

// GateStatus is the outcome of a regression gate, or of one of its rows.
type GateStatus string

// Outcomes of a regression gate.
const (
	// GatePassed means that a loss above the limit is ruled out under every load.
	GatePassed GateStatus = "passed"
	// GateRegression means that a variant is significantly worse than its baseline, or that it
	// violated consistency.
	GateRegression GateStatus = "regression"
	// GateInconclusive means that a loss above the limit is neither shown nor ruled out.
	GateInconclusive GateStatus = "inconclusive"
	// GateNotCompared means that no baseline worked, so the run says nothing about the variants.
	GateNotCompared GateStatus = "not compared"
)
