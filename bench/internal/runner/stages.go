package runner

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"raftlab/bench/internal/results"
	"raftlab/bench/target"
	"raftlab/internal/metric"
)

// writeHistogram names the breakdown of writes into stages. It is kept among the histograms.
const writeHistogram = "write_nanos"

// nodeStages has a node's histograms and its role at one moment.
type nodeStages struct {
	isLeader   bool
	term       uint64
	histograms map[string]metric.Snapshot // merged over all peers
	parts      []string                   // the stages of writes
}

func nodeName(id uint64) string { return fmt.Sprintf("node%d", id) }

func newNodeStages(o *target.Observation) *nodeStages {
	s := &nodeStages{isLeader: o.IsLeader, term: o.Term, histograms: map[string]metric.Snapshot{}}
	for _, own := range o.Stages {
		s.parts = append(s.parts, own.Name)
		s.histograms[own.Name] = metric.Snapshot{Sum: uint64(own.Total), Buckets: []metric.Bucket{{Count: own.Count}}}
	}
	for _, h := range o.Histograms {
		snapshot := metric.Snapshot{Sum: h.GetSum()}
		for _, b := range h.GetBuckets() {
			bucket := metric.Bucket{UpperBound: b.GetUpperBound(), Count: b.GetCount(), Sums: b.GetSums()}
			snapshot.Buckets = append(snapshot.Buckets, bucket)
		}
		s.histograms[h.GetName()] = s.histograms[h.GetName()].Merge(snapshot)
		if h.GetName() == writeHistogram {
			s.parts = h.GetParts()
		}
	}
	return s
}

// addDelta adds the growth of a node's counts between two moments. It reports false if the node
// restarted in between, which resets its counts.
func (s *nodeStages) addDelta(before, after *nodeStages) bool {
	for name, h := range after.histograms {
		if old := before.histograms[name]; h.Count() < old.Count() || h.Sum < old.Sum {
			return false
		}
	}
	for name, h := range after.histograms {
		s.histograms[name] = s.histograms[name].Merge(h.Sub(before.histograms[name]))
	}
	s.parts = after.parts
	return true
}

// stagesBetween returns the counts between two moments, given by node id, or nil if no node
// answered. Nodes that joined in between count from their start. Restarted followers are left out, and so are
// durations above maxDuration, unless that is 0.
func stagesBetween(before, after map[uint64]*nodeStages, maxDuration time.Duration) *results.Stages {
	if len(before) == 0 || len(after) == 0 {
		return nil
	}
	was, wasTerm := findLeader(before)
	leads, term := findLeader(after)
	if leads == 0 || was != leads || wasTerm != term {
		return &results.Stages{InvalidReason: "no reachable node led during the whole window"}
	}
	leader, followers := newNodeStages(&target.Observation{}), newNodeStages(&target.Observation{})
	for id, s := range after {
		old, sum := before[id], followers
		if old == nil {
			old = newNodeStages(&target.Observation{})
		}
		if id == leads {
			sum = leader
		}
		if !sum.addDelta(old, s) && id == leads {
			return &results.Stages{InvalidReason: fmt.Sprintf("node %d restarted in the window", id)}
		}
	}
	stages := &results.Stages{Leader: leads}
	if maxDuration > 0 {
		stages.Discarded = leader.dropAbove(maxDuration) + followers.dropAbove(maxDuration)
	}
	stages.OnLeader = leader.distributions()
	stages.OnFollowers = followers.distributions()
	stages.Writes = leader.breakdown()
	return stages
}

// dropAbove removes the durations above a limit from the histograms, and returns how many there were. The sum of a
// histogram that loses values is estimated from its remaining buckets, to within 1/32.
func (s *nodeStages) dropAbove(limit time.Duration) (dropped uint64) {
	for name, h := range s.histograms {
		// All values of a bucket are above 15/16 of its upper bound.
		first := slices.IndexFunc(h.Buckets, func(b metric.Bucket) bool { return b.UpperBound-b.UpperBound/16 >= uint64(limit) })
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

// findLeader returns the leader's id and term, or 0 without one. Of several claims, the highest term is
// right.
func findLeader(nodes map[uint64]*nodeStages) (id, term uint64) {
	for n, s := range nodes {
		if s.isLeader && s.term >= term {
			id, term = n, s.term
		}
	}
	return id, term
}

func (s *nodeStages) distributions() map[string]results.Distribution {
	all := map[string]results.Distribution{}
	for name, h := range s.histograms {
		if n := h.Count(); n > 0 && name != writeHistogram {
			all[name] = results.Distribution{Count: n, Mean: h.Mean(), P50: h.Quantile(0.5), P99: h.Quantile(0.99)}
		}
	}
	return all
}

func (s *nodeStages) breakdown() *results.Breakdown {
	w, own := s.histograms[writeHistogram], &results.Breakdown{}
	for _, stage := range s.parts { // a system counts each by itself
		if h := s.histograms[stage]; h.Count() > 0 {
			own.Stages, own.Mean = append(own.Stages, stage), append(own.Mean, h.Mean())
		}
	}
	if len(own.Stages) > 0 {
		return own
	}
	if w.Count() == 0 {
		return nil
	}
	return &results.Breakdown{
		Count: w.Count(), Stages: s.parts, Mean: w.PartMeans(0, 1),
		P50: w.PartMeans(0.45, 0.55), P99: w.PartMeans(0.985, 0.995),
	}
}
