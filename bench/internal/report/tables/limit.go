package tables

import (
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/internal/humanize"
)

// limitKey is the key of the column that says in words what happened at the message-size limit.
const limitKey = "limit"

// LimitHeading is the heading above the texts of [LimitCell].
const LimitHeading = "at the limit"

var limitColumn = column{describe: LimitCell, Metric: results.Metric{
	Key:   limitKey,
	Name:  LimitHeading,
	Title: "what happened to the appends or values that exceeded max-message-size, or to a follower",
}}

// LimitCell describes what happened to a variant at the message-size limit. It is empty if no
// message exceeded the limit.
func LimitCell(v *answer.VariantSummary) Cell {
	if v.Limit != nil {
		return Cell{Text: phrase.Limit(v.Limit, 1), Tone: doc.Bad, Prose: true}
	}
	countAppends := func(metric, fate string) string {
		switch n := v.Metrics[metric].Center; n {
		case 0:
			return ""
		case 1:
			return "1 append " + fate
		default:
			return humanize.Count(n) + " appends " + fate
		}
	}
	retried := countAppends(results.MetricRetriedAppends, "rejected and retried in chunks")
	dropped := countAppends(results.MetricDroppedAppends, "dropped as too large")
	return Cell{Text: phrase.Join(", ", retried, dropped), Prose: true}
}
