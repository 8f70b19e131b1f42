package slo

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study/compare"
)

// Findings implements [study.Study].
func (Study) Findings(r *report.Report) report.Findings {
	f := compare.NewFindings(r, func(result *analysis.Result) string { return concludeSearch(r, result) })
	for i := range r.Summary.Results {
		result := &r.Summary.Results[i]
		if asksForLongerTrials(r, result) {
			f.Duration = report.LongerWindow(r.Run)
		}
	}
	for i := range r.Summary.Sustained {
		check := &r.Summary.Sustained[i]
		if check.Outcome != analysis.Contradicted {
			f.Sustained = append(f.Sustained, describeSustained(r, check))
			continue
		}
		line := r.RerunCommand(report.SteadyStateFlags(check)...)
		f.Steps = []doc.Command{{Purpose: "Use only long trials (slow)", Line: line}}
	}
	f.Metric = results.MetricThroughput // the rate that was found
	f.Stats = leadingStats(r)
	f.Chart = searchChart(r, r.Run.SLO)
	return f
}

// leadingStats shows the outcome of the first searches, with a number only if a rate was confirmed.
func leadingStats(r *report.Report) doc.Stats {
	var list doc.Stats
	for _, result := range r.Summary.Results[:min(len(r.Summary.Results), 2*report.StatsPerRow)] {
		search := result.Search
		stat := doc.Stat{Name: fmt.Sprintf("Throughput at %s", r.Run.SLO), Subject: r.Label(r.Variant(search.Variant))}
		bounds := phrase.Range(search.Rate, formatRate)
		switch {
		case search.Outcome == results.SearchMissed:
			stat.Value = "SLO missed"
			stat.Tone = doc.Bad
		case search.Outcome != results.SearchFound || contradiction(r, &result) != nil:
			stat.Value = "No rate confirmed"
		case isWide(search.Rate):
			stat.Value = bounds
			stat.Unit = "ops/s"
			stat.Detail = phrase.CILabel
		default:
			stat.Value = formatRate(search.Rate.Center)
			stat.Unit = "ops/s"
			stat.Detail = phrase.CILabel + " " + bounds
		}
		list = append(list, stat)
	}
	return list
}

// contradiction returns the sustained check of a result if it contradicts the search, and otherwise nil.
func contradiction(r *report.Report, result *analysis.Result) *analysis.Sustained {
	for i, check := range r.Summary.Sustained {
		if check.Variant == result.Search.Variant && check.Outcome == analysis.Contradicted {
			return &r.Summary.Sustained[i]
		}
	}
	return nil
}

// asksForLongerTrials reports whether longer trials are the remedy for a search.
func asksForLongerTrials(r *report.Report, result *analysis.Result) bool {
	search := result.Search
	isOpen := search.Outcome == results.SearchInconclusive && search.Rate.N > 0 && r.Run.Complete
	hasEnoughTrials := 2*r.Run.SLO.MaxTrials >= results.DefaultMaxTrials
	isWithdrawn := contradiction(r, result) != nil || doubt(r.Run, search) != nil
	return isOpen && hasEnoughTrials && !result.Diagnosis.GeneratorLimited && !isWithdrawn
}

// formatLagging names the lowest rate of a search that left a follower behind, or returns "".
func formatLagging(run *results.Run, search *results.SearchResult) string {
	var rates []float64
	for _, t := range run.TrialsOf(search.Variant, results.TrialSearch) {
		if t.Rate > 0 && t.LeftFollowerBehind() {
			rates = append(rates, t.Rate)
		}
	}
	if len(rates) == 0 {
		return ""
	}
	return fmt.Sprintf("A follower falls behind at %s ops/s, so the search stayed below that.",
		formatRate(slices.Min(rates)))
}

// concludeSearch states the outcome of the search for the highest rate that meets an SLO.
func concludeSearch(r *report.Report, result *analysis.Result) string {
	slo := r.Run.SLO
	search := result.Search
	diagnosis := result.Diagnosis
	tail := report.FormatTailStage(diagnosis.Tail)
	lagging := formatLagging(r.Run, search)

	if check := contradiction(r, result); check != nil {
		return fmt.Sprintf("No rate was confirmed for the SLO %s, although short trials met it up to %s ops/s. %s",
			slo, formatRate(search.Rate.Center), describeSustained(r, check))
	}

	var text string
	switch search.Outcome {
	case results.SearchFound:
		found := concludeRateFound(slo, search, &r.Variant(search.Variant).Variant)
		text = phrase.Join(" ", found, lagging, formatClosedLoop(search))
	case results.SearchMissed:
		missed := fmt.Sprintf("The SLO %s is missed even at the lowest rate of the search: %s.",
			slo, formatLowRates(search, diagnosis))
		if diagnosis.MetTrials > 0 {
			missed += " It was nevertheless " + formatMetTrials(search, diagnosis) + "."
		}
		text = phrase.Join(" ", missed, lagging, formatRelaxedSLO(slo, search), formatClosedLoop(search))
	case results.SearchFailed:
		text = fmt.Sprintf("No rate could be tested against the SLO %s: %s.", slo, search.Problem)
	case results.SearchInconclusive:
		if w := doubt(r.Run, search); w != nil && r.Run.Complete {
			return fmt.Sprintf("Inconclusive for the SLO %s: %s.", slo, w)
		}
		if search.Rate.N > 0 && diagnosis.GeneratorLimited {
			text = fmt.Sprintf("Inconclusive for the SLO %s: the load generator fell behind in %s. "+
				"Use a quieter or larger machine.", slo, humanize.Plural(search.LateTrials, "trial"))
			return phrase.Join(" ", text, tail)
		}
		text = fmt.Sprintf("Inconclusive for the SLO %s: %s", slo, explainOpenSearch(r, search, diagnosis))
		text = phrase.Join(" ", text, lagging)
		if search.Clients > search.InitialClients {
			text += " " + formatClosedLoop(search)
		}
	}

	if search.ClientBound {
		text += fmt.Sprintf(" The search could not go beyond clients=%d, so the store may sustain more.", search.Clients)
	}
	if search.LateTrials > 0 {
		text += fmt.Sprintf(" The load generator fell behind in %d of the trials that missed the SLO, "+
			"so the servers alone may sustain more.", search.LateTrials)
	}
	return phrase.Join(" ", text, tail)
}

func concludeRateFound(slo *results.SLO, search *results.SearchResult, v *results.Variant) string {
	text := formatSLORate(slo, search.Rate)
	if isWide(search.Rate) {
		text += " Trials in between disagree; raise --repetitions to narrow the interval."
	}
	if types := slo.Operations(v); search.Operation != "" && len(types) > 1 {
		var plurals []string
		for _, op := range types {
			plurals = append(plurals, results.PluralOperation(op))
		}
		list := humanize.List(plurals)
		text += " " + phrase.Capitalize(list) + " each meet the SLO."
	}
	return text
}

// explainOpenSearch says why a search is inconclusive, and what to do about it.
func explainOpenSearch(r *report.Report, search *results.SearchResult, diagnosis *analysis.SearchDiagnosis) string {
	switch {
	case search.Rate.N == 0 && formatLagging(r.Run, search) != "":
		return "the followers kept up with none of the tested rates."
	case search.Rate.N == 0:
		return "no rate was tested."
	case !r.Run.Complete:
		return fmt.Sprintf("the estimate so far is %s. Let the search finish.", formatRateWithCI(search.Rate))
	}

	low := diagnosis.LowRates
	budget := r.Run.SLO.ErrorBudget()
	upperBound := formatRate(max(search.Rate.Hi, low.MinRate, diagnosis.MaxMetRate))
	var evidence string
	switch {
	case low.OverLimit > budget && diagnosis.MetTrials > 0:
		evidence = fmt.Sprintf("the trials disagree. The SLO was %s. Yet %s.",
			formatMetTrials(search, diagnosis), formatLowRates(search, diagnosis))
	case low.OverLimit > budget:
		evidence = fmt.Sprintf("it is missed above %s ops/s, and possibly at every rate; even %s.",
			upperBound, formatLowRates(search, diagnosis))
	case float64(low.Operations)*budget < stats.MinBudgetOperations, diagnosis.MetTrials == 0:
		evidence = formatOverLimit(search, diagnosis) + ", which the SLO allows, " +
			"but the trials had too few operations to confirm it."
	default:
		evidence = fmt.Sprintf("it was %s, but the trials established no lower bound. The upper bound is %s ops/s.",
			formatMetTrials(search, diagnosis), upperBound)
	}

	remedy := fmt.Sprintf("Run longer trials with --duration %v.", report.LongerWindow(r.Run))
	if 2*r.Run.SLO.MaxTrials < results.DefaultMaxTrials {
		remedy = fmt.Sprintf("Allow more trials with --repetitions %d.", results.DefaultMaxTrials)
	}
	return phrase.Join(" ", evidence, formatRelaxedSLO(r.Run.SLO, search), remedy)
}

// formatSLORate states the highest rate that meets an SLO. For a wide interval it gives only the
// bounds, because the center would suggest more precision than there is.
func formatSLORate(slo *results.SLO, rate stats.Estimate) string {
	if isWide(rate) {
		return fmt.Sprintf("Throughput at the SLO %s: between %s and %s ops/s (%s).",
			slo, formatRate(rate.Lo), formatRate(rate.Hi), phrase.CILabel)
	}
	return fmt.Sprintf("Throughput at the SLO %s: %s.", slo, formatRateWithCI(rate))
}

// formatRelaxedSLO states the rate for a higher latency limit, if the search found one.
func formatRelaxedSLO(slo *results.SLO, search *results.SearchResult) string {
	if search.Relaxed == nil {
		return ""
	}
	relaxed := *slo
	relaxed.LimitNs = search.Relaxed.LimitNs
	return formatSLORate(&relaxed, search.Relaxed.Rate)
}

func formatClosedLoop(search *results.SearchResult) string {
	text := "Closed-loop throughput: " + formatRate(search.ClosedLoopOpsPerS) + " ops/s"
	if search.Clients > search.InitialClients {
		text += fmt.Sprintf(", after the search raised clients from %d to %d", search.InitialClients, search.Clients)
	}
	return text + "."
}

// formatMetTrials says how many trials met the SLO, and at what rates.
func formatMetTrials(search *results.SearchResult, diagnosis *analysis.SearchDiagnosis) string {
	return fmt.Sprintf("met in %d of %s, at up to %s ops/s",
		diagnosis.MetTrials, humanize.Plural(search.Rate.N, "trial"), formatRate(diagnosis.MaxMetRate))
}

// formatOverLimit says how many operations exceeded the limit at the lowest rates.
func formatOverLimit(search *results.SearchResult, diagnosis *analysis.SearchDiagnosis) string {
	low := diagnosis.LowRates
	rates := formatRate(low.MaxRate)
	if low.MinRate < low.MaxRate {
		rates = formatRate(low.MinRate) + " to " + rates
	}
	text := fmt.Sprintf("at %s ops/s, %s of %s exceeded the limit",
		rates, humanize.Percent(low.OverLimit), results.PluralOperation(search.Operation))
	if low.MaxLatencyNs < results.FailedLatencyNs {
		text += " (max " + humanize.Latency(low.MaxLatencyNs) + ")"
	}
	return text
}

// formatLowRates says that too many operations exceeded the limit at the lowest rates.
func formatLowRates(search *results.SearchResult, diagnosis *analysis.SearchDiagnosis) string {
	text := formatOverLimit(search, diagnosis)
	// If only a minority is slow, the store is fast enough in principle.
	const maxStallFraction = 0.2
	if overLimit := diagnosis.LowRates.OverLimit; overLimit > 0 && overLimit < maxStallFraction {
		text += ", which suggests that the disk or the machine stalls"
	}
	return text
}

func formatRate(opsPerS float64) string { return humanize.Count(results.RoundRate(opsPerS)) }

func formatRateWithCI(e stats.Estimate) string {
	return fmt.Sprintf("%s ops/s (%s [%s, %s])", formatRate(e.Center), phrase.CILabel, formatRate(e.Lo), formatRate(e.Hi))
}
