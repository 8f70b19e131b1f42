package analysis

import (
	"cmp"

	"raftlab/bench/internal/results"
)

// Loss sums up the checks of those trials of a variant in which the store was allowed to lose
// acknowledged writes.
type Loss struct {
	// LostKeys is the number of keys that lacked their last acknowledged write.
	LostKeys int `json:"lost_keys"`
	// VerifiedKeys is the number of keys that were read back.
	VerifiedKeys int `json:"verified_keys"`
	// Nonlinearizable is the number of histories that are not linearizable.
	Nonlinearizable int `json:"nonlinearizable,omitempty"`
}

// checkLosses warns about each variant that lost acknowledged writes without breaking a promise.
func checkLosses(run *results.Run) []Warning {
	var warnings []Warning
	for _, v := range run.Variants {
		w := Warning{Kind: WarnLostWrites, Variants: []string{v.ID}, Name: v.Name}
		for _, t := range run.Trials {
			if t.Variant != v.ID || t.LossExcuse == "" {
				continue
			}
			w.Message = cmp.Or(w.Message, t.LossExcuse)
			w.Loss.LostKeys += t.LostKeys
			w.Loss.VerifiedKeys += t.VerifiedKeys
			if t.Histories != nil {
				w.Loss.Nonlinearizable += t.Histories.Nonlinearizable
			}
		}
		if w.Loss.LostKeys > 0 || w.Loss.Nonlinearizable > 0 {
			warnings = append(warnings, w)
		}
	}
	return warnings
}
