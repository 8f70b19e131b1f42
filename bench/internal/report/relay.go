package report

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/stats"
)

// relayNote says which stores were relayed, and gives the measured round trip for each link delay.
// It returns "" if there was no relay.
func relayNote(reports []*Report) string {
	var targets []string
	roundTrips := map[int64][]int64{} // by link delay
	for _, r := range reports {
		for _, t := range r.Run.Trials {
			if t.Relay == nil {
				continue
			}
			if v := r.Run.Variant(t.Variant); v != nil && !slices.Contains(targets, v.Config["target"]) {
				targets = append(targets, v.Config["target"])
			}
			if t.Relay.RoundTripNs > 0 {
				roundTrips[t.Relay.LinkDelayNs] = append(roundTrips[t.Relay.LinkDelayNs], t.Relay.RoundTripNs)
			}
		}
	}
	if len(targets) == 0 {
		return ""
	}

	note := fmt.Sprintf("The nodes of %s are linked by a relay, whose CPU time counts as the load generator's.",
		humanize.List(targets))
	var measured []string
	for _, delay := range slices.Sorted(maps.Keys(roundTrips)) {
		measured = append(measured,
			fmt.Sprintf("%s with link-delay=%v", humanize.Latency(stats.UpperMedian(roundTrips[delay])), time.Duration(delay)))
	}
	if len(measured) > 0 {
		note += " Measured round trip: " + humanize.List(measured) + "."
	}
	return note
}

// formatRelayWarning says for which variants the relay was a bottleneck, and how.
func formatRelayWarning(r *Report, w *analysis.Warning) string {
	scope := ""
	if len(w.Variants) < len(r.Run.MeasuredVariants()) {
		var names []string
		for _, id := range w.Variants {
			names = append(names, r.FullName(r.Variant(id)))
		}
		scope = " with " + humanize.ShortList(names, phrase.MaxNamed)
	}
	if w.Kind == analysis.WarnRelayThroughput {
		return "the relay was a bottleneck" + scope + ", because the nodes sent about as much as it can forward; " +
			"set a lower link-bandwidth, so that the link is the limit"
	}
	return fmt.Sprintf("the relay was a bottleneck%s: its own delay accounts for up to %s of the median latency",
		scope, humanize.Percent(w.Estimate.Center))
}
