package report

import (
	"strings"

	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
)

// FormatDowntime formats a downtime. If some operation types of a mixed load were down for a
// shorter time that is not equivalent, it says which types the downtime applies to:
// "2.7 s for puts (229 ms for gets)". estimate returns the value of a metric by its key.
func (r *Report) FormatDowntime(v *results.Variant, estimate func(metric string) stats.Estimate) string {
	metric := results.MetricByKey(results.MetricDowntime)
	overall := estimate(metric.Key)
	var longest, shorter []string
	for _, op := range v.OperationTypes() {
		if own := estimate(results.DowntimeMetric(op)); own.Center >= (1-stats.EquivalenceMargin)*overall.Center {
			longest = append(longest, results.PluralOperation(op))
		} else {
			shorter = append(shorter, phrase.Estimate(metric, own)+" for "+results.PluralOperation(op))
		}
	}
	text := phrase.Estimate(metric, overall)
	if len(shorter) == 0 {
		return text
	}
	return phrase.Join(" for ", text, humanize.List(longest)) + " (" + strings.Join(shorter, ", ") + ")"
}
