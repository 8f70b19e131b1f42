package analysis

import (
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
)

// addNodeHistograms records the distributions that the nodes reported in a trial.
func (s *Samples) addNodeHistograms(t *results.Trial) {
	if t.Stages == nil {
		return
	}
	add := func(h answer.NodeHistogram, d results.Distribution) {
		s.recordMean(h.MeanKey(), t, d.Mean, d.Count)
		s.record(h.P99Key(), results.MergedHistogram(0.99, func(*results.Trial) (results.Sample, bool) {
			return results.Sample{Value: float64(d.P99), Weight: float64(d.Count), Histogram: d.Histogram}, true
		}), t)
	}
	for name, d := range t.Stages.OnLeader {
		add(answer.LeaderHistogram(name), d)
	}
	for name, d := range t.Stages.OnFollowers {
		add(answer.FollowerHistogram(name), d)
	}
}
