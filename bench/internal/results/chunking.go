package results

// OversizedAppends counts the appends that exceeded a follower's receive limit. It covers the whole
// life of a cluster, because chunking=reactive learns the limit once, usually during the warm-up.
type OversizedAppends struct {
	// Retried is the number that a follower rejected, and that the leader then sent in chunks.
	Retried uint64 `json:"retried"`
	// Dropped is the number that a follower rejected, and that the leader could not make smaller.
	Dropped uint64 `json:"dropped"`
}

// CatchUpTraffic is what the leader sent to joining or restarted nodes until they had caught up.
type CatchUpTraffic struct {
	// Messages is the number of gRPC messages with log entries. It does not include snapshots.
	Messages uint64 `json:"messages"`
	// ResentBytes is the size of the entries that had been sent to the same node before.
	ResentBytes uint64 `json:"resent_bytes"`
}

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
		Title: "appends per cluster that were lost because they were too large",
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
