package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// limitKey is the key of the column that says in words what happened at the message-size limit.
const limitKey = "limit"

var limitColumn = column{Metric: results.Metric{
	Key:   limitKey,
	Name:  "at the limit",
	Title: "what happened to the appends or values that exceeded max-message-size",
}}

// limitCell describes what happened to a variant at the message-size limit. It is empty if no
// message exceeded the limit.
func limitCell(v *analysis.VariantSummary) cell {
	if v.Limit != nil {
		return cell{Text: formatLimit(v.Limit, 1), Class: "bad note"}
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
	return cell{Text: joinNonEmpty(", ", retried, dropped), Class: "note"}
}

// formatLimit returns the predicate of a sentence whose subject is the given number of variants.
func formatLimit(limit *results.Limit, variants int) string {
	ending := ""
	if variants == 1 {
		ending = "s"
	}
	if limit.Kind == results.LimitStalls {
		return fmt.Sprintf("stall%s on appends above %s", ending, setting.Size(limit.Bytes))
	}
	return fmt.Sprintf("reject%s values above %s", ending, formatMaxSize(limit.Bytes))
}

// formatMaxSize formats an upper limit with three significant digits. It rounds down, because the
// limit is usually just below a round size that does not fit: "3.99 MiB", not "4 MiB".
func formatMaxSize(bytes uint64) string {
	size := float64(max(bytes, 1))
	unit := math.Pow(1024, math.Floor(math.Log2(size)/10))
	lastDigit := unit * math.Pow(10, math.Floor(math.Log10(size/unit))-2)
	return humanize.Bytes(math.Floor(size/lastDigit) * lastDigit)
}

// concludeLimits names the variants of a result that stall or reject the values, in one sentence. It
// returns "" if there are none.
func (r *Report) concludeLimits(result *analysis.Result) string {
	var limits []results.Limit
	names := map[results.Limit][]string{}
	for _, id := range result.Variants {
		v := r.variant(id)
		if v.Limit == nil {
			continue
		}
		if !slices.Contains(limits, *v.Limit) {
			limits = append(limits, *v.Limit)
		}
		names[*v.Limit] = append(names[*v.Limit], cmp.Or(v.Name, "The baseline"))
	}
	if len(limits) == 0 {
		return ""
	}
	var clauses []string
	for _, limit := range limits {
		clauses = append(clauses, humanize.ShortList(names[limit], maxNamed)+" "+formatLimit(&limit, len(names[limit])))
	}
	return strings.Join(clauses, "; ") + "."
}

// chunkingColumns returns the keys of the metrics that explain the primary metric of a run that
// compares chunking strategies or catch-up times. They follow it in the main table.
func (r *Report) chunkingColumns(primary string) []string {
	switch {
	case primary == results.MetricCatchUp:
		return slices.Concat(joinMetrics, []string{results.MetricCatchUpMessages, results.MetricCatchUpResent})
	case slices.Contains(r.varyingAxes(), "chunking") && !slices.Contains(r.conditionAxes(), "chunking"):
		return []string{results.MetricChunksPerAppend}
	}
	return nil
}
