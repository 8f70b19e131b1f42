package report

import (
	"fmt"
	"math"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// passedChecks returns a short sentence for each check that the run passed, with its coverage. It
// omits checks that covered nothing. A check that did not pass is a warning or a violation instead.
func (r *Report) passedChecks() []string {
	var checks []string
	isLoss := func(w analysis.Warning) bool { return w.Kind == analysis.WarnLostWrites }
	// Nothing may seem to contradict a violation or a loss.
	if len(r.Run.Violations()) == 0 && !slices.ContainsFunc(r.Summary.Warnings, isLoss) {
		checks = append(checks, r.readsCheck(), ReadBackCheck(r.Run.Trials), r.linearizabilityCheck())
	}
	checks = append(checks, r.controlCheck(), r.steadyStateCheck())
	checks = slices.DeleteFunc(checks, func(check string) bool { return check == "" })
	if len(checks) > 0 {
		checks[0] = phrase.Join(" ", r.Findings.ChecksScope, checks[0])
	}
	return checks
}

// readsCheck says how many gets found their key, and how much the scans returned.
func (r *Report) readsCheck() string {
	if slices.ContainsFunc(r.Summary.Warnings, func(w analysis.Warning) bool { return w.Kind == analysis.WarnMisses }) {
		return ""
	}
	reads := analysis.TotalReads(r.Run, "")
	var gets, scans string
	if reads.Gets > 0 {
		gets = fmt.Sprintf("Gets: %s of %s found their key.",
			formatFoundShare(float64(reads.Found)/float64(reads.Gets)), phrase.Count(reads.Gets))
	}
	if keys, known := reads.KeysPerScan(); known {
		scans = fmt.Sprintf("Scans: %.1f keys on average.", keys)
	}
	return phrase.Join(" ", gets, scans)
}

// formatFoundShare formats a percentage. It rounds down, so that 100% means all.
func formatFoundShare(fraction float64) string {
	return fmt.Sprintf("%g%%", math.Floor(1000*fraction)/10)
}

func ReadBackCheck(trials []results.Trial) string {
	var acknowledged, verified int
	var exception, caveat string
	for _, t := range trials {
		if t.Limit != nil && t.Limit.Kind == results.LimitStalls && t.VerifiedKeys == 0 {
			exception = " Stalled clusters were not read back."
		}
		if t.LostKeys > 0 { // a warning or a violation has the count
			return ""
		}
		if t.LossExcuse != "" {
			caveat = " A lost write goes unnoticed if its key is written again."
		}
		acknowledged += t.AckedKeys
		if t.Unverified == "" {
			verified += t.VerifiedKeys
		}
	}
	switch verified {
	case 0:
		return ""
	case acknowledged:
		return fmt.Sprintf("Read-back: all %s keys checked, 0 lost.", phrase.Count(verified)) + caveat + exception
	}
	return fmt.Sprintf("Read-back: %s keys sampled (of %s written), 0 lost.",
		phrase.Count(verified), phrase.Count(acknowledged)) + caveat + exception
}

func (r *Report) linearizabilityCheck() string {
	var histories, operations, indeterminate, timedOut int
	for _, t := range r.Run.Trials {
		if h := t.Histories; h != nil {
			histories += h.Keys
			operations += h.Operations
			indeterminate += h.Indeterminate
			timedOut += h.Inconclusive
		}
	}
	if histories <= timedOut {
		return ""
	}
	text := fmt.Sprintf("Linearizability: %s per-key histories are linearizable (%s operations, %s indeterminate)",
		phrase.Count(histories-timedOut), phrase.Count(operations), phrase.Count(indeterminate))
	if timedOut > 0 {
		text += fmt.Sprintf("; checking %d more timed out", timedOut)
	}
	return text + "."
}

func (r *Report) controlCheck() string {
	control := analysis.WorstControl(r.Summary.Variants)
	if control == nil || !control.Ratio.Equivalent() || control.Ratio.Significant() {
		return ""
	}
	return fmt.Sprintf("A/A control: %s (%s).", phrase.Equivalence(control.Ratio), phrase.CI(control.Ratio))
}

func (r *Report) steadyStateCheck() string {
	drift := analysis.Drift(r.Run)
	if !analysis.IsSteady(drift) {
		return ""
	}
	percent := math.Ceil(100 * max(drift.MaxFactor()-1, 0.01))
	return fmt.Sprintf("Steady state: average drift within %.0f%%.", percent)
}
