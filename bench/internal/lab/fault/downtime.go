package fault

import (
	"slices"
	"time"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
)

// MeasureDowntime records the longest outage since the first planned event, for each operation type
// of a mixed load and for the trial. A variant without events gets the longest gap of its whole
// window, for comparison. In an open loop, operations are due all the time, so a gap between
// responses means that no client was served.
//
// Downtime that outlasts the window ends with the first response after it. If there was no such
// response, the recorded downtime is a lower bound.
func MeasureDowntime(t *results.Trial, rec *load.Recording, operationTypes []string) {
	if rec.Config.MaxCompletions == 0 || rec.Operations == 0 {
		return
	}
	if len(rec.Completions) == 0 {
		t.Warnings.Add(results.WarnDowntimeUnknown.New())
		return
	}

	var firstEvent time.Duration
	if i := slices.IndexFunc(t.Events, func(e results.Event) bool { return e.Action != "" }); i >= 0 {
		firstEvent = time.Duration(t.Events[i].OffsetS * float64(time.Second))
	}
	windowEnd := time.Duration(t.WindowS * float64(time.Second))

	total := findOutage(rec.Completions, results.AllOperations, firstEvent, windowEnd)
	longest := total
	isCensored := total.isOngoing
	for _, op := range operationTypes {
		o := findOutage(rec.Completions, op, firstEvent, windowEnd)
		// While all clients wait for other types, this one is not sent, so nothing shows it to be up.
		o.length = max(o.length, total.length)
		if t.DowntimeByOperation == nil {
			t.DowntimeByOperation = map[string]int64{}
		}
		t.DowntimeByOperation[op] = int64(o.length)
		if o.isOngoing || total.isOngoing {
			isCensored = true
			t.CensoredMetrics = append(t.CensoredMetrics, results.DowntimeMetric(op))
		}
		if o.length > longest.length {
			longest = o
		}
	}
	if isCensored {
		t.CensoredMetrics = append(t.CensoredMetrics, results.MetricDowntime)
	}
	if isCensored && !rec.Interrupted { // an interrupted load does not wait for a recovery
		t.Warnings.Add(results.WarnNotRecovered.New("timeout", rec.Config.RecoveryTimeout))
	}
	t.DowntimeNs = int64(longest.length)
	t.DowntimeStartS = longest.start.Seconds()
}

// outage is the longest time without an acknowledged operation.
type outage struct {
	start, length time.Duration
	// isOngoing is set if operations were still failing when the load stopped. A longer outage may
	// then have begun.
	isOngoing bool
}

// findOutage returns the longest gap between two acknowledged operations of a type that ends after
// from. It stops at the first one that is acknowledged after until.
//
// For a single type, a gap counts only from when one of its operations was sent. Otherwise a rare
// type would seem to be down between its operations.
func findOutage(completions []load.Completion, op string, from, until time.Duration) outage {
	classes := results.ClassesOf(op)
	var longest outage
	var acknowledged time.Duration // the end of the last operation that was
	var start time.Duration        // of the current gap
	for _, c := range completions {
		if !slices.Contains(classes, c.Class) {
			continue
		}
		switch sent := max(acknowledged, c.Sent()); {
		case op == results.AllOperations:
			start = acknowledged
		case !longest.isOngoing, sent < start:
			start = sent
		}
		if c.End > from && c.End-start > longest.length {
			longest.start = start
			longest.length = c.End - start
		}
		longest.isOngoing = c.Failed
		if c.Failed {
			continue
		}
		if acknowledged = c.End; acknowledged >= until {
			break
		}
	}
	return longest
}
