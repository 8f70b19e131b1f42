package results

// This file describes what happens when the load exceeds the limit on messages between nodes.

// Limit says how a variant's replication broke down, usually at the message-size limit. Unlike
// other failures, that is a property of its settings, and therefore a result of the experiment.
type Limit struct {
	// Kind is what happened.
	Kind LimitKind `json:"kind"`
	// Bytes is the size that was exceeded. Each kind documents its meaning.
	Bytes uint64 `json:"bytes"`
	// AppendSize is a value of append-size that avoids a limit of the kind LimitStalls, if one is known.
	AppendSize uint64 `json:"append_size,omitempty"`
}

// LimitKind is the type of a [Limit].
type LimitKind string

// Kinds of limits.
const (
	// LimitStalls means that replication stopped, because the leader keeps building an append that
	// exceeds the follower's receive limit of Bytes.
	LimitStalls LimitKind = "stalls"
	// LimitFollowerStalls means that a follower was behind and not advancing when the trial ended, for
	// a reason that only the servers know. Bytes is 0, and the trial's Problem has the details.
	LimitFollowerStalls LimitKind = "follower-stalls"
	// LimitFollowerFallsBehind is like LimitFollowerStalls for a follower that advances, but whose lag
	// keeps growing, or that needs one snapshot after another.
	LimitFollowerFallsBehind LimitKind = "follower-falls-behind"
	// LimitNoCatchUp is LimitFollowerFallsBehind for a node that has joined or returned, and has not
	// caught up since.
	LimitNoCatchUp LimitKind = "no-catch-up"
	// LimitRejectsValues means that the leader rejected the puts, because values of more than about
	// Bytes do not fit into one message.
	LimitRejectsValues LimitKind = "rejects-values"
)

// IsAboutFollower reports whether a follower did not keep up while the quorum carried on. l may be nil.
func (l *Limit) IsAboutFollower() bool {
	return l != nil && (l.Kind == LimitFollowerStalls || l.Kind == LimitFollowerFallsBehind || l.Kind == LimitNoCatchUp)
}

// LimitOf returns the Limit that a measured trial of a variant ran into, or nil.
func (r *Run) LimitOf(variantID string) *Limit {
	for _, t := range r.AttemptsOf(variantID, TrialMeasured) {
		if t.Limit != nil {
			return t.Limit
		}
	}
	return nil
}

// OversizedAppends counts the appends that exceeded a follower's receive limit. It covers the whole
// life of a cluster, because chunking=reactive learns the limit once, usually during the warm-up.
type OversizedAppends struct {
	// Retried is the number that a follower rejected, and that the leader then sent in chunks.
	Retried uint64 `json:"retried"`
	// Dropped is the number that the leader did not send.
	Dropped uint64 `json:"dropped"`
}

// CatchUpTraffic is what the leader sent to joining or restarted nodes until they had caught up.
type CatchUpTraffic struct {
	// Messages is the number of gRPC messages with log entries. It does not include snapshots.
	Messages uint64 `json:"messages"`
	// ResentBytes is the size of the entries that had been sent to the same node before.
	ResentBytes uint64 `json:"resent_bytes"`
}

// Keys in Trial.Counters.
const (
	CounterAppends          = "peer_appends"                     // Raft messages with log entries
	CounterAppendChunks     = "peer_append_chunks"               // gRPC messages that carried them
	CounterAppendEntries    = "peer_append_entries"              // log entries in them
	CounterRejectedTooLarge = "peer_messages_rejected_too_large" // by the receiver
	CounterDroppedTooLarge  = "peer_messages_dropped_too_large"  // by the sender

	CounterCommands       = "commands_proposed"
	CounterReads          = "reads"           // those that need a ReadIndex round
	CounterSnapshotsTaken = "snapshots_taken" // for followers
	CounterSnapshotsSaved = "snapshots_saved" // to disk
	CounterElections      = "elections_won"

	CounterSnapshotsInstalled = "snapshots_installed" // received from a leader
)

// The keys of the metrics that describe chunking.
const (
	MetricEntriesPerAppend = "entries/append"
	MetricChunksPerAppend  = "chunks/append"
	MetricRetriedAppends   = "retried-appends"
	MetricDroppedAppends   = "dropped-appends"
	MetricCatchUpMessages  = "catch-up-messages"
	MetricCatchUpResent    = "catch-up-resent-B"
)

// chunkingMetrics describe how the log entries were carried to the followers.
var chunkingMetrics = []Metric{
	{
		Key:      MetricEntriesPerAppend,
		Name:     "entries/append",
		Title:    "log entries per Raft append",
		Quantity: "append length",
		Unit:     UnitCount,
		Rule:     perAppend(CounterAppendEntries),
	},
	{
		Key:   MetricChunksPerAppend,
		Name:  "chunks/append",
		Title: "gRPC messages per Raft append",
		Unit:  UnitRatio,
		Rule:  perAppend(CounterAppendChunks),
	},
	{
		Key:   MetricRetriedAppends,
		Name:  "appends retried",
		Title: "appends per cluster that were rejected as too large and retried in chunks",
		Unit:  UnitCount,
		Rule: perTrial(func(t *Trial) (float64, bool) {
			return float64(orZero(t.Oversized).Retried), t.Oversized != nil
		}),
	},
	{
		Key:   MetricDroppedAppends,
		Name:  "appends dropped",
		Title: "appends per cluster that were too large to be sent",
		Unit:  UnitCount,
		Rule: perTrial(func(t *Trial) (float64, bool) {
			return float64(orZero(t.Oversized).Dropped), t.Oversized != nil
		}),
	},
	{
		Key:   MetricCatchUpMessages,
		Name:  "messages",
		Title: "gRPC messages with log entries that a node was sent until it had caught up",
		Unit:  UnitCount,
		Rule: perTrial(func(t *Trial) (float64, bool) {
			return float64(orZero(t.CatchUpTraffic).Messages), t.CatchUpTraffic != nil
		}),
	},
	{
		Key:   MetricCatchUpResent,
		Name:  "sent twice",
		Title: "bytes of log entries that a node was sent again until it had caught up",
		Unit:  UnitBytes,
		Rule: perTrial(func(t *Trial) (float64, bool) {
			return float64(orZero(t.CatchUpTraffic).ResentBytes), t.CatchUpTraffic != nil
		}),
	},
}

// perAppend returns the rule for one of Trial.Counters per append. Every append raises the counter,
// so a trial in which it is 0 has not measured it.
func perAppend(counter string) Rule {
	return SumOverSum(func(t *Trial) (total, appends float64) {
		if t.Counters[counter] == 0 {
			return 0, 0
		}
		return float64(t.Counters[counter]), float64(t.Counters[CounterAppends])
	})
}

// orZero returns the value that p points to, or the zero value if p is nil.
func orZero[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}
	return value
}
