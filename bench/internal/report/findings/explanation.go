package findings

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/advice"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
	"raftlab/kv/setting"
)

// changeKinds are the parts of the table, in order.
var changeKinds = []struct {
	role setting.Role
	name string
}{
	{role: setting.RoleTuning, name: "settings"},
	{role: setting.RoleGuarantee, name: "timeout"},
	{role: setting.RoleDesign, name: "design"},
	{role: setting.RoleHardware, name: "hardware"},
	{role: setting.RoleLoad, name: "load"},
}

const foreignElection = "These results may not apply to your software: the baseline had an election, " +
	"and the preset's elections are raftkv's."

// OfExplanation words the run of --explain.
func OfExplanation(r *report.Report) report.Findings {
	var f report.Findings
	if isUnconfirmed(r.Run) {
		f = ofUnconfirmed(r)
	} else {
		f = ofConfirmation(r)
	}
	gaps := describeGaps(r)
	f.ArithmeticNotes = append(arithmeticNotes(r.Run), gaps...)
	f.Sections = []doc.Section{
		ArithmeticSection(r.Run),
		{Detail: doc.Brief, Blocks: doc.Paragraphs(gaps...)},
		{Detail: doc.Brief, Blocks: []doc.Block{singleTrialsTable(r, maxBriefSingleTrials)}},
	}
	f.Lead = doc.InFull(slices.Concat(
		f.Lead.Blocks, arithmeticBlocks(r.Run, f.ArithmeticNotes), []doc.Block{singleTrialsTable(r, math.MaxInt)},
	)...)
	return f
}

// ofConfirmation words the comparison of the changes that a screening has selected.
func ofConfirmation(r *report.Report) report.Findings {
	result := &r.Answer.Results[0]
	f := newFindings(r, func(*answer.Result) string { return Conclude(r, result) })
	if result.Remedy != "" {
		next := NextRequest(r.Run.Request, r.Run.Variant(result.Remedy))
		f.Next = doc.Command{Purpose: "Next bottleneck", Line: next.String()}
		if list, ok := ListRequest(r.Run.Request, &r.Run.Variants[0], r.Run.Variant(result.Remedy)); ok {
			f.Values = doc.Command{Purpose: "Compare values", Line: list.String()}
		}
	} else {
		f.Repetitions = suggestRepetitions(r)
	}

	var text string
	var remarks []string
	var t doc.Table
	switch {
	case result.Row(r.Run.Design.Groups[0].Baseline).Advice == answer.Failed:
		text, remarks, t = concludeFailingLoad(r, result), describeLimits(r, result), curesTable(r, result)
		remarks = append(remarks, optionNotes(r, curesOf(r, result, setting.RoleTuning)...)...)
		for _, id := range curesOf(r, result, setting.RoleGuarantee) {
			if from, to := electionTimeouts(r, id); to > from || to == 0 {
				remarks = append(remarks, "The longer election timeout "+report.FailoverCost(from, to)+".")
			}
		}
	case result.Baseline == r.Run.Design.Groups[0].Baseline && result.Confidence > 0:
		text, t = concludeExplanation(r, result), changesTable(r, result)
		remarks = []string{offerTimeout(r, result), describeCPU(r), advice.ExplainSnapshots(r, *result)}
		if undecidedGain(r, result) != nil && result.Warning() == nil {
			f.Repetitions = moreRepetitions(r)
		}
		remarks = append(optionNotes(r, helpfulSettings(r, result)...), remarks...)
		if baseline := &r.Summary.Variants[0]; baseline.OutOfClients {
			remarks = append([]string{text}, remarks...)
			text = phrase.RateLimit(baseline) + ": " + phrase.AchievedRate(baseline) + "."
		}
	default: // the usual words say why nothing can be ranked
		return f
	}
	if hasForeignElection(r) {
		text, remarks = foreignElection, append([]string{text}, remarks...)
	}
	f.Results[0] = doc.Conclusion{Text: text, Remarks: xslices.Without(remarks, "")}
	f.Tables = []doc.Table{t}
	f.Lead = doc.InFull(t)
	return f
}

// hasForeignElection reports whether the baseline had a needless election under a preset whose options lack a timeout.
func hasForeignElection(r *report.Report) bool {
	baseline := &r.Run.Variants[0]
	options := results.OptionsOf(r.Run.Presets)
	_, hasTimeout := options.For(baseline.NameOf(param.ElectionTicks.Name), baseline.Config)
	return len(options) > 0 && !hasTimeout &&
		slices.ContainsFunc(r.Run.TrialsOf(baseline.ID, results.TrialMeasured), baseline.HasNeedlessElection)
}

// changeOf returns the settings in which a variant differs from the baseline, with their notes.
func changeOf(r *report.Report, id string) param.Key {
	return r.Run.Variant(id).Key(r.Run.Experiment.Axes...)
}

// labelOf names that change in the terms of the user's software.
func labelOf(r *report.Report, id string) string { return r.Run.LabelOfChange(changeOf(r, id)) }

// optionNotes returns what a preset says about the options that some variants change.
func optionNotes(r *report.Report, ids ...string) []string {
	var notes []string
	for _, id := range ids {
		for _, note := range results.OptionsOf(r.Run.Presets).Notes(changeOf(r, id), r.Run.Variants[0].Config) {
			if !slices.Contains(notes, note) {
				notes = append(notes, note)
			}
		}
	}
	return notes
}

// helpfulSettings returns the IDs of the variants with a clear gain from a setting.
func helpfulSettings(r *report.Report, result *answer.Result) []string {
	var ids []string
	for _, c := range changesOf(r, result, setting.RoleTuning) {
		if c.ClearGain() != nil {
			ids = append(ids, c.Variant)
		}
	}
	return ids
}

// choiceNoun returns what the user can change: a "setting" of raftkv, or an "option" of other software.
func choiceNoun(r *report.Report) string {
	if len(results.OptionsOf(r.Run.Presets)) > 0 || len(r.Run.Experiment.OwnSources) > 0 {
		return "option"
	}
	return "setting"
}

// concludeFailingLoad names the changes with which a load works: the remedy, and one value of each other setting.
// Changes of other kinds are named only if no setting will do.
func concludeFailingLoad(r *report.Report, result *answer.Result) string {
	problem := "The load fails"
	if baseline := &r.Summary.Variants[0]; baseline.Worked() && baseline.MissesRate() {
		problem = phrase.RateLimit(baseline)
	}
	for _, kind := range changeKinds {
		var names, labels []string
		for _, id := range curesOf(r, result, kind.role) {
			if name := changeOf(r, id)[0].Name; !slices.Contains(names, name) {
				names = append(names, name)
				labels = append(labels, labelOf(r, id))
			}
		}
		switch {
		case len(labels) == 0:
		case kind.role == setting.RoleTuning, kind.role == setting.RoleGuarantee:
			return problem + " as it is, but works with " + humanize.Alternatives(labels) + "."
		default:
			return fmt.Sprintf("%s, and no %s was shown to help. It works with %s (%s).",
				problem, choiceNoun(r), humanize.Alternatives(labels), kind.name)
		}
	}
	if lucky := result.UndecidedFor(answer.ReasonChance); len(lucky) > 0 {
		return fmt.Sprintf("%s, and may work with %s only by chance. More repetitions can decide it.",
			problem, labelOf(r, lucky[0].Variant))
	}
	return problem + ", and no change was shown to help."
}

// curesOf returns the IDs of the variants that handle the load with a change of one role, beginning with the remedy.
func curesOf(r *report.Report, result *answer.Result, role setting.Role) []string {
	ids := append([]string{result.Remedy}, xslices.Without(result.Variants(), result.Remedy)...)
	return xslices.Filter(ids, func(id string) bool {
		v, row := r.Variant(id), result.Row(id)
		return v.Variant.Changes(role) && v.Worked() && row.Advice != answer.Failed && row.Reason != answer.ReasonChance
	})
}

// curesTable is the [changesTable] of a load that fails, with which nothing can be compared.
func curesTable(r *report.Report, result *answer.Result) doc.Table {
	metric := results.MetricByKey(result.Metric)
	t := doc.Table{Columns: slices.Concat(doc.TextColumns("kind", "change"), doc.NumberColumns(metric.Name))}
	t.AddRow("", "baseline", tables.FailureCell(result.Row(r.Run.Design.Groups[0].Baseline)).Text)
	for _, kind := range changeKinds {
		for _, id := range curesOf(r, result, kind.role) {
			t.AddRow(kind.name, labelOf(r, id), tables.MetricCell(r.Variant(id), metric.Key).PlainText())
		}
	}
	t.Notes = describeOtherAttempts(r, result)
	return t
}

// describeCPU says what the table cannot.
func describeCPU(r *report.Report) string {
	if r.Run.Experiment.Explanation.IsCPUBound {
		return "The simulated CPU is a limit."
	}
	return ""
}

// concludeExplanation words the deciding pair: the setting to change or, if there is none, what else helps.
func concludeExplanation(r *report.Report, result *answer.Result) string {
	pair := result.Pair
	switch {
	case result.Remedy != "" && r.Run.AvoidsElections(r.Run.Variant(result.Remedy)):
		return describeTimeout(r, pair)
	case result.Remedy != "" && result.Recommends(result.Remedy):
		instruction := r.Run.InstructionFor(changeOf(r, pair.Variant))
		return fmt.Sprintf("%s. It %s.", phrase.Capitalize(instruction), phrase.Change(pair))
	case result.Remedy != "":
		return fmt.Sprintf("Try %s. It %s, but another %s may be better still.",
			labelOf(r, pair.Variant), phrase.Change(pair), choiceNoun(r))
	case pair != nil && pair.ClearGain() != nil && r.Run.Variant(pair.Variant).Changes(setting.RoleGuarantee) &&
		r.Run.Variants[0].HasEvents():
		instruction := r.Run.InstructionFor(changeOf(r, pair.Variant))
		return fmt.Sprintf("%s. It %s.", phrase.Capitalize(instruction), phrase.Change(pair))
	case result.MainTradeOff() != nil:
		row := result.MainTradeOff()
		return fmt.Sprintf("Trade-off: %s %s, but %s.",
			labelOf(r, row.Variant), phrase.Change(row.Gain), phrase.Change(row.Loss))
	}

	noSetting := "No " + choiceNoun(r) + " was shown to help"
	undecided, other := undecidedGain(r, result), describeOtherGain(r, pair)
	switch {
	case undecided != nil && other != "":
		return describeUndecided(result, undecided, labelOf(r, undecided.Variant)) + " " + phrase.Capitalize(other) + "."
	case undecided != nil:
		return describeUndecided(result, undecided, labelOf(r, undecided.Variant))
	case other != "":
		return noSetting + ", but " + other + "."
	}
	return noSetting + "."
}

// describeOtherGain returns a clause if the deciding pair shows a gain from other hardware or another load.
func describeOtherGain(r *report.Report, pair *answer.Comparison) string {
	switch {
	case pair == nil || pair.ClearGain() == nil:
	case r.Run.Variant(pair.Variant).Changes(setting.RoleHardware):
		return "hardware with " + labelOf(r, pair.Variant) + " " + phrase.Change(pair)
	case r.Run.Variant(pair.Variant).Changes(setting.RoleLoad):
		return "a load with " + labelOf(r, pair.Variant) + " " + phrase.Change(pair)
	}
	return ""
}

// undecidedGain returns the inconclusive comparison that would change the conclusion if its gain were confirmed, or
// nil. Like a conclusion, it prefers a setting to hardware, and that to a load.
func undecidedGain(r *report.Report, result *answer.Result) *answer.Comparison {
	if result.Remedy != "" {
		return nil
	}
	for _, role := range []setting.Role{setting.RoleTuning, setting.RoleHardware, setting.RoleLoad} {
		for _, c := range changesOf(r, result, role) {
			switch mayMatter := c.Warning != nil || c.Speedup() >= 1+stats.EquivalenceMargin; {
			case c.ClearGain() != nil:
				return nil
			case c.Verdict == stats.Inconclusive && mayMatter:
				return &c
			}
		}
	}
	return nil
}

// describeUndecided words a result of [undecidedGain], with what would decide it.
func describeUndecided(result *answer.Result, c *answer.Comparison, label string) string {
	if w := cmp.Or(c.Warning, result.Warning()); w != nil { // it has its own remedy
		return fmt.Sprintf("Inconclusive: %s may help, but %s.", label, w)
	}
	if c.Ratio.DirectionOnly {
		return fmt.Sprintf("Inconclusive: %s may help. More repetitions can decide it.", label)
	}
	change := phrase.Aside(phrase.Delta(c.Ratio), phrase.CI(c.Ratio))
	return fmt.Sprintf("Inconclusive: %s may help, with a change in %s of %s. More repetitions can decide it.",
		label, results.MetricByKey(c.Metric).Quantity, change)
}

// offerTimeout says what a longer election timeout would do, unless that is the conclusion.
func offerTimeout(r *report.Report, result *answer.Result) string {
	for _, c := range changesOf(r, result, setting.RoleGuarantee) {
		if c.Variant != result.Remedy && r.Run.AvoidsElections(r.Run.Variant(c.Variant)) {
			return describeTimeout(r, &c)
		}
	}
	return ""
}

// describeTimeout words a comparison whose variant avoids elections. Its clients may wait longer all the same,
// because the election replaced a leader that was stuck.
func describeTimeout(r *report.Report, c *answer.Comparison) string {
	cost := report.FailoverCost(electionTimeouts(r, c.Variant))
	if loss := c.ClearLoss(); loss != nil {
		cost = phrase.Change(loss) + ", and " + cost
	} else if gain := c.ClearGain(); gain != nil {
		cost = phrase.Change(gain) + ", but " + cost
	}
	return fmt.Sprintf("To avoid the election, %s. That %s.", r.Run.InstructionFor(changeOf(r, c.Variant)), cost)
}

// electionTimeouts returns those of the baseline and of a variant in seconds. They are known only after a fault.
func electionTimeouts(r *report.Report, id string) (fromS, toS float64) {
	return r.Run.Variants[0].Recovery.ElectionTimeout.Seconds(), r.Run.Variant(id).Recovery.ElectionTimeout.Seconds()
}

// changesOf returns the comparisons of the changes with one role, from the best to the worst.
func changesOf(r *report.Report, result *answer.Result, role setting.Role) []answer.Comparison {
	var all []answer.Comparison
	for _, c := range result.WithoutFailures() {
		if r.Variant(c.Variant).Variant.Changes(role) {
			all = append(all, *c.OrBestCase())
		}
	}
	slices.SortStableFunc(all, func(a, b answer.Comparison) int { return cmp.Compare(b.Speedup(), a.Speedup()) })
	return all
}

// changesTable has a row for each change that helps or still may.
func changesTable(r *report.Report, result *answer.Result) doc.Table {
	metric := results.MetricByKey(result.Metric)
	value := func(id string) string { return tables.MetricCell(r.Variant(id), metric.Key).PlainText() }
	t := doc.Table{Columns: slices.Concat(
		doc.TextColumns("kind", "change"),
		doc.NumberColumns(metric.Name, "vs baseline ["+phrase.CILabel+"]"),
		doc.TextColumns(""),
	)}
	t.AddRow("", "baseline", value(result.Baseline), "", "")

	for _, kind := range changeKinds {
		for _, c := range changesOf(r, result, kind.role) {
			mayHelp := c.ClearGain() != nil || c.Verdict == stats.Inconclusive || c.Verdict == stats.Better
			if mayHelp || r.Run.AvoidsElections(r.Run.Variant(c.Variant)) {
				t.AddRow(kind.name, labelOf(r, c.Variant), value(c.Variant), formatGain(&c), sideEffects(&c))
			}
		}
	}
	t.Notes = describeOtherAttempts(r, result)
	return t
}

// describeOtherAttempts accounts for the changes that looked promising, but have no row.
func describeOtherAttempts(r *report.Report, result *answer.Result) []string {
	var notes, unconfirmed []string
	for _, params := range r.Run.Experiment.Explanation.Unconfirmed {
		unconfirmed = append(unconfirmed, r.Run.LabelOfChange(param.Sorted(params)))
	}
	if len(unconfirmed) > 0 && !r.Run.Variants[0].HasEvents() { // after a fault, one trial shows mostly chance
		notes = append(notes, "One trial also suggested a gain from "+humanize.List(unconfirmed)+".")
	}

	// The judge withholds the figures of the baseline's twins. The twins of another change have their rows.
	withheld := *result
	withheld.Unexercised = xslices.Filter(result.Unexercised, func(u answer.Unexercised) bool {
		return slices.Contains(u.Variants, result.Baseline)
	})
	return append(notes, advice.ExplainUnexercised(r, &withheld)...)
}

func formatGain(c *answer.Comparison) string {
	change := string(c.Verdict)
	if c.Significant() {
		change = phrase.Delta(c.Ratio)
	}
	return phrase.Join(" ", change, phrase.Bound(c), phrase.DeltaBounds(c.Ratio))
}

// sideEffects states the changes in other metrics that the primary one does not suggest.
func sideEffects(c *answer.Comparison) string {
	var effects []string
	for _, other := range c.Secondary() {
		if other.Matters() && (other.Verdict != c.Verdict || !c.Matters()) {
			effects = append(effects, results.MetricByKey(other.Metric).Name+" "+phrase.Delta(other.Ratio))
		}
	}
	return strings.Join(effects, ", ")
}
