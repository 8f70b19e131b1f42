package findings

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/advice"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
	"raftlab/kv/setting"
)

// changeKind names the changes of one role.
type changeKind struct {
	role setting.Role
	name string
}

// changeKinds are the parts of the table, in order.
var changeKinds = []changeKind{
	{role: setting.RoleTuning, name: "settings"},
	{role: setting.RoleGuarantee, name: "timeout"},
	{role: setting.RoleDesign, name: "design"},
	{role: setting.RoleHardware, name: "hardware"},
	{role: setting.RoleLoad, name: "load"},
}

// OfExplanation words the run of --explain.
func OfExplanation(r *report.Report) report.Findings {
	var f report.Findings
	if isUnconfirmed(r.Run) {
		f = ofUnconfirmed(r)
	} else {
		f = ofConfirmation(r)
	}
	f.OnlyChanges = r.Run.HasSmallStore()
	if f.OnlyChanges && len(r.Run.MeasuredVariants()) == 1 {
		f.Tables = nil
	}
	gaps := describeGaps(r)
	f.ArithmeticNotes = append(arithmeticNotes(r.Run), gaps...)
	f.Sections = []doc.Section{
		{Blocks: doc.Paragraphs(describeSmallStore(r.Run))},
		ArithmeticSection(r.Run),
		{Detail: doc.Brief, Blocks: doc.Paragraphs(gaps...)},
		{Detail: doc.Brief, Blocks: []doc.Block{singleTrialsTable(r, maxBriefSingleTrials)}},
	}
	f.Sections = append(f.Sections,
		doc.InFull(append(arithmeticBlocks(r.Run, f.ArithmeticNotes), singleTrialsTable(r, math.MaxInt))...))
	return f
}

// ofConfirmation words the comparison of the changes that a screening has selected.
func ofConfirmation(r *report.Report) report.Findings {
	result := &r.Answer.Results[0]
	f := newFindings(r, explain)
	if result.Remedy != "" {
		next := NextRequest(r.Run.Request, r.Run.Variant(result.Remedy))
		f.Next = doc.Command{Purpose: "Next bottleneck", Line: next.String()}
		if list, ok := ListRequest(r.Run.Request, &r.Run.Variants[0], r.Run.Variant(result.Remedy)); ok {
			f.Values = doc.Command{Purpose: "Compare values", Line: list.String()}
		}
	} else {
		f.Repetitions = suggestRepetitions(r)
	}
	if isRanked(r, result) && undecidedGain(r, result) != nil && result.Warning() == nil {
		f.Repetitions = moreRepetitions(r)
	}
	arrangeChanges(r, result, &f.Tables[0])
	return f
}

// baselineFails reports whether the load fails as it is.
func baselineFails(r *report.Report, result *answer.Result) bool {
	return result.Row(r.Run.Design.Groups[0].Baseline).Advice == answer.Failed
}

// isRanked reports whether the changes have been compared with the load as it is, with confidence intervals.
func isRanked(r *report.Report, result *answer.Result) bool {
	return !baselineFails(r, result) && result.Baseline == r.Run.Design.Groups[0].Baseline && result.Confidence > 0
}

// explain is the wording of --explain. If nothing can be ranked, the usual one says why.
func explain(r *report.Report, result *answer.Result) []string {
	var sentences []string
	switch {
	case isUnconfirmed(r.Run):
		return append([]string{concludeUnconfirmed(r.Run)}, describeLimits(r, result)...)
	case baselineFails(r, result):
		sentences = slices.Concat([]string{concludeFailingLoad(r, result)}, describeLimits(r, result),
			optionNotes(r, curesOf(r, result, setting.RoleTuning)...))
		cures := slices.Concat(curesOf(r, result, setting.RoleTuning), curesOf(r, result, setting.RoleGuarantee))
		if len(cures) > 0 {
			sentences = append(sentences, describeErrors(r, cures[0]), describePrice(r, cures[0]))
		} else if !slices.ContainsFunc(changeKinds, func(k changeKind) bool { return len(curesOf(r, result, k.role)) > 0 }) {
			sentences = append(sentences, describeSearch(r)...)
		}
	case isRanked(r, result):
		if baseline := &r.Summary.Variants[0]; baseline.OutOfClients {
			sentences = []string{phrase.RateLimit(baseline) + ": " + phrase.AchievedRate(baseline) + "."}
		}
		offers := slices.Concat(describeTimeouts(r, result), offerTransfer(r, result))
		sentences = slices.Concat(sentences, []string{concludeExplanation(r, result)},
			optionNotes(r, helpfulSettings(r, result)...), offers, offerImport(r, result))
		if len(offers) == 0 && (result.Pair == nil || result.Pair.ClearGain() == nil) {
			sentences = append(sentences, describeSearch(r)...)
		}
		sentences = append(sentences, describeCPU(r), advice.ExplainSnapshots(r, *result))
	case r.Run.HasSmallStore() && result.Kind == answer.SingleVariant: // the first round of a screening
		return []string{concludeUnconfirmed(r.Run)}
	default:
		return conclude(r, result)
	}
	return sentences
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
	if mayBeNoise := result.UndecidedFor(answer.ReasonChance); len(mayBeNoise) > 0 {
		return fmt.Sprintf("%s, and no change was shown to help. The trials with %s are inconclusive.",
			problem, labelOf(r, mayBeNoise[0].Variant))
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
	case result.Remedy != "" && (result.Recommends(result.Remedy) || !r.Run.Variant(result.Remedy).IsAdvisable()):
		instruction := r.Run.InstructionFor(changeOf(r, pair.Variant))
		return phrase.Join(" ", phrase.Capitalize(instruction)+". It "+phrase.Change(pair)+".",
			describePrice(r, pair.Variant))
	case result.Remedy != "":
		return fmt.Sprintf("Try %s. It %s, but another %s may be better still.",
			labelOf(r, pair.Variant), phrase.Change(pair), choiceNoun(r))
	case result.MainTradeOff() != nil:
		row := result.MainTradeOff()
		return fmt.Sprintf("Trade-off: %s %s, but %s.",
			labelOf(r, row.Variant), phrase.Change(row.Gain), phrase.Change(row.Loss))
	}

	none := "No " + choiceNoun(r) + " was shown to help"
	if len(describeTimeouts(r, result)) > 0 {
		none = "No " + choiceNoun(r) + " was shown to be clearly better"
	}
	text := phrase.Join(", but ", none, describeOtherGain(r, pair)) + "."
	if c := undecidedGain(r, result); c != nil {
		text += " The trials with " + labelOf(r, c.Variant) + " are inconclusive"
		if w := cmp.Or(c.Warning, result.Warning()); w != nil { // it has its own remedy
			text += ", because " + w.String()
		}
		text += "."
	}
	return text
}

// describeOtherGain returns a clause if the deciding pair shows a gain from other hardware, another load or
// another design.
func describeOtherGain(r *report.Report, pair *answer.Comparison) string {
	switch {
	case pair == nil || pair.ClearGain() == nil || transfersFirst(r, pair.Variant):
	case r.Run.Variant(pair.Variant).Changes(setting.RoleHardware):
		return "hardware with " + labelOf(r, pair.Variant) + " " + phrase.Change(pair)
	case r.Run.Variant(pair.Variant).Changes(setting.RoleLoad):
		return "a load with " + labelOf(r, pair.Variant) + " " + phrase.Change(pair)
	case r.Run.IsImport(changeOf(r, pair.Variant)):
		return "a design with " + labelOf(r, pair.Variant) + ", which you get by importing raftlab's package transport, " +
			phrase.Change(pair)
	case r.Run.Variant(pair.Variant).Changes(setting.RoleDesign):
		return "a design with " + labelOf(r, pair.Variant) + ", which needs new code, " + phrase.Change(pair)
	}
	return ""
}

// offerImport names a change that package transport has, if that gains more than the change in the conclusion.
func offerImport(r *report.Report, result *answer.Result) []string {
	for _, c := range changesOf(r, result, setting.RoleDesign) {
		gainsMore := result.Pair != nil && result.Pair.Variant != c.Variant && c.Speedup() > result.Pair.Speedup()
		if gain := c.ClearGain(); gain != nil && gainsMore && r.Run.IsImport(changeOf(r, c.Variant)) {
			return []string{phrase.Capitalize(describeOtherGain(r, gain)) + "."}
		}
	}
	return nil
}

// undecidedGain returns the inconclusive comparison that would change the conclusion if its gain were confirmed, or
// nil. Like a conclusion, it prefers a setting to hardware, and that to a load.
func undecidedGain(r *report.Report, result *answer.Result) *answer.Comparison {
	if result.Remedy != "" {
		return nil
	}
	roles := []setting.Role{setting.RoleTuning, setting.RoleGuarantee, setting.RoleHardware, setting.RoleLoad}
	for _, role := range roles {
		for _, c := range changesOf(r, result, role) {
			switch mayMatter := c.Warning != nil || c.Speedup() >= 1+stats.EquivalenceMargin; {
			case role == setting.RoleGuarantee && r.Run.AvoidsElections(r.Run.Variant(c.Variant)):
			case c.ClearGain() != nil:
				return nil
			case c.Verdict == stats.Inconclusive && mayMatter:
				return &c
			}
		}
	}
	return nil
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

// arrangeChanges names the rows of a table by their changes, and sorts them by kind and then from the best to the
// worst. The brief report has only those that help or still may. The conclusion has the advice.
func arrangeChanges(r *report.Report, result *answer.Result, t *report.Table) {
	kindOf := func(row report.Row) int {
		return slices.IndexFunc(changeKinds, func(k changeKind) bool { return r.Run.Variant(row.Variant).Changes(k.role) })
	}
	speedup := func(row report.Row) float64 {
		if baselineFails(r, result) && row.Variant == result.Remedy { // the conclusion begins with it
			return math.Inf(1)
		}
		return r.ComparisonOf(row.Variant).OrBestCase().Speedup()
	}
	for i := range t.Rows {
		row := &t.Rows[i]
		v := r.Variant(row.Variant)
		row.Key, row.Priority = param.Key{{Value: cmp.Or(labelOf(r, row.Variant), "unchanged")}}, doc.Essential
		if row.Tone != doc.Bad {
			row.Verdict, row.Tone = withDetails(r, result, row.Variant, ""), ""
		}
		if kindOf(*row) < 0 {
			continue
		}
		kind := changeKinds[kindOf(*row)]
		row.Group = "changes to the " + kind.name
		mayHelp := slices.Contains(curesOf(r, result, kind.role), row.Variant)
		if baselineFails(r, result) { // the changes have only been compared with each other
			row.Change, row.IsBaseline = nil, false
			if row.Tone != doc.Bad {
				row.Verdict = ""
			}
		} else if c := row.Change; c != nil && isRanked(r, result) {
			isOpen := c.ClearGain() != nil || c.Verdict == stats.Inconclusive || c.Verdict == stats.Better
			isJudged := slices.ContainsFunc(result.WithoutFailures(), func(c answer.Comparison) bool {
				return c.Variant == row.Variant
			})
			mayHelp = isJudged && (isOpen || r.Run.AvoidsElections(&v.Variant))
		}
		if !mayHelp {
			row.Priority = doc.Minor
		}
	}
	slices.SortStableFunc(t.Rows, func(a, b report.Row) int {
		return cmp.Or(cmp.Compare(kindOf(a), kindOf(b)), cmp.Compare(speedup(b), speedup(a)))
	})
	t.VerdictHeading, t.Notes = "", append(describeOtherAttempts(r, result), describeShortWindows(r)...)
}

// describeSmallStore says which trials have had fewer keys than the user asked for, or returns "".
func describeSmallStore(run *results.Run) string {
	keys := run.Experiment.Explanation.ScreeningKeys
	store := "a small store of " + humanize.Integer(uint64(keys)) + " keys"
	switch {
	case keys == 0:
		return ""
	case run.HasSmallStore():
		return "The trials used " + store + ", so their absolute figures are withheld. " +
			"To measure those, replace --explain with --topology simulated."
	}
	return "The screening used " + store + ", and the confirmation all keys."
}

// describeShortWindows says if the trials have ended before the window that the user asked for.
func describeShortWindows(r *report.Report) []string {
	var notes []string
	e := r.Run.Experiment.Explanation
	endsSooner := func(v results.Variant) bool {
		var windows []float64
		for _, t := range r.Run.TrialsOf(v.ID, results.TrialMeasured) {
			windows = append(windows, t.WindowS)
		}
		return len(windows) > 0 && stats.UpperMedian(windows) < e.GivenWindowS // the report prints that median
	}
	if slices.ContainsFunc(r.Run.Variants, endsSooner) {
		notes = append(notes, "Windows ended once they had counted enough, even before the "+
			humanize.Seconds(e.GivenWindowS)+" of --duration.")
	}
	return notes
}

// describeOtherAttempts accounts for the changes that have no figures.
func describeOtherAttempts(r *report.Report, result *answer.Result) []string {
	// The judge withholds the figures of the baseline's twins. The twins of another change have their rows.
	withheld := *result
	withheld.Unexercised = xslices.Filter(result.Unexercised, func(u answer.Unexercised) bool {
		return slices.Contains(u.Variants, result.Baseline)
	})
	return advice.ExplainUnexercised(r, &withheld)
}
