package compare

import (
	"cmp"
	"fmt"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/judge"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// downtimeHeadline states the downtime of each variant of a result, and the fault if they share it.
func downtimeHeadline(r *report.Report, result *judge.Result) string {
	describe := func(v *analysis.VariantSummary, fallbackName string) string {
		downtime := r.FormatDowntime(&v.Variant, func(metric string) stats.Estimate { return v.Metrics[metric] })
		return phrase.Join(" with ", downtime, cmp.Or(phrase.WithElectionTimeout(v.Name, &v.Variant), fallbackName))
	}
	baseline := r.Variant(result.Baseline)
	clauses := []string{describe(baseline, "") + formatLeaderless(baseline)}
	fault := formatFirstEvent(baseline.Variant.Config["events"])
	subject := "Downtime after " + fault
	for _, c := range result.Comparisons() {
		if c.Problem != nil {
			continue
		}
		v := r.Variant(c.Variant)
		clauses = append(clauses, describe(v, "the baseline"))
		if formatFirstEvent(v.Variant.Config["events"]) != fault { // the names of the variants have the events
			subject = "Downtime"
		}
	}
	return fmt.Sprintf("%s: %s.", subject, strings.Join(clauses, "; "))
}

// formatLeaderless returns a clause with the part of the downtime in which there was no leader. It
// returns "" if the election took longer than the downtime, and so was not a part of it: stale
// reads need no leader, and clients may find the new leader before the lab's next poll does.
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
	predicate, ok := map[string]string{
		"kill":       "was killed",
		"pause":      "was paused",
		"partition":  "was partitioned",
		"stall-disk": "had its disk stalled",
	}[action]
	if !ok {
		return fmt.Sprintf("the event %q", event)
	}
	if near, far, isPartial := strings.Cut(node, " from "); isPartial {
		return formatNode(near) + " " + predicate + " from " + formatNode(far)
	}
	return formatNode(node) + " " + predicate
}

// formatNode describes the node that an event names.
func formatNode(node string) string {
	switch node {
	case "leader":
		return "the leader"
	case "follower":
		return "a follower"
	}
	return "node " + node
}
