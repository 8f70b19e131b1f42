package findings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
)

// storesHeadline compares the baseline's store with the fastest variant of each other store.
func storesHeadline(r *report.Report, result *answer.Result) string {
	storeOf := func(id string) string { return r.Run.Variant(id).Target() }
	baseline := r.Variant(result.Baseline)

	load := "concurrent clients"
	stated := param.Names("clients", "op", "workload")
	switch clients := baseline.Variant.Field(param.Clients.Name); clients.Value {
	case "":
	case results.AutoClients:
		load = baseline.Variant.Field(param.Rate.Name).Flag()
		stated = append(stated, param.Rate.Name)
	default:
		load = clients.Label()
	}
	rest := param.Select(result.Conditions, r.ConditionAxes()...).Without(stated...)
	load = phrase.Join(", ", load, rest.Flags())
	if !baseline.Variant.Has(param.CallsBatched) && !baseline.Variant.Hosted {
		load += " and no client-side batching"
	}
	metric := results.MetricByKey(result.Metric)
	value := phrase.WithUnit(metric, baseline.Metrics[metric.Key])
	text := fmt.Sprintf("With %s, the %s of %s is %s.", load, metric.Quantity, storeOf(result.Baseline), value)
	if result.Metric == results.MetricThroughput {
		rate := phrase.Estimate(metric, baseline.Metrics[metric.Key])
		value = phrase.Join(" ", rate, baseline.Variant.LoadName(), "ops/s")
		text = fmt.Sprintf("With %s, %s reaches %s.", load, storeOf(result.Baseline), value)
	}

	comparisons := result.WithoutFailures()
	slices.SortStableFunc(comparisons, func(a, b answer.Comparison) int {
		return cmp.Compare(b.Speedup(), a.Speedup())
	})
	seen := map[string]bool{storeOf(result.Baseline): true}
	var others []string
	for _, c := range comparisons {
		if store := storeOf(c.Variant); !seen[store] {
			seen[store] = true
			options := r.Variant(c.Variant).KeyInGroup.Without("").Flags() // the field of the store has no name
			change := cmp.Or(phrase.ChangeOrVerdict(&c), "not comparable")
			others = append(others, phrase.Aside(store, options)+" "+change)
		}
	}
	if len(others) > 0 {
		text += " The others compare as follows: " + strings.Join(others, ", ") + "."
	}
	return text
}
