package testbed

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/internal/metric"
)

// nodeStages is a snapshot of a node's role and histograms, or a sum of differences between such
// snapshots.
type nodeStages struct {
	isLeader   bool
	term       uint64
	histograms map[string]metric.Snapshot // by name; those of individual peers are merged
	parts      map[string][]string        // the stages of each breakdown, by the name of its histogram
}

func emptyNodeStages() *nodeStages {
	return &nodeStages{histograms: map[string]metric.Snapshot{}, parts: map[string][]string{}}
}

func newNodeStages(o *driver.Observation) *nodeStages {
	s := emptyNodeStages()
	s.isLeader = o.IsLeader
	s.term = o.Term

	for _, h := range o.Histograms {
		snapshot := metric.Snapshot{Sum: h.GetSum()}
		for _, b := range h.GetBuckets() {
			bucket := metric.Bucket{UpperBound: b.GetUpperBound(), Count: b.GetCount(), Sums: b.GetSums()}
			snapshot.Buckets = append(snapshot.Buckets, bucket)
		}
		s.histograms[h.GetName()] = s.histograms[h.GetName()].Merge(snapshot)
		if len(h.GetParts()) > 0 {
			s.parts[h.GetName()] = h.GetParts()
		}
	}
	return s
}

// addDelta adds the difference between two snapshots of a node to s. It adds nothing and returns
// false if the counts went down, which means that the node restarted in between.
func (s *nodeStages) addDelta(before, after *nodeStages) bool {
	for name, h := range after.histograms {
		if old := before.histograms[name]; h.Count() < old.Count() || h.Sum < old.Sum {
			return false
		}
	}
	for name, h := range after.histograms {
		s.histograms[name] = s.histograms[name].Merge(h.Sub(before.histograms[name]))
	}
	maps.Copy(s.parts, after.parts)
	return true
}

// stagesBetween summarizes what the nodes recorded between two snapshots, which are keyed by node
// ID. It returns nil if no node responded to one of them.
//
// A node that joined in between counts from its start, and a follower that restarted is omitted.
// Durations above maxDuration are discarded, unless it is 0. cfg is the load in between.
func stagesBetween(before, after map[uint64]*nodeStages, maxDuration time.Duration, cfg *load.Config) *results.Stages {
	if len(before) == 0 || len(after) == 0 {
		return nil
	}
	oldLeaderID, oldTerm := findLeader(before)
	leaderID, term := findLeader(after)
	if leaderID == 0 || leaderID != oldLeaderID || term != oldTerm {
		return &results.Stages{InvalidReason: "no reachable node was the leader for the whole window"}
	}

	leader := emptyNodeStages()
	followers := emptyNodeStages()
	for id, end := range after {
		start := before[id]
		if start == nil {
			start = emptyNodeStages()
		}
		if id != leaderID {
			followers.addDelta(start, end)
		} else if !leader.addDelta(start, end) {
			return &results.Stages{InvalidReason: fmt.Sprintf("node %d restarted during the window", id)}
		}
	}

	stages := &results.Stages{Leader: leaderID}
	if maxDuration > 0 {
		stages.Discarded = leader.dropAbove(maxDuration) + followers.dropAbove(maxDuration)
	}
	stages.OnLeader = leader.distributions()
	stages.OnFollowers = followers.distributions()
	stages.Writes = breakdown([]string{results.HistogramWrites}, leader)
	stages.Gets = breakdown([]string{results.HistogramReads}, leader, followers)
	for size, histograms := range writesBySize(cfg) {
		stages.Writes.SetPart(size, breakdown(histograms, leader))
		// The stages of a get end before it reads its value, so they are the same for all sizes.
		stages.Gets.SetPart(size, breakdown([]string{results.HistogramReads}, leader, followers))
	}
	return stages
}

// writesBySize returns the names of the histograms that hold the small and the large writes of a load. It returns
// nil unless the load has both, and the nodes can tell them apart, which takes at most a factor of two.
func writesBySize(cfg *load.Config) map[string][]string {
	lastSmall, large := metric.SizeClassOf(int(cfg.SmallSizes().Max())), metric.SizeClassOf(cfg.Large.Size)
	if cfg.Large.Ratio == 0 || cfg.Large.Ratio == 1 || large <= lastSmall {
		return nil
	}
	var small []string
	for class := range lastSmall + 1 {
		small = append(small, class.Name(results.HistogramWrites))
	}
	return map[string][]string{results.Small: small, results.Large: {large.Name(results.HistogramWrites)}}
}

// dropAbove removes the durations above limit from the histograms, and returns how many it removed.
// The sum of an affected histogram is estimated from its remaining buckets, to within 1/32.
func (s *nodeStages) dropAbove(limit time.Duration) (dropped uint64) {
	// All values in a bucket are above 15/16 of its upper bound.
	isAboveLimit := func(b metric.Bucket) bool { return b.UpperBound-b.UpperBound/16 >= uint64(limit) }
	for name, h := range s.histograms {
		first := slices.IndexFunc(h.Buckets, isAboveLimit)
		if first < 0 || !strings.HasSuffix(name, "_nanos") {
			continue
		}
		kept := metric.Snapshot{Buckets: h.Buckets[:first]}
		for _, b := range kept.Buckets {
			kept.Sum += b.Count * (b.UpperBound - b.UpperBound/32)
		}
		dropped += h.Count() - kept.Count()
		s.histograms[name] = kept
	}
	return dropped
}

// findLeader returns the leader's ID and term, or zeros if there is none. If several nodes claim to
// be the leader, it picks the highest term.
func findLeader(nodes map[uint64]*nodeStages) (leaderID, term uint64) {
	for id, s := range nodes {
		if s.isLeader && s.term >= term {
			leaderID = id
			term = s.term
		}
	}
	return leaderID, term
}

// distributions summarizes all histograms that have values, except for the breakdowns.
func (s *nodeStages) distributions() map[string]results.Distribution {
	all := map[string]results.Distribution{}
	for name, h := range s.histograms {
		if n := h.Count(); n > 0 && s.parts[name] == nil {
			samples := load.NewHistogram()
			for _, b := range h.Buckets {
				samples.Record(time.Duration(b.UpperBound), b.Count)
			}
			all[name] = results.Distribution{
				Count:     n,
				Mean:      h.Mean(),
				P50:       h.Quantile(0.5),
				P99:       h.Quantile(0.99),
				Histogram: results.NewHistogram(samples, 0),
			}
		}
	}
	return all
}

// breakdown returns the time that the requests in some histograms of some nodes spent in each stage, or
// nil if there were none.
func breakdown(histograms []string, nodes ...*nodeStages) *results.Breakdown {
	var requests metric.Snapshot
	var stages []string
	for _, s := range nodes {
		for _, name := range histograms {
			if h := s.histograms[name]; h.Count() > 0 {
				requests = requests.Merge(h)
				stages = s.parts[name]
			}
		}
	}
	if len(stages) == 0 {
		return nil
	}
	return &results.Breakdown{
		Count:   requests.Count(),
		Stages:  stages,
		Mean:    requests.PartMeans(0, 1),
		Slowest: requests.PartMeans(1-results.SlowestShare, 1),
	}
}
