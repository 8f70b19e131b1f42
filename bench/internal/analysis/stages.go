package analysis

import (
	"cmp"
	"slices"
	"strings"

	"gonum.org/v1/gonum/floats"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
)

// recordedStages returns what a trial has recorded about the requests on a path that a subset is taken from, or nil.
func recordedStages(p stage.Path, subset stage.Subset, t *results.Trial) *results.Breakdown {
	if t.Stages == nil {
		return nil
	}
	b := t.Stages.Writes
	if p == stage.GetPath {
		b = t.Stages.Gets
	}
	if size := subset.Size(); b != nil && size != "" {
		return b.BySize[size]
	}
	return b
}

// pathsOf returns the paths whose stages describe an operation type. There are none for scans.
func pathsOf(op string) []stage.Path {
	switch strings.TrimPrefix(op, results.SizeClassOf(op)+"-") {
	case "scan":
		return nil
	case "put", "insert":
		return []stage.Path{stage.WritePath}
	case "get":
		return []stage.Path{stage.GetPath}
	}
	return stage.Paths
}

// isOfSlowestRequests reports whether a metric is the Key of a stage, or the total of a path, for some
// slowest requests. Which requests those are depends on all trials; see estimateSlowest.
func isOfSlowestRequests(metric string) bool {
	return strings.Contains(metric, "/"+string(stage.SlowestRequests))
}

// divideLatency returns the stages of a subset of the requests in b, and their latency as the clients saw it,
// which is 0 if it is unknown. The remainder is negative if the nodes have timed more than that.
func divideLatency(p stage.Path, b *results.Breakdown, subset stage.Subset) (parts []stage.Time, totalNs float64) {
	onNodes := b.Mean
	service := b.Service.MeanNs
	response := b.Response.MeanNs
	if subset != stage.AllRequests {
		onNodes = b.Slowest
		service = b.Service.SlowestNs
		response = b.Response.SlowestNs
	}
	if len(onNodes) != len(b.Stages) {
		return nil, 0
	}
	for i, name := range b.Stages {
		parts = append(parts, stage.Time{Stage: p.Stage(name), MeanNs: onNodes[i]})
	}
	if response == 0 {
		return parts, 0
	}

	rest := service - floats.Sum(onNodes)
	if i := slices.Index(b.Stages, stage.Queueing.Name()); i >= 0 { // hosted nodes have no RPC to charge it to
		parts[i].MeanNs += max(rest, 0)
		rest = min(rest, 0)
	}
	parts = slices.Insert(parts, 0, stage.Time{Stage: p.Unsent(), MeanNs: response - service})
	return append(parts, stage.Time{Stage: p.Remainder(), MeanNs: rest}), response
}

// addAllStages records the stages of the valid trials, unless the total that they divide is only a bound. That of the
// slowest requests is one if a window lacks the requests that snapshots hold up.
func (s *Samples) addAllStages(goal results.Goal) {
	if s.Latency != nil && results.IsClamped(s.Latency.MaxNs) {
		return
	}
	lacksSlowest := slices.ContainsFunc(s.trials, func(t *results.Trial) bool {
		return t.Warnings.Has(warning.NoSnapshot)
	})
	for _, t := range s.trials {
		s.addStages(t, lacksSlowest)
	}
	if lacksSlowest {
		return
	}
	for _, path := range stage.Paths {
		s.estimateSlowest(path, s.rankedSlowest(path, goal))
	}
}

// addStages records the stages of a trial. They are weighted by the requests that the clients have
// timed, so that they add up to the mean of the merged histogram.
func (s *Samples) addStages(t *results.Trial, lacksSlowest bool) {
	for _, path := range stage.Paths {
		for _, subset := range stage.Subsets {
			b := recordedStages(path, subset, t)
			if b == nil || subset != stage.AllRequests && (lacksSlowest || !hasSlowest(b)) {
				continue
			}
			parts, totalNs := divideLatency(path, b, subset)
			if totalNs > 0 {
				parts = append(parts, stage.Time{Stage: path.Total(), MeanNs: totalNs})
			}
			for _, part := range parts {
				s.recordMean(part.Stage.Key(subset), t, part.MeanNs, cmp.Or(b.Response.Count, b.Count))
			}
		}
	}
}

// reconcileStages makes the stages in a variant's metrics those of its breakdowns, so that every output has
// stages that add up, or none.
func reconcileStages(v *answer.VariantSummary) {
	for _, path := range stage.Paths {
		for _, subset := range stage.Subsets {
			b := v.Breakdown(path.Stages(), subset)
			for _, s := range path.Stages() {
				key := s.Key(subset)
				if b == nil {
					delete(v.Metrics, key)
				} else if e := v.Metrics[key]; e.Center > 0 {
					v.Metrics[key] = e.WithCenter(b.Of(s))
				}
			}
		}
	}
}
