package runner

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
)

// addNotes adds what a client says about its connection to the run's warnings, each note once. Notes come first,
// because they change what the results mean and a terminal shows only a few warnings.
func (r *runner) addNotes(notes []string) {
	for _, note := range slices.Backward(notes) {
		if !slices.Contains(r.run.Warnings, note) {
			r.run.Warnings = slices.Insert(r.run.Warnings, 0, note)
		}
	}
}

// auditReads returns a warning for each pair of targets whose gets are compared although their consistency differs.
func auditReads(m *experiment.Matrix) (warnings []string) {
	for _, v := range m.Variants {
		i := slices.IndexFunc(m.Variants, func(other experiment.Variant) bool { return other.ID == v.BaselineID })
		if i < 0 || v.Role != results.RoleMeasured {
			continue
		}
		own := &v.Settings
		baseline := &m.Variants[i].Settings
		bothRead := own.Op != "put" && baseline.Op != "put"
		comparesStores := own.Target != baseline.Target && knowsConsistency(own) && knowsConsistency(baseline)
		if !bothRead || !comparesStores || own.Client.Read == baseline.Client.Read {
			continue
		}
		warning := fmt.Sprintf("gets of different consistency are compared: those of %s correspond to read=%s, "+
			"those of %s to read=%s", own.Target, own.Client.Read, baseline.Target, baseline.Client.Read)
		if !slices.Contains(warnings, warning) {
			warnings = append(warnings, warning)
		}
	}
	return warnings
}

func knowsConsistency(s *experiment.Settings) bool {
	system := driver.Lookup(s.Target)
	return system.Consistency != nil || system.SelectsConsistency
}

// explicitSettings returns the names of the settings that the user or the experiment chose for the variant.
func (b *testbed) explicitSettings() (names []string) {
	e := b.runner.Experiment
	for name := range b.variant.Config {
		_, varies := b.variant.Params[name]
		fixed := slices.ContainsFunc(e.Fixed, func(f experiment.Field) bool { return f.Key == name })
		if varies || fixed {
			names = append(names, name)
		}
	}
	return names
}
