package report

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/stats"
)

// relayNote says which stores were relayed, and gives the measured round trip for each link delay.
// It returns "" if there was no relay.
func relayNote(reports []*Report) string {
	var targets []string
	roundTrips := map[int64][]int64{} // by link delay
	for _, r := range reports {
		for _, t := range r.Run.Trials {
			if t.Relay == nil || t.Superseded {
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
