package study

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
)

// auditBuild returns warnings about the build of this program.
func auditBuild(env *results.Environment) []string {
	var warnings []string
	if env.Dirty == "true" {
		warnings = append(warnings, "built with uncommitted changes: the recorded commit is not the measured code")
	}
	if env.Race {
		warnings = append(warnings, "built with the race detector: performance is far below that of a normal build")
	}
	return warnings
}

// auditReads returns a warning for each pair of targets whose gets are compared although they have
// different consistency levels.
func auditReads(m *experiment.Matrix) []string {
	var warnings []string
	for _, v := range m.Variants {
		baselineVariant := m.Variant(v.BaselineID)
		if baselineVariant == nil || v.Role != results.RoleMeasured {
			continue
		}
		own := &v.Settings
		baseline := &baselineVariant.Settings
		bothRead := own.HasReads() && baseline.HasReads()
		comparesStores := own.Target != baseline.Target && hasKnownConsistency(own) && hasKnownConsistency(baseline)
		if !bothRead || !comparesStores || own.Client.Read == baseline.Client.Read {
			continue
		}
		warning := fmt.Sprintf(results.WarningReadConsistency+": %s uses the equivalent of read=%s, %s of read=%s",
			own.Target, own.Client.Read, baseline.Target, baseline.Client.Read)
		if !slices.Contains(warnings, warning) {
			warnings = append(warnings, warning)
		}
	}
	return warnings
}

// hasKnownConsistency reports whether the read setting describes the gets of a variant's target.
func hasKnownConsistency(s *experiment.Settings) bool {
	d := s.Driver()
	return d.Consistency != nil || d.SelectsConsistency
}
