package answer

import (
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// Problem says what went wrong with one side of a [Comparison]. Kind determines which of the other
// fields are set.
type Problem struct {
	// Kind is the type of the problem.
	Kind ProblemKind `json:"kind"`
	// Error is the first line of the error that a trial recorded.
	Error string `json:"error,omitempty"`
	// Limit says how the variant broke down at the message-size limit.
	Limit *results.Limit `json:"limit,omitempty"`
	// OutOfClients reports that an overload is due to the clients; see [VariantSummary.OutOfClients].
	OutOfClients bool `json:"out_of_clients,omitempty"`
	// Operation is the operation type that ErrorRate refers to, or [results.AllOperations].
	Operation string `json:"operation,omitempty"`
	// ErrorRate is the fraction of the operations that failed.
	ErrorRate float64 `json:"error_rate,omitempty"`
	// FailedTrials is the number of trials that failed or were invalid.
	FailedTrials int `json:"failed_trials,omitempty"`
	// Trials is the number of all trials, including FailedTrials.
	Trials int `json:"trials,omitempty"`
	// SlowStarts counts the repetitions in which either side was an outlier.
	SlowStarts stats.OutlierCounts `json:"slow_starts,omitzero"`
}

// ProblemKind is the type of a [Problem].
type ProblemKind string

// Problems of any comparison.
const (
	// ProblemFailed means that the variant cannot handle the load. Error says why.
	ProblemFailed ProblemKind = "failed"
	// ProblemLimit means that the variant stalls, leaves a follower behind or rejects the values. Limit
	// says which.
	ProblemLimit ProblemKind = "limit"
	// ProblemNotDurable means that the variant acknowledges puts before a quorum has synced them.
	ProblemNotDurable ProblemKind = "not-durable"
	// ProblemUnmeasured means that the variant has no valid trial, because the run was interrupted
	// or the load generator fell behind. Error may say why.
	ProblemUnmeasured ProblemKind = "unmeasured"
	// ProblemOverloaded means that the variant is overloaded, which leaves the metric without a meaning.
	ProblemOverloaded ProblemKind = StatusOverloaded
	// ProblemErrorRate means that the variant's ErrorRate for Operation is above the baseline's.
	ProblemErrorRate ProblemKind = "error-rate"
	// ProblemPercentileFailed means that the compared percentile falls on a failed operation.
	ProblemPercentileFailed ProblemKind = "percentile-failed"
)

// Problems that only the rows of a regression gate have.
const (
	// ProblemBothFailed means that neither side can handle the load. Error is the variant's.
	ProblemBothFailed ProblemKind = "both-failed"
	// ProblemBaselineFailed means that the baseline cannot handle the load. Error says why.
	ProblemBaselineFailed ProblemKind = "baseline-failed"
	// ProblemBaselineOverloaded is ProblemOverloaded for the baseline.
	ProblemBaselineOverloaded ProblemKind = "baseline-overloaded"
	// ProblemBaselinePercentileFailed is ProblemPercentileFailed for the baseline.
	ProblemBaselinePercentileFailed ProblemKind = "baseline-percentile-failed"
	// ProblemFailedTrials means that FailedTrials of the variant's Trials failed. Error says why.
	ProblemFailedTrials ProblemKind = "failed-trials"
	// ProblemSlowStarts means that the variant has, or may have, more SlowStarts than the baseline.
	ProblemSlowStarts ProblemKind = "slow-starts"
	// ProblemNotComparable means that the comparison has a Warning.
	ProblemNotComparable ProblemKind = "not-comparable"
	// ProblemDrift means that the speed of the machine may have set the sides apart; see [results.Group.MayDrift].
	ProblemDrift ProblemKind = "drift"
	// ProblemTooFewRepetitions means that there are too few repetitions for a confidence interval.
	ProblemTooFewRepetitions ProblemKind = "too-few-repetitions"
)
