package findings

import (
	"fmt"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/advice"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/eventscript"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
)

// downtimeHeadline states the downtime of a result's deciding pair, or else of each variant, and the fault if
// they share it.
func downtimeHeadline(r *report.Report, result *answer.Result) string {
	ids := []string{result.Baseline}
	for _, c := range result.Comparisons() {
		if c.Problem == nil {
			ids = append(ids, c.Variant)
		}
	}
	if pair := result.Pair; pair != nil && pair.Problem == nil {
		ids = []string{pair.Baseline, pair.Variant}
	}

	first := r.Variant(ids[0])
	fault := formatFirstEvent(&first.Variant)
	subject := "Downtime after " + fault
	if len(ids) == 1 {
		return fmt.Sprintf("%s: %s.", subject, describeDowntime(r, first))
	}
	var clauses []string
	for i, name := range advice.NameEach(r, ids...) {
		v := r.Variant(ids[i])
		// The conditions have only the settings that all stores share.
		if r.Run.ComparesStores() && v.Variant.DetectsKilledLeader() && !v.KeyInGroup.Has(param.DetectByConnection.Name) {
			name = phrase.Aside(name, param.DetectByConnection.Flag())
		}
		clauses = append(clauses, formatDowntime(r, v)+" with "+name)
		if formatFirstEvent(&v.Variant) != fault { // the names of the variants have the events
			subject = "Downtime"
		}
	}
	return fmt.Sprintf("%s: %s.", subject, humanize.List(clauses))
}

func formatDowntime(r *report.Report, v *answer.VariantSummary) string {
	if v.NoDowntime {
		return "none (the longest wait was " + formatLongestWait(v) + ")"
	}
	return r.FormatDowntime(&v.Variant, func(metric string) stats.Estimate { return v.Metrics[metric] })
}

// formatLongestWait formats what a variant without any downtime has in its place.
func formatLongestWait(v *answer.VariantSummary) string {
	return phrase.Estimate(results.MetricByKey(results.MetricDowntime), v.Metrics[results.MetricDowntime])
}

// describeDowntime formats the downtime of a variant that is shown by itself. It names the failure detector if
// that has made it shorter than an election timeout, which an expert would otherwise not believe.
func describeDowntime(r *report.Report, v *answer.VariantSummary) string {
	if v.Variant.DetectsKilledLeader() {
		return formatDowntime(r, v) + " with " + param.DetectByConnection.Flag()
	}
	return formatDowntime(r, v)
}

// formatFirstEvent describes the first event of a variant: "kill leader at 1s" becomes "the leader was
// killed". It returns "" if there is none.
func formatFirstEvent(v *results.Variant) string {
	script := param.Events.Of(v.Config)
	if len(script) == 0 {
		return ""
	}
	step := script[0]
	predicate := step.Action.Predicate()
	switch {
	case !step.Action.TakesNodeOut():
		return fmt.Sprintf("the event %q", step.WithoutTimes())
	case step.Peer != "":
		return formatNode(step.Node) + " " + predicate + " from " + formatNode(step.Peer)
	}
	return formatNode(step.Node) + " " + predicate
}

// formatNode describes the node that an event names.
func formatNode(node string) string {
	switch node {
	case eventscript.NodeLeader:
		return "the leader"
	case eventscript.NodeFollower:
		return "a follower"
	}
	return "node " + node
}
