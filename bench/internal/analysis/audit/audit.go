package audit

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"raftlab/bench/internal/analysis/drift"
	"raftlab/bench/internal/answer"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/param"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/stats"
)

// Warnings returns the warnings of a run, the most serious first.
func Warnings(run *results.Run, controls []answer.Comparison) warning.List {
	var warnings warning.List
	warnings.Add(slices.Concat(
		checkCoordinatedOmission(run),
		checkInvalidTrials(run),
		checkLag(run),
		checkEach(run, checkMisses),
		checkEach(run, checkFailedTransfers),
		checkEach(run, checkFailedJoins),
		checkIndeterminate(run),
		leaderChanges(run, (*results.Trial).LeaderChangedUnprovoked),
		checkTrials(run),
		checkControls(run, controls),
		drift.Check(run),
		run.Warnings,
	)...)
	return warnings
}

// ForOnlyTrial adapts the warnings of a run that has a single trial. No other trial has left data behind,
// and a warning need not say which trial it is about.
func ForOnlyTrial(warnings warning.List) warning.List {
	var adapted warning.List
	for _, w := range warnings {
		if w.Kind != warning.ExternalCluster {
			w.Subject = ""
			adapted = append(adapted, w)
		}
	}
	return adapted
}

// variantCheck returns a warning about a variant, and whether it applies.
type variantCheck func(*results.Run, *results.Variant) (warning.Warning, bool)

// checkEach returns the warnings that apply to the measured variants, each with the ID of its variant.
func checkEach(run *results.Run, check variantCheck) []warning.Warning {
	var warnings []warning.Warning
	for _, v := range run.MeasuredVariants() {
		if w, applies := check(run, v); applies {
			warnings = append(warnings, w.About(v.ID))
		}
	}
	return warnings
}

// checkCoordinatedOmission warns if the primary metric is a latency percentile and some variant has
// no fixed rate. The maximum is exempt, because it shows a stall even if that delays only one
// operation per client.
func checkCoordinatedOmission(run *results.Run) []warning.Warning {
	m, isChosen := results.LookupMetric(run.Experiment.Metric)
	if !isChosen || m.Quantile == 0 || m.Quantile == 1 {
		return nil
	}
	var closedLoop []string
	minThroughput := math.Inf(1)
	for _, v := range run.MeasuredVariants() {
		if v.Rate() > 0 {
			continue
		}
		closedLoop = append(closedLoop, v.ID)
		for _, t := range run.TrialsOf(v.ID, results.TrialMeasured) {
			if t.Outcome == results.OutcomeOK && t.OpsPerS > 0 {
				minThroughput = min(minThroughput, t.OpsPerS)
			}
		}
	}
	if math.IsInf(minThroughput, 1) {
		return nil
	}
	w := warning.CoordinatedOmission.New("metric", m.Name, "rate", int(max(1, humanize.Round(minThroughput/2))))
	w.Estimate.Center = minThroughput
	return []warning.Warning{w.About(closedLoop...)}
}

// checkInvalidTrials returns one warning for all measured trials that were excluded without having
// failed.
func checkInvalidTrials(run *results.Run) []warning.Warning {
	invalid := slices.DeleteFunc(run.InvalidTrials(), func(t *results.Trial) bool {
		return t.Outcome == results.OutcomeFailed || t.Outcome == results.OutcomeEmpty // which has its own warning
	})
	if len(invalid) == 0 {
		return nil
	}
	total := humanize.Plural(len(run.AttemptsOf("", results.TrialMeasured)), "trial")
	w := warning.InvalidTrials.New("invalid", len(invalid), "total", total,
		"trial", run.TrialName(invalid[0]), "problem", invalid[0].Problem)
	addTrials(&w, run, invalid...)
	return []warning.Warning{w}
}

// checkLag returns one warning for all trials that count toward the results although the load
// generator's lag is a notable part of their latency.
func checkLag(run *results.Run) []warning.Warning {
	var lagged []*results.Trial
	var fractions []float64
	for i := range run.Trials {
		t := &run.Trials[i]
		if t.Outcome == results.OutcomeOK && !t.Superseded && t.LagFraction > results.NotableLagFraction {
			lagged = append(lagged, t)
			fractions = append(fractions, t.LagFraction)
		}
	}
	if len(fractions) == 0 {
		return nil
	}
	slices.Sort(fractions)
	n := len(fractions)
	w := warning.Lag.New("min", humanize.Percent(fractions[0]), "max", humanize.Percent(fractions[n-1]),
		"trials", humanize.Plural(n, "trial"))
	w.Estimate = stats.Estimate{Center: fractions[n/2], Lo: fractions[0], Hi: fractions[n-1], N: n}
	addTrials(&w, run, lagged...)
	return []warning.Warning{w}
}

// checkIndeterminate returns one warning for all trials whose linearizability check has passed with
// too few known outcomes.
func checkIndeterminate(run *results.Run) []warning.Warning {
	var trials []*results.Trial
	var operations, indeterminate int
	for i := range run.Trials {
		if h := run.Trials[i].Histories; h.IsMostlyIndeterminate() && h.Nonlinearizable == 0 {
			trials = append(trials, &run.Trials[i])
			operations += h.Operations
			indeterminate += h.Indeterminate
		}
	}
	if len(trials) == 0 {
		return nil
	}
	w := warning.Indeterminate.New("share", humanize.Percent(float64(indeterminate)/float64(operations)),
		"operations", humanize.Integer(uint64(operations)))
	addTrials(&w, run, trials...)
	w.Subject = nameTrials(w.Trials)
	return []warning.Warning{w}
}

// checkTrials returns the failures and the warnings of single trials. Trials share a warning if
// its kind and its values are the same.
func checkTrials(run *results.Run) []warning.Warning {
	var warnings []warning.Warning
	add := func(w warning.Warning, t *results.Trial) {
		i := slices.IndexFunc(warnings, func(other warning.Warning) bool {
			return other.Kind == w.Kind && maps.Equal(other.Values, w.Values)
		})
		if i < 0 {
			i = len(warnings)
			warnings = append(warnings, w)
		}
		if w.Estimate.Center > warnings[i].Estimate.Center { // the remedy must suit the worst trial
			warnings[i].Estimate = w.Estimate
		}
		addTrials(&warnings[i], run, t)
		warnings[i].Subject = nameTrials(warnings[i].Trials)
	}
	failed := run.FailedVariants() // the results state their problems
	for i := range run.Trials {
		t := &run.Trials[i]
		_, variantFailed := failed[t.Variant]
		if t.Outcome == results.OutcomeFailed && t.Kind == results.TrialMeasured && !variantFailed {
			add(warning.TrialFailed.New("problem", t.Problem), t)
		}
		if t.Unverified != "" {
			add(warning.ReadBackFailed.New("error", t.Unverified), t)
		}
		for _, w := range t.Warnings {
			affectsMetrics := t.Kind != results.TrialProfile && w.Kind != warning.ProfileFailed
			wasRequested := w.Kind == warning.ProfileFailed && run.ProfileKind() != results.ProfileCPU
			isAnswered := w.Kind == warning.ClientLimit && run.Experiment.Explanation.HasTried(param.Clients.Name)
			if (affectsMetrics || wasRequested) && !isAnswered {
				add(w, t)
			}
		}
	}
	return warnings
}

// nameTrials names the first of some trials and counts the others, which may belong to other variants.
func nameTrials(names []string) string {
	if len(names) == 1 {
		return names[0]
	}
	return fmt.Sprintf("%s (and %s)", names[0], humanize.Plural(len(names)-1, "other trial"))
}

// addTrials adds trials, and their variants, to those that a warning affects.
func addTrials(w *warning.Warning, run *results.Run, trials ...*results.Trial) {
	for _, t := range trials {
		w.Trials = append(w.Trials, run.TrialName(t))
		if !slices.Contains(w.Variants, t.Variant) {
			w.Variants = append(w.Variants, t.Variant)
		}
	}
}

// checkControls warns about each A/A control that differs from its original. If none does, it warns about
// the worst of those that are inconclusive.
func checkControls(run *results.Run, controls []answer.Comparison) []warning.Warning {
	var warnings []warning.Warning
	add := func(w warning.Warning, c *answer.Comparison) {
		warnings = append(warnings, w.About(c.Variant, c.Baseline).WithEstimate(c.Ratio))
	}
	repetitions := 2 * run.Experiment.Repetitions
	for _, c := range controls {
		if c.Ratio.Significant() && !c.Ratio.Equivalent() {
			add(warning.ControlDiffers.New("baseline", run.Variant(c.Baseline).Name,
				"runs", math.Round(1/(1-c.Ratio.Confidence)), "repetitions", repetitions), &c)
		}
	}
	if worst := answer.WorstControl(controls); warnings == nil && worst != nil && !worst.Ratio.Equivalent() {
		add(warning.ControlInconclusive.New("repetitions", repetitions), worst)
	}
	return warnings
}
