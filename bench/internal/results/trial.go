package results

import (
	"fmt"
	"slices"
	"time"

	"raftlab/bench/internal/results/warning"
)

// The kinds of trials.
const (
	// TrialMeasured is a regular trial, whose results go into the metrics of its variant.
	TrialMeasured = "measured"
	// TrialProfile is an extra trial that captures pprof profiles. No metric includes it.
	TrialProfile = "profile"
)

// Outcome says whether the results of a trial are valid.
type Outcome string

// The outcomes of a trial, from best to worst.
const (
	// OutcomeOK means that the results are valid.
	OutcomeOK Outcome = "ok"
	// OutcomeLate means that the load generator fell too far behind its schedule, usually so far
	// that its lag accounts for most of the p99 latency. This can only inflate the response times.
	OutcomeLate Outcome = "late"
	// OutcomeEmpty means that the target was serving, but the window was too short for any operation
	// to complete in it.
	OutcomeEmpty Outcome = "empty"
	// OutcomeInvalid means that the results cannot be trusted.
	OutcomeInvalid Outcome = "invalid"
	// OutcomeFailed means that the variant could not handle the workload, as with chunking=none and
	// values that exceed the maximum message size.
	OutcomeFailed Outcome = "failed"
)

// NotableLagFraction is the value of [Trial.LagFraction] above which the lag of the load generator
// may affect a conclusion.
const NotableLagFraction = 0.1

// Trial is one measurement of one variant. Unless noted otherwise, its fields cover the measurement
// window, which excludes the warm-up before it and the drain after it.
type Trial struct {
	// Variant is the ID of the variant.
	Variant string `json:"variant"`
	// Repetition counts from 1. It is 0 for the extra trials.
	Repetition int `json:"repetition"`
	// Attempt is the number of times that the trial's batch had been measured before.
	Attempt int `json:"attempt,omitempty"`
	// Superseded reports that the batch was measured again. No metric includes such a trial, but its
	// failures count.
	Superseded bool `json:"superseded,omitempty"`
	// Kind is TrialMeasured or TrialProfile.
	Kind string `json:"kind"`
	// Started is the wall-clock time at which the trial started.
	Started time.Time `json:"started"`
	// Outcome says whether the results are valid.
	Outcome Outcome `json:"outcome"`
	// Problem explains an outcome other than OutcomeOK.
	Problem string `json:"problem,omitempty"`
	// Limit is set if the trial failed because the load exceeded the message-size limit, or because a
	// follower did not keep up.
	Limit *Limit `json:"limit,omitempty"`
	// Warnings describe anomalies that do not invalidate the trial.
	Warnings warning.List `json:"warnings,omitempty"`

	// LoadS is how long the servers had been under the trial's load at the end of the window, in
	// seconds. It includes the warm-up, but not the time between slices.
	LoadS float64 `json:"load_s,omitempty"`

	// WindowS is the length of the measurement window in seconds.
	WindowS float64 `json:"window_s"`
	// AdaptedWindowS is the length that has replaced the planned window, or 0. Slow operations extend a
	// window, and a simulation or the end of a catch-up shortens it.
	AdaptedWindowS float64 `json:"extended_window_s,omitempty"`
	// Operations is the number of acknowledged operations.
	Operations uint64 `json:"operations"`
	// Errors is the number of operations that returned an error.
	Errors uint64 `json:"errors"`
	// ErrorsByCode breaks Errors down by the name of the gRPC status code.
	ErrorsByCode map[string]uint64 `json:"errors_by_code,omitempty"`
	// ShortSliceErrors is the number of operations that returned an error in short slices, which are
	// not part of the window.
	ShortSliceErrors uint64 `json:"short_slice_errors,omitempty"`
	// Unfinished is the number of operations that were still in flight at the end of the drain.
	// They are acceptable only in a trial that injects faults.
	Unfinished uint64 `json:"unfinished,omitempty"`
	// Backlog is the number of operations that an overloaded trial or one with faults had no time left
	// for, although the cluster was serving. They count neither as failed nor in the latencies.
	Backlog uint64 `json:"backlog,omitempty"`
	// Overloaded reports that a trial of a rate curve did not keep up with its rate. Its latencies are
	// lower bounds, because they would have kept growing.
	Overloaded bool `json:"overloaded,omitempty"`
	// OpsPerS is the throughput in acknowledged operations per second. It is about Operations
	// divided by WindowS, unless the trial has ShortSlices; see "Accounting" in package load.
	OpsPerS float64 `json:"ops_per_s"`
	// BytesPerS is the throughput in bytes of acknowledged values per second, prorated like
	// OpsPerS.
	BytesPerS float64 `json:"bytes_per_s"`
	// EdgeOperations is what prorating adds to the operations of each type and of AllOperations,
	// with each class prorated on its own. It determines the shares of the types in OpsPerS.
	EdgeOperations map[string]float64 `json:"edge_operations,omitempty"`
	// Reads counts what the gets and scans returned.
	Reads Reads `json:"reads,omitzero"`
	// Response holds the response times, which are measured from the scheduled start of each
	// operation to avoid coordinated omission. The keys are AllOperations and the operation types
	// that occurred: put, get, scan, insert and rmw and, with large-value-size, also small, large,
	// small-put and so on.
	Response map[string]Latency `json:"response"`
	// Service holds the service times, which are measured from the actual start of each operation.
	Service map[string]Latency `json:"service"`
	// LagFraction is the fraction of the p99 response time that is due to the load generator's own
	// lag. It is 0 in a closed loop, and in experiments that measure downtime or catch-up.
	LagFraction float64 `json:"lag_fraction,omitempty"`
	// Histograms holds the histograms of the response times, for AllOperations and, if the load has
	// several, for each operation type. Only measured trials have them.
	Histograms map[string]*Histogram `json:"histograms,omitempty"`

	// ShortSlices is set if the trial was measured mostly in short time slices. Its window then
	// consists of its long slices only.
	ShortSlices *ShortSlices `json:"short_slices,omitempty"`

	// Series is the time series of the window, with one point per interval.
	Series []Point `json:"series,omitempty"`
	// FollowerLags has a time series for each follower. It is nil at --endpoints, and if the nodes
	// report no applied index.
	FollowerLags []FollowerLag `json:"follower_lags,omitempty"`
	// LeaderChanges lists the changes up to the end of the window. They are unknown in the same cases.
	LeaderChanges []LeaderChange `json:"leader_changes,omitempty"`
	// Activity says what the nodes did during the window. Only measured trials of raftkv have it, and
	// not if they ran in time slices or at --endpoints.
	Activity []NodeActivity `json:"activity,omitempty"`
	// Stopped reports that an interrupt ended the trial early.
	Stopped bool `json:"stopped,omitempty"`

	// Events lists the injected faults and their consequences.
	Events []Event `json:"events,omitempty"`
	// CatchUpS is the longest time that a joining or returning node took to catch up, in seconds.
	// For a joining node it counts from the request to add it. It is 0 if there was no such node.
	CatchUpS float64 `json:"catch_up_s,omitempty"`
	// CatchUpTraffic is nil unless all these nodes caught up and the leader counted their traffic.
	CatchUpTraffic *CatchUpTraffic `json:"catch_up_traffic,omitempty"`
	// CatchUpUsage describes the longest catch-up. It is nil with [FocusLoad], and if a paused node
	// prevented the measurement.
	CatchUpUsage *CatchUpUsage `json:"catch_up_usage,omitempty"`
	// SnapshotP99Ns is the p99 of the operations that were due while a node was sending a snapshot, or
	// 0; see [Trial.SetSnapshotLatency].
	SnapshotP99Ns int64 `json:"snapshot_p99_ns,omitempty"`
	// SnapshotHistogram holds the response times of these operations.
	SnapshotHistogram *Histogram `json:"snapshot_histogram,omitempty"`
	// Join describes the catch-up of a node that joined a store with data, or of the slowest one if
	// there were several. It is nil if there was none.
	Join *Join `json:"join,omitempty"`
	// DowntimeNs is the longest time in which operations were waiting or failing and none succeeded,
	// after the first event or, without events, in the whole window. Under a mixed load, it is at least
	// as long as each entry of DowntimeByOperation. It is recorded only in experiments that have events.
	DowntimeNs int64 `json:"downtime_ns,omitempty"`
	// DowntimeStartS is when that time began, in seconds since the start of the window.
	DowntimeStartS float64 `json:"downtime_start_s,omitempty"`
	// DowntimeByOperation holds, for each operation type of a mixed load, the longest time from
	// sending such an operation until any of them succeeded, in nanoseconds. It is at least the
	// downtime of all types together.
	DowntimeByOperation map[string]int64 `json:"downtime_by_operation_ns,omitempty"`
	// LeaderlessNs is the longest time from the loss of a leader until another node became leader.
	// It is 0 if no leader was lost.
	LeaderlessNs int64 `json:"leaderless_ns,omitempty"`
	// LongestRPCNs is the duration of the longest RPC between nodes within the window, including the
	// chunks of snapshots. It is 0 without peer-transport=unary.
	LongestRPCNs int64 `json:"longest_rpc_ns,omitempty"`
	// CensoredMetrics lists the keys of the metrics whose values are only bounds, such as the downtime
	// of a service that had not recovered when the trial stopped waiting. The value of a time is a
	// lower bound, and that of a rate an upper bound.
	CensoredMetrics []string `json:"censored_metrics,omitempty"`

	// AckedKeys is the number of keys with an acknowledged operation, including the warm-up and the
	// drain.
	AckedKeys int `json:"acked_keys"`
	// VerifiedKeys is the number of keys that were read back after the window.
	VerifiedKeys int `json:"verified_keys"`
	// LostKeys is the number of these keys that lacked their last acknowledged write.
	LostKeys int `json:"lost_keys,omitempty"`
	// Unverified says why other keys could not be read back.
	Unverified string `json:"unverified,omitempty"`
	// Histories is the result of the linearizability check (--verify).
	Histories *HistoryCheck `json:"histories,omitempty"`
	// Violations lists the consistency violations that the read-back or the linearizability check
	// found.
	Violations []string `json:"violations,omitempty"`

	// Processes holds the resource usage of each process. The keys are "node1", "node2" and so on;
	// ProcessGenerator; or ProcessShared. A simulated trial has only the CPU time of the nodes with cores.
	Processes map[string]Process `json:"processes,omitempty"`
	// HostSpeed is how many standard cores one core of the machine was worth, on average over a whole simulated
	// trial. The CPU times in Processes have been scaled by it. It is 0 in real time and if computing is free, and
	// exactly 1 if the CPU clock was too coarse to measure it.
	HostSpeed float64 `json:"host_speed,omitempty"`
	// Counters holds the increase of each counter, summed over all nodes.
	Counters map[string]uint64 `json:"counters,omitempty"`
	// Utilization has the busiest resource of each kind, as far as that is known.
	Utilization Utilizations `json:"utilization,omitempty"`
	// Oversized is nil with a strategy that cuts entries in advance, and for servers that
	// the run did not start.
	Oversized *OversizedAppends `json:"oversized_appends,omitempty"`
	// Stages holds the histograms of the nodes. It is nil if no node responded.
	Stages *Stages `json:"stages,omitempty"`
	// Logs lists the files that hold the end of each server's output, relative to the run directory.
	// Only a failed or invalid trial has them.
	Logs []string `json:"logs,omitempty"`
	// Hlog is the name of the HdrHistogram log, relative to the run directory.
	Hlog string `json:"hlog,omitempty"`
	// Recording is the name of the file with a stretch of the messages, relative to the run directory.
	Recording string `json:"recording,omitempty"`
	// Appends summarizes that stretch.
	Appends Appends `json:"appends,omitzero"`
	// Profiles lists the names of the pprof files and execution traces, relative to the run directory.
	Profiles []string `json:"profiles,omitempty"`
	// LeaderProfile summarizes the leader's CPU profile. It is set only in [Run.ProfiledTrials],
	// and only if [Run.ProfileKind] is ProfileCPU.
	LeaderProfile *CPUProfile `json:"leader_profile,omitempty"`
	// NoLeaderProfile says why such a trial has no LeaderProfile.
	NoLeaderProfile string `json:"no_leader_profile,omitempty"`
}

// Failed returns the number of operations that returned an error or never finished.
func (t *Trial) Failed() uint64 { return t.Errors + t.Unfinished }

// SeriesInWindow returns the part of a trial's time series that lies within the measurement window. It
// leaves out the drain and a truncated last interval. The result aliases t.Series.
func (t *Trial) SeriesInWindow() []Point {
	points := t.Series
	for len(points) > 1 {
		interval := points[1].OffsetS
		if points[len(points)-1].OffsetS+0.9*interval <= t.WindowS {
			break
		}
		points = points[:len(points)-1]
	}
	return points
}

// FilePrefix returns the beginning of the names of the trial's files, such as v01-r2.
func (t *Trial) FilePrefix() string {
	prefix := fmt.Sprintf("%s-%s%d", t.Variant, t.Kind, t.Repetition)
	if t.Kind == TrialMeasured {
		prefix = fmt.Sprintf("%s-r%d", t.Variant, t.Repetition)
	}
	if t.Attempt > 0 {
		prefix += fmt.Sprint("-retry", t.Attempt)
	}
	return prefix
}

// Censored reports whether the trial's value of a metric is only a bound.
func (t *Trial) Censored(metric string) bool {
	return slices.Contains(t.CensoredMetrics, metric) || t.Overloaded && MetricByKey(metric).isResponseTime()
}

// Downgrade appends a problem to t.Problem and sets the outcome, unless it is already worse.
func (t *Trial) Downgrade(outcome Outcome, problem string) {
	bySeverity := []Outcome{OutcomeOK, OutcomeLate, OutcomeEmpty, OutcomeInvalid, OutcomeFailed}
	if slices.Index(bySeverity, outcome) > slices.Index(bySeverity, t.Outcome) {
		t.Outcome = outcome
	}
	if t.Problem != "" {
		t.Problem += "; "
	}
	t.Problem += problem
}

// isLeader reports whether a process was the leader throughout the window.
func (t *Trial) isLeader(process string) bool {
	return t.Stages != nil && process == fmt.Sprint("node", t.Stages.Leader)
}

// ShortSlices describes the short time slices of a trial. They determine the ratios between the
// OpsPerS of the trials in a group, whereas the group's long slices determine their geometric mean.
type ShortSlices struct {
	// Group identifies the trials that were interleaved with each other.
	Group int `json:"group"`
	// Count is the number of short slices.
	Count int `json:"count"`
	// LogVariance is the variance of the natural logarithm of OpsPerS, estimated from the slices.
	LogVariance float64 `json:"log_variance"`
}

// Join is the catch-up of a node that started empty.
type Join struct {
	// Keys is the number of keys in the leader's store at the index that the node had to reach.
	Keys uint64 `json:"keys"`
	// ValueBytes is the size of their values. Overwritten values, keys and framing don't count.
	ValueBytes uint64 `json:"value_bytes"`
	// Seconds is the node's catch-up time.
	Seconds float64 `json:"seconds"`
}

// KeysPerS returns the rate of the catch-up in keys per second.
func (j *Join) KeysPerS() float64 { return float64(j.Keys) / j.Seconds }

// BytesPerS returns the rate of the catch-up in bytes of values per second.
func (j *Join) BytesPerS() float64 { return float64(j.ValueBytes) / j.Seconds }

// Event is something that happened to the cluster during a trial: either a planned action, such as
// killing a node, or a consequence, such as a node catching up.
type Event struct {
	// OffsetS is the time since the start of the window, in seconds.
	OffsetS float64 `json:"offset_s"`
	// Description says what happened.
	Description string `json:"description"`
	// Action is the planned action, such as "kill". It is empty for a consequence.
	Action string `json:"action,omitempty"`
	// FailedAction is set in the consequence that the cluster did not carry out a planned action.
	FailedAction string `json:"failed_action,omitempty"`
	// Node is the ID of the node that the action applied to. It is 0 for a consequence.
	Node uint64 `json:"node,omitempty"`
	// Peer is the node from which a partial partition has separated Node, and otherwise 0.
	Peer uint64 `json:"peer,omitempty"`
}

// Point is one interval of a trial's time series.
type Point struct {
	OffsetS    float64 `json:"offset_s"`   // seconds since the start of the window
	Operations uint64  `json:"operations"` // acknowledged operations
	Errors     uint64  `json:"errors"`     // operations that returned an error
	P50Ns      int64   `json:"p50_ns"`     // median latency
	P99Ns      int64   `json:"p99_ns"`     // 99th percentile latency
	MaxNs      int64   `json:"max_ns"`     // maximum latency
}

// Keys of Trial.Processes for processes other than servers.
const (
	// ProcessGenerator is the load generator.
	ProcessGenerator = "generator"
	// ProcessShared is a process that runs both the load generator and the nodes.
	ProcessShared = "process"
)

// Process is the resource usage of a process during the measurement window.
type Process struct {
	CPUS        float64 `json:"cpu_s"`                 // CPU time in seconds
	RSSBytes    uint64  `json:"rss_bytes"`             // peak RSS
	HeapBytes   uint64  `json:"heap_bytes"`            // live heap after the last GC cycle
	AllocBytes  uint64  `json:"alloc_bytes"`           // bytes allocated
	AllocCount  uint64  `json:"alloc_count"`           // objects allocated
	Unavailable bool    `json:"unavailable,omitempty"` // the usage could not be read
}

// HistoryCheck is the result of checking histories for linearizability (--verify).
type HistoryCheck struct {
	// Keys is the number of keys whose history was recorded.
	Keys int `json:"keys"`
	// Operations is the number of operations in these histories.
	Operations int `json:"operations"`
	// Indeterminate is the number of these operations whose outcome is unknown.
	Indeterminate int `json:"indeterminate"`
	// Inconclusive is the number of histories for which the checker timed out.
	Inconclusive int `json:"inconclusive,omitempty"`
	// Nonlinearizable is the number of histories that are not linearizable.
	Nonlinearizable int `json:"nonlinearizable,omitempty"`
	// Files lists the files in the run directory that hold the non-linearizable histories and their
	// visualizations.
	Files []string `json:"files,omitempty"`
}

// IsMostlyIndeterminate reports whether most operations have an unknown outcome. Such an operation
// fits into any order, so that passing the check means little. h may be nil.
func (h *HistoryCheck) IsMostlyIndeterminate() bool {
	return h != nil && 2*h.Indeterminate > h.Operations
}
