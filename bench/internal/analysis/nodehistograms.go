package analysis

import "raftlab/bench/internal/results"

// NodeHistogram identifies a distribution that the nodes record, such as the size of their batches.
type NodeHistogram string

// LeaderHistogram identifies the leader's histogram with the given name.
func LeaderHistogram(name string) NodeHistogram { return NodeHistogram("leader/" + name) }

// FollowerHistogram identifies the histogram with the given name, merged over all followers.
func FollowerHistogram(name string) NodeHistogram { return NodeHistogram("followers/" + name) }

// MeanKey returns the key of the histogram's mean in [VariantSummary.Metrics].
func (h NodeHistogram) MeanKey() string { return string(h) + "/mean" }

// P99Key returns the key of the histogram's p99 in [VariantSummary.Metrics].
func (h NodeHistogram) P99Key() string { return string(h) + "/p99" }

// addNodeHistograms records the distributions that the nodes reported in a trial.
func (s *Samples) addNodeHistograms(t *results.Trial) {
	if t.Stages == nil {
		return
	}
	add := func(h NodeHistogram, d results.Distribution) {
		s.recordMean(h.MeanKey(), t, d.Mean, d.Count)
		s.record(h.P99Key(), results.MergedHistogram(0.99, func(*results.Trial) (results.Sample, bool) {
			return results.Sample{Value: float64(d.P99), Weight: float64(d.Count), Histogram: d.Histogram}, true
		}), t)
	}
	for name, d := range t.Stages.OnLeader {
		add(LeaderHistogram(name), d)
	}
	for name, d := range t.Stages.OnFollowers {
		add(FollowerHistogram(name), d)
	}
}
