package experiment

import (
	"maps"
	"slices"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment/arithmetic"
	"raftlab/bench/internal/experiment/variant"
	"raftlab/bench/internal/results"
)

// getsOf describes the reads of a variant with effective settings.
func getsOf(s *variant.Spec) results.Gets {
	if !s.Load.Reads() || !s.HasKnownConsistency() {
		return results.Gets{}
	}
	return results.Gets{
		Read:          s.Client.Read,
		AskQuorum:     arithmetic.ReadsAskQuorum(s),
		SkipRoundTrip: arithmetic.ReadsSkipRoundTrip(s),
	}
}

// AddGuarantees completes a stored run with what the known targets say about its guarantees, so that it can be compared
// with another. Its GuaranteeAxes gain the settings that it has not varied, and its variants the Gets that an earlier
// release has not recorded.
func AddGuarantees(run *results.Run, targets *driver.Registry) {
	for _, v := range run.MeasuredVariants() {
		if targets.Lookup(v.Target()) == nil {
			continue
		}
		s := recordedSettings(v, targets)
		for _, key := range slices.Sorted(maps.Keys(v.Config)) {
			if field, _ := s.lookup(key); field.AffectsGuarantee && !slices.Contains(run.Experiment.GuaranteeAxes, key) {
				run.Experiment.GuaranteeAxes = append(run.Experiment.GuaranteeAxes, key)
			}
		}
		if v.Gets == (results.Gets{}) {
			v.Gets = getsOf(s.Spec())
		}
	}
}
