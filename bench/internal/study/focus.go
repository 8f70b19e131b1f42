package study

import (
	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
)

// Focuses holds the [analysis.Analyzer.Focus] of each variant, by its ID.
type Focuses map[string]results.Focus

// FindFocuses returns the focuses of a run that has not begun.
func FindFocuses(run *results.Run, m *experiment.Matrix) Focuses {
	planned := &results.Run{Experiment: run.Experiment}
	for _, v := range m.Variants {
		planned.Variants = append(planned.Variants, v.Variant)
	}
	a := analysis.New(planned)
	focuses := Focuses{}
	for _, v := range planned.Variants {
		focuses[v.ID] = a.Focus(&v)
	}
	return focuses
}

// AreCatchUpTimes reports whether all variants are judged by their catch-up time.
func (f Focuses) AreCatchUpTimes() bool {
	for _, focus := range f {
		if focus != results.FocusCatchUpTime {
			return false
		}
	}
	return len(f) > 0
}
