package testbed

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"raftlab/bench/internal/results"
	"raftlab/bench/target"
	"raftlab/internal/metric"
)

// writeHistogram is the name of the histogram that breaks the latency of writes down into stages.
const writeHistogram = "write_nanos"

// nodeStages is a snapshot of a node's role and histograms, or a sum of differences between such
// snapshots.
type nodeStages struct {
	isLeader   bool
	term       uint64
	histograms map[string]metric.Snapshot // by name; those of individual peers are merged
	stageNames []string                   // the stages of a write, in order
}

func emptyNodeStages() *nodeStages {
	return &nodeStages{histograms: map[string]metric.Snapshot{}}
}

func newNodeStages(o *target.Observation) *nodeStages {
	s := emptyNodeStages()
	s.isLeader = o.IsLeader
	s.term = o.Term

	// Other stores report only a count and a total duration for each stage.
	for _, stage := range o.Stages {
		s.stageNames = append(s.stageNames, stage.Name)
		s.histograms[stage.Name] = metric.Snapshot{Sum: uint64(stage.Total), Buckets: []metric.Bucket{{Count: stage.Count}}}
	}
	// raftkv reports full histograms.
	for _, h := range o.Histograms {
		snapshot := metric.Snapshot{Sum: h.GetSum()}
		for _, b := range h.GetBuckets() {
			bucket := metric.Bucket{UpperBound: b.GetUpperBound(), Count: b.GetCount(), Sums: b.GetSums()}
			snapshot.Buckets = append(snapshot.Buckets, bucket)
		}
		s.histograms[h.GetName()] = s.histograms[h.GetName()].Merge(snapshot)
		if h.GetName() == writeHistogram {
			s.stageNames = h.GetParts()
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
	s.stageNames = after.stageNames
	return true
}

// stagesBetween summarizes what the nodes recorded between two snapshots, which are keyed by node
// ID. It returns nil if no node responded to one of them.
//
// A node that joined in between counts from its start, and a follower that restarted is omitted.
// Durations above maxDuration are discarded, unless it is 0.
func stagesBetween(before, after map[uint64]*nodeStages, maxDuration time.Duration) *results.Stages {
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
	stages.Writes = leader.breakdown()
	return stages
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

// distributions summarizes all histograms that have values, except for the breakdown of writes.
func (s *nodeStages) distributions() map[string]results.Distribution {
	all := map[string]results.Distribution{}
	for name, h := range s.histograms {
		if n := h.Count(); n > 0 && name != writeHistogram {
			all[name] = results.Distribution{Count: n, Mean: h.Mean(), P50: h.Quantile(0.5), P99: h.Quantile(0.99)}
		}
	}
	return all
}

// breakdown returns the time that writes spent in each stage, or nil if there were no writes.
func (s *nodeStages) breakdown() *results.Breakdown {
	// Other stores time each stage separately, so only the means are known.
	means := &results.Breakdown{}
	for _, stage := range s.stageNames {
		if h := s.histograms[stage]; h.Count() > 0 {
			means.Stages = append(means.Stages, stage)
			means.Mean = append(means.Mean, h.Mean())
		}
	}
	if len(means.Stages) > 0 {
		return means
	}

	// Percentiles of stages do not add up, so average the stages of the writes near each percentile.
	writes := s.histograms[writeHistogram]
	if writes.Count() == 0 {
		return nil
	}
	return &results.Breakdown{
		Count:  writes.Count(),
		Stages: s.stageNames,
		Mean:   writes.PartMeans(0, 1),
		P50:    writes.PartMeans(0.45, 0.55),
		P99:    writes.PartMeans(0.985, 0.995),
	}
}
