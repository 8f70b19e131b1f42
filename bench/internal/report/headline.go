package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// headline returns one conclusion for a whole run that has several results. It returns "" if the
// results have to be stated one by one.
func (r *Report) headline() string {
	all := r.Summary.Results
	concurrent := slices.IndexFunc(all, func(result analysis.Result) bool {
		return len(result.Comparisons) > 0 && result.Conditions["clients"] != "1"
	})
	withFault := slices.IndexFunc(all, func(result analysis.Result) bool {
		return result.Best != "" && r.Variant(result.Best).Variant.Config["events"] != "none"
	})
	switch kind := r.Summary.Kind; {
	case kind == analysis.ThroughputExperiment:
		return r.throughputHeadline()
	case kind == analysis.StoresExperiment && concurrent >= 0:
		return r.storesHeadline(&all[concurrent])
	case kind == analysis.DowntimeExperiment && withFault >= 0:
		return r.downtimeHeadline(&all[withFault])
	case len(r.Summary.Loads) > 0:
		return r.loadsHeadline()
	}
	return ""
}

// callModes describes the values of the calls setting. What a stock gRPC client achieves comes
// first. Other stores don't have the setting.
var callModes = []struct {
	calls  string
	suffix string
}{
	{calls: ""},
	{calls: results.CallsUnary, suffix: " with unary RPCs (grpc-go client)"},
	{calls: results.CallsUnaryRaw, suffix: " with unary RPCs (raw HTTP/2 client)"},
	{calls: results.CallsBatched, suffix: " with client-side batching"},
}

// throughputHeadline states the peak throughput of each operation for each call mode, and the
// single-client latency.
func (r *Report) throughputHeadline() string {
	type workload struct{ calls, op string }
	peak := map[workload]float64{}
	var ops []string
	var singleClient string
	label := "Peak throughput"
	if len(analysis.NotableFailures(r.Run)) > 0 { // the store's limits were exceeded, not found
		label = "Throughput of the successful operations"
	}
	separator := ": "
	for _, variant := range r.Run.MeasuredVariants() {
		v := r.Variant(variant.ID)
		if !v.Worked() {
			if !r.Run.Complete { // the fastest variant may be among the missing ones
				separator = " so far: "
			}
			continue
		}
		op := operationOf(variant)
		if !slices.Contains(ops, op) {
			ops = append(ops, op)
		}
		key := workload{calls: variant.Params["calls"], op: op}
		peak[key] = max(peak[key], v.Metrics[results.MetricThroughput].Center)

		p50 := v.Metrics[results.MetricP50].Center
		if singleClient == "" && variant.Params["clients"] == "1" && !analysis.IsFailedLatency(results.MetricP50, p50) {
			subject := phrase.Join(" ", "Single-client", op, "latency")
			singleClient = fmt.Sprintf(" %s: %s (p50).", subject, humanize.Latency(p50))
		}
	}

	var clauses []string
	for _, mode := range callModes {
		var rates []string
		for _, op := range ops {
			if rate := peak[workload{calls: mode.calls, op: op}]; rate > 0 {
				rates = append(rates, phrase.Join(" ", humanize.Count(rate), op))
			}
		}
		if len(rates) > 0 {
			clauses = append(clauses, humanize.List(rates)+" ops/s"+mode.suffix)
		}
	}
	if len(clauses) == 0 {
		return ""
	}
	return label + separator + strings.Join(clauses, "; ") + "." + singleClient
}

// operationOf names a variant's operations by their YCSB workload, or else by the op setting.
func operationOf(v *results.Variant) string {
	return cmp.Or(v.Workload(), v.Config["op"], v.Params["op"])
}

// storesHeadline compares the baseline's store with the fastest variant of each other store.
// raftkv's gRPC servers differ more than most stores do, so each of them counts as a store.
func (r *Report) storesHeadline(result *analysis.Result) string {
	storeOf := func(id string) string {
		params := r.Variant(id).Variant.Params
		if server := params["grpc-server"]; server != "" {
			return params["target"] + " (" + phrase.Setting("grpc-server", server) + ")"
		}
		return params["target"]
	}
	baseline := r.Variant(result.Baseline)

	load := "concurrent clients"
	if clients := cmp.Or(result.Conditions["clients"], baseline.Variant.Config["clients"]); clients != "" {
		load = clients + " clients"
	}
	isNamed := func(axis string) bool { return axis == "clients" || axis == "op" || axis == "workload" }
	load = phrase.Join(", ", load, phrase.Settings(result.Conditions, slices.DeleteFunc(r.ConditionAxes(), isNamed)))
	if baseline.Variant.Config["calls"] != results.CallsBatched {
		load += " and no client-side batching"
	}
	value := r.primaryValue(result, result.Baseline)
	if result.Metric == results.MetricThroughput {
		rate := humanize.Count(baseline.Metrics[results.MetricThroughput].Center)
		value = phrase.Join(" ", rate, operationOf(&baseline.Variant), "ops/s")
	}
	text := fmt.Sprintf("With %s, %s reaches %s.", load, storeOf(result.Baseline), value)

	comparisons := withoutFailures(result.Comparisons)
	slices.SortStableFunc(comparisons, func(a, b analysis.Comparison) int {
		return cmp.Compare(b.Speedup(), a.Speedup())
	})
	seen := map[string]bool{storeOf(result.Baseline): true}
	var others []string
	for _, c := range comparisons {
		if store := storeOf(c.Variant); !seen[store] {
			seen[store] = true
			others = append(others, store+" "+formatStoreRatio(&c))
		}
	}
	if len(others) > 0 {
		intro := "The others compare as follows"
		if slices.ContainsFunc(comparisons, func(c analysis.Comparison) bool { return c.Ratio.HasInterval() }) {
			intro += ", with the " + phrase.CILabel + " in brackets"
		}
		text += fmt.Sprintf(" %s: %s.", intro, strings.Join(others, ", "))
	}
	return text
}

// formatStoreRatio formats a ratio as a factor, since stores often differ severalfold.
func formatStoreRatio(c *analysis.Comparison) string {
	switch {
	case c.Problem != nil:
		return "has no valid trials"
	case c.Warning != nil:
		return "is inconclusive"
	case !c.Ratio.HasInterval():
		return fmt.Sprintf("%.2fx", c.Ratio.Center)
	}
	return fmt.Sprintf("%.2fx [%.2fx, %.2fx]", c.Ratio.Center, c.Ratio.Lo, c.Ratio.Hi)
}

// downtimeHeadline states the downtime of each variant of a result after the same fault.
func (r *Report) downtimeHeadline(result *analysis.Result) string {
	describe := func(v *analysis.VariantSummary, fallbackName string) string {
		downtime := r.formatDowntime(&v.Variant, func(metric string) stats.Estimate { return v.Metrics[metric] })
		return phrase.Join(" with ", downtime, cmp.Or(phrase.WithElectionTimeout(v.Name, &v.Variant), fallbackName))
	}
	baseline := r.Variant(result.Baseline)
	clauses := []string{describe(baseline, "") + formatLeaderless(baseline)}
	for _, c := range result.Comparisons {
		if c.Problem == nil {
			clauses = append(clauses, describe(r.Variant(c.Variant), "the baseline"))
		}
	}
	fault := formatFirstEvent(baseline.Variant.Config["events"])
	text := fmt.Sprintf("Downtime after %s: %s.", fault, strings.Join(clauses, "; "))
	if lacksDowntimeByOperation(baseline) {
		text += " This run did not record operation types separately, so one of them may have been down for longer."
	}
	return text
}

// formatLeaderless returns a clause with the part of the downtime in which there was no leader. It
// returns "" if the election took longer than the downtime, and so was not a part of it: stale
// reads need no leader, and clients may find the new leader before the runner's next poll does.
func formatLeaderless(v *analysis.VariantSummary) string {
	leaderless := v.Metrics[results.MetricLeaderless]
	if leaderless.Center == 0 || leaderless.Center > v.Metrics[results.MetricDowntime].Center {
		return ""
	}
	duration := phrase.Estimate(results.MetricByKey(results.MetricLeaderless), leaderless)
	if leaderless.Censored { // a new leader may never have been elected
		return ", including " + duration + " without a new leader"
	}
	return ", including " + duration + " to elect a new leader"
}

// formatFirstEvent describes the first event of an events setting: "kill leader at 1s" becomes
// "the leader was killed".
func formatFirstEvent(events string) string {
	event, _, _ := strings.Cut(events, " at ")
	action, node, _ := strings.Cut(event, " ")
	participle, ok := map[string]string{"kill": "killed", "pause": "paused", "partition": "partitioned"}[action]
	if !ok {
		return fmt.Sprintf("the event %q", event)
	}
	switch node {
	case "leader":
		return "the leader was " + participle
	case "follower":
		return "a follower was " + participle
	}
	return "node " + node + " was " + participle
}

// loadsHeadline makes a recommendation from the geometric mean over all loads, unless a single load
// or operation type contradicts it.
func (r *Report) loadsHeadline() string {
	last := len(r.Summary.Loads) - 1
	loads := r.Summary.Loads[:last]
	mean := &r.Summary.Loads[last]

	var exceptions []string
	for _, c := range loads {
		if c.Verdict != mean.Verdict && c.Ratio.Significant() {
			exceptions = append(exceptions, phrase.Effect(&c)+" at "+c.Load)
		}
		for _, op := range c.ByOperation {
			if op.Verdict == stats.Worse && op.Exceeds(r.Run.Experiment.Margin) && mean.Verdict != stats.Worse {
				exceptions = append(exceptions, phrase.Effect(&op)+" at "+c.Load)
			}
		}
	}

	isTradeOff := func(result analysis.Result) bool { return result.Kind == analysis.TradeOff }
	baseline := r.NameOf(loads[0].Baseline)
	advice := "Compared with " + baseline
	switch {
	case len(exceptions) > 0, slices.ContainsFunc(r.Summary.Results, isTradeOff):
	case mean.Verdict == stats.Better:
		advice = fmt.Sprintf("Use %s instead of %s", phrase.OrBaseline(mean.Name), baseline)
	case mean.Verdict == stats.Worse, mean.Ratio.Equivalent():
		advice = "Keep " + baseline
	}
	text := fmt.Sprintf("%s: on average over %d loads, %s.", advice, len(loads), phrase.Comparison(mean))
	if len(exceptions) > 0 {
		text += " Exceptions: " + humanize.ShortList(exceptions, phrase.MaxNamed) + "."
	}
	return text
}
