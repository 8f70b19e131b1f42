package analysis

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// Warning is a reason to doubt the figures of a run.
type Warning struct {
	Variants []string `json:"variants"` // IDs that the text names
	Text     string   `json:"text"`
}

// audit returns the warnings of a run, the most serious first: cold servers, coordinated omission,
// excluded trials, possible lost writes, warnings of single
// trials such as failed operations, then doubts about the figures.
func audit(run *results.Run, variants []VariantSummary) []Warning {
	warnings := []Warning{} // a list for programs, even if it is empty
	warnings = append(warnings, auditCold(run)...)
	warnings = append(warnings, auditClosedLoop(run)...)
	invalid := slices.DeleteFunc(run.InvalidTrials(), func(t *results.Trial) bool { return t.Kind != results.TrialMeasured })
	if len(invalid) > 0 {
		t := invalid[0]
		warnings = append(warnings, Warning{[]string{t.Variant}, fmt.Sprintf(
			"invalid measurements are left out, %d of %d. The first, %s: %s",
			len(invalid), len(run.TrialsOf("", results.TrialMeasured)), run.TrialName(t), t.Problem)})
	}
	warnings = append(warnings, trialWarnings(run, func(t *results.Trial) string {
		if t.Unverified == "" {
			return ""
		}
		return "acknowledged keys could not be read back: " + t.Unverified
	})...)
	warnings = append(warnings, trialWarnings(run, func(t *results.Trial) string {
		ceiling := func(v results.Variant) bool { return v.ID == t.Variant && v.Role == results.RoleEcho }
		if t.Kind == results.TrialProfile || slices.ContainsFunc(run.Variants, ceiling) {
			return ""
		}
		return t.Warning
	})...)
	for i := range variants {
		v := &variants[i]
		if r := v.Ratio; v.Variant.Role == results.RoleAA && r.Significant() {
			warnings = append(warnings, Warning{[]string{v.Variant.ID, v.Variant.BaselineID}, fmt.Sprintf(
				"two clusters with the same settings, %s, differ by ×%.2f (%.2f to %.2f, %.0f %% confidence). "+
					"Chance does that once in %.0f times. Use more repetitions, by --repetitions",
				strings.TrimSuffix(v.Variant.Name, "/arm=aa"), r.Center, r.Lo, r.Hi, 100*r.Confidence, 1/(1-r.Confidence))})
		}
		if v.Metrics[results.MetricEchoFraction].Center > 1 && v.Variant.Config["grpc-server"] != "inline" { // which costs less than grpc-go's
			warnings = append(warnings, Warning{[]string{v.Variant.ID}, v.Variant.Name +
				" beats a bare gRPC exchange, which was probably disturbed: ignore shares of it"})
		}
	}
	if control := WorstControl(variants); control != nil && !control.Ratio.Significant() && !control.Ratio.Equivalent() {
		warnings = append(warnings, Warning{[]string{control.Variant.ID, control.Variant.BaselineID}, fmt.Sprintf(
			"the A/A control is inconclusive: two clusters with the same settings measured %s. "+
				"Use more repetitions, by --repetitions, or a quieter machine", RatioRange(control.Ratio))})
	}
	warnings = append(warnings, auditSteady(run)...)
	for _, text := range run.Warnings {
		warnings = append(warnings, Warning{Text: text})
	}
	return warnings
}

// WorstControl returns the A/A arm that agrees least with its baseline: one that differs significantly, or else
// the one whose interval reaches farthest from 1. It is nil if no A/A arm has an interval.
func WorstControl(variants []VariantSummary) *VariantSummary {
	reach := func(e stats.Estimate) float64 { return max(e.Hi-1, 1-e.Lo) }
	var widest *VariantSummary
	for i := range variants {
		v := &variants[i]
		switch {
		case v.Variant.Role != results.RoleAA || !v.Ratio.HasInterval():
		case v.Ratio.Significant():
			return v
		case widest == nil || reach(v.Ratio) > reach(widest.Ratio):
			widest = v
		}
	}
	return widest
}

// trialWarnings returns the warnings of single trials, each once.
func trialWarnings(run *results.Run, of func(*results.Trial) string) []Warning {
	var texts []string
	trials, variants := map[string][]string{}, map[string][]string{}
	for i := range run.Trials {
		t := &run.Trials[i]
		text := of(t)
		if text == "" {
			continue
		}
		if trials[text] == nil {
			texts = append(texts, text)
		}
		trials[text], variants[text] = append(trials[text], run.TrialName(t)), append(variants[text], t.Variant)
	}
	var warnings []Warning
	for _, text := range texts {
		warnings = append(warnings, Warning{variants[text], SomeOf(trials[text], 1) + ": " + text})
	}
	return warnings
}

// auditClosedLoop warns of coordinated omission if a latency percentile decides a run without a fixed rate. The maximum
// is exempt: a stall shows in it even if it delays only one operation per client.
func auditClosedLoop(run *results.Run) []Warning {
	m := results.MetricByKey(run.Experiment.Metric)
	if run.SLO != nil || m.Quantile == 0 || m.Quantile == 1 {
		return nil
	}
	var closed []string
	slowest := math.Inf(1)
	for _, v := range run.MeasuredVariants() {
		if v.Rate() > 0 {
			continue
		}
		closed = append(closed, v.ID)
		for _, t := range run.TrialsOf(v.ID, results.TrialMeasured) {
			if t.Outcome == results.OutcomeOK && t.OpsPerS > 0 {
				slowest = min(slowest, t.OpsPerS)
			}
		}
	}
	if math.IsInf(slowest, 1) {
		return nil
	}
	return []Warning{{closed, fmt.Sprintf("%s is from a closed loop, which hides stalls (coordinated omission): "+
		"clients stop sending while they wait. Measure latency at a fixed rate, such as --set rate=%.0f",
		m.Name, max(1, results.RoundRate(slowest/2)))}}
}

// auditSteady returns a warning if the windows of a run were not steady on average, or else one for each variant whose
// windows were not.
func auditSteady(run *results.Run) []Warning {
	if text := unsteady(run, Drift(run)); text != "" {
		return []Warning{{Text: text}}
	}
	var warnings []Warning
	measured := run.MeasuredVariants()
	each := stats.PerComparisonConfidence(confidence, len(measured))
	for _, v := range measured {
		if text := unsteady(run, windowChange(run, v.ID, each)); text != "" {
			warnings = append(warnings, Warning{[]string{v.ID}, v.Name + ": " + text})
		}
	}
	return warnings
}

// unsteady describes a change within windows that is significant and large; it is empty for others.
func unsteady(run *results.Run, change stats.Estimate) string {
	if !change.Significant() || max(change.Center, 1/change.Center) <= 1+steadyMargin {
		return ""
	}
	longer, flag := 2*time.Duration(run.Experiment.DurationS*float64(time.Second)), "duration"
	if change.Center > 1 {
		flag = "warmup"
	}
	return fmt.Sprintf("rates were not steady: %s speed in the second half (%s). Add --%s %v",
		Ratio(change), RatioRange(change), flag, longer)
}
