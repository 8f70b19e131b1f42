package analysis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

const mostNamed = 3

// sentence returns an answer as advice: what to do, then the evidence.
func (s *summarizer) sentence(a *Result) string {
	var best, baseline, figure string
	if a.Best != "" {
		best, baseline = s.inSentence(a.Best), s.inSentence(a.Baseline)
		figure = s.samples[a.Best].figureOf(a.Metric)
	}
	var changes []string
	for i := range a.Comparisons {
		changes = append(changes, a.Comparisons[i].Words())
	}
	switch a.Kind {
	case NoData:
		none := fmt.Sprintf("No variant has a %s", results.MetricByKey(a.Metric).Quantity)
		switch {
		case a.Measured == 0:
			return "Nothing was measured: no attempt is valid."
		case results.IsLatency(a.Metric):
			return none + ": too many operations failed."
		}
		return none + "."
	case Inconclusive:
		if caveat := a.Caveat(); caveat != "" {
			return "Inconclusive: " + caveat + "."
		}
		if len(a.Variants) == 1 {
			return fmt.Sprintf("Too short to tell: up to now, %s. Use a longer --duration.", figure)
		}
		if warning := stats.SampleSizeWarning(a.Repetitions); warning != "" {
			return "Not decided: " + warning + "."
		}
		if s.run.Experiment.OneAtATime || len(a.unmeasured()) == len(a.Comparisons) { // a ranking has its changes in the table
			return "Not decided: " + possibleGain(a, baseline) + "."
		}
		return fmt.Sprintf("Not decided: %s. Measured: %s.", possibleGain(a, baseline), SomeOf(changes, mostNamed))
	case SingleVariant:
		return figure + "."
	case UseBest:
		if a.Best == a.Baseline {
			return fmt.Sprintf("Use %s: nothing else could do the work.", best)
		}
		return useWords(a, best, figure, baseline, s.run.Experiment.Margin) + s.contenderWords(a)
	case KeepBaseline:
		keep := "Keep "
		if !s.samples[a.Baseline].variant.Baseline { // it only came first
			keep = "Use "
		}
		return fmt.Sprintf("%s%s: %s.", keep, baseline, SomeOf(changes, mostNamed))
	case TradeOff:
		return s.tradeOffWords(a, baseline)
	case LoadSweep:
		load := Setting(s.samples[a.Best].variant, s.loadAxis)
		if m := results.MetricByKey(a.Metric); m.Quantity != "throughput" {
			return fmt.Sprintf("No load has a significantly lower %s than %s.", m.Quantity, load)
		}
		if a.Best == a.Variants[len(a.Variants)-1] {
			return fmt.Sprintf("Throughput still grows at %s, the most measured.", load)
		}
		return fmt.Sprintf("Throughput stops growing at %s.", load)
	case Ranking:
		return s.rankingWords(a)
	case MaxRate: // rateWords
	}
	return ""
}

// possibleGain says what keeps an answer from advising its baseline.
func possibleGain(a *Result, baseline string) string {
	switch names := a.unmeasured(); {
	case names != nil:
		return "there is no valid measurement of " + SomeOf(names, mostNamed)
	case a.Caveat() != "":
		return a.Caveat()
	}
	return fmt.Sprintf("something could still be up to %s better than %s", Percent(a.MaxPossibleGain()), baseline)
}

// contenderWords returns a sentence with the variants that may be as good as the advised one; "" without any.
func (s *summarizer) contenderWords(a *Result) string {
	if len(a.Contenders) == 0 {
		return ""
	}
	var names []string
	for _, id := range a.Contenders {
		names = append(names, s.inSentence(id))
	}
	return fmt.Sprintf(" But %s is not significantly better than %s.", s.inSentence(a.Best), SomeOf(names, mostNamed))
}

// inSentence names a variant. A baseline without a setting of its own is "the baseline".
func (s *summarizer) inSentence(id string) string {
	return cmp.Or(s.nameOf(s.samples[id].variant), "the baseline")
}

// tradeOffWords returns the figure of each variant, and its difference from the baseline.
func (s *summarizer) tradeOffWords(a *Result, baseline string) string {
	figure := func(id string) string { return s.samples[id].figureOf(a.Metric) }
	parts := []string{figure(a.Baseline) + " with " + baseline}
	for _, e := range a.Comparisons {
		words := e.Words()
		if e.Ratio.Significant() {
			words = fmt.Sprintf("%s with %s, %s", figure(e.Variant), e.Name, withRange(e.Ratio))
		}
		parts = append(parts, words)
	}
	return strings.Join(parts, "; ") + "."
}

// useWords names the best variant, its lead over the baseline, and the others that lead too.
func useWords(a *Result, best, figure, baseline string, margin float64) string {
	var others []string
	ratio := stats.Estimate{}
	for _, e := range a.Comparisons {
		switch {
		case e.Variant == a.Best:
			ratio = e.Ratio
		case e.improves(margin):
			others = append(others, fmt.Sprintf("%s (%s)", e.Name, Ratio(e.Ratio)))
		}
	}
	than := " than "
	if ratio.Center >= 2 {
		than = " "
	}
	sentence := fmt.Sprintf("Use %s: %s, %s%s%s (%s).", best, figure, Ratio(ratio), than, baseline, RatioRange(ratio))
	if len(others) > 0 {
		sentence += fmt.Sprintf(" Also better: %s.", SomeOf(others, mostNamed))
	}
	return sentence
}

// rankingWords returns the settings to avoid and those to try, first whatever matters most.
func (s *summarizer) rankingWords(a *Result) string {
	var avoid []string
	var better []Comparison
	betterFirst := false
	for _, e := range a.Comparisons { // the largest first
		switch {
		case e.Fails(), e.matters(s.run.Experiment.Margin) && e.Verdict == stats.Worse:
			avoid = append(avoid, e.Name)
		case e.matters(s.run.Experiment.Margin) && e.improves(s.run.Experiment.Margin):
			better, betterFirst = append(better, e), betterFirst || len(avoid) == 0
		}
	}
	mayMatter := func(e Comparison) bool { return !e.Ratio.Equivalent() || e.matters(s.run.Experiment.Margin) }
	above, try := "Avoid ", tryWords(a, better)
	switch {
	case len(avoid) == 0 && len(better) == 0 && !slices.ContainsFunc(a.Comparisons, mayMatter):
		return "Keep the defaults: no setting was found to matter."
	case len(avoid) == 0:
		return try
	case len(avoid) > mostNamed:
		above = "Above all, avoid "
	}
	above += JoinWords(avoid[:min(len(avoid), mostNamed)]) + "."
	if betterFirst || len(better) == 0 {
		return try + " " + above
	}
	return above + " " + try
}

// tryWords advises the better settings of a ranking together if that brings more, else the best one.
func tryWords(a *Result, better []Comparison) string {
	switch {
	case len(better) > 0:
	case a.gainIsPossible():
		return "No gain is significant, but " + possibleGain(a, "the defaults") + "."
	default:
		return "Keep the defaults."
	}
	one, together := better[0], a.Combined
	try := fmt.Sprintf("Try %s: %s.", one.Name, withRange(one.Ratio))
	if strings.HasPrefix(one.Name, "gomaxprocs ") { // on cores of their own, nodes need them all
		try = fmt.Sprintf("Where nodes share cores, %s brought %s.", one.Name, withRange(one.Ratio))
	}
	switch {
	case len(better) == 1:
		return try
	case together == nil:
		return fmt.Sprintf("%s %d more were better alone, but not measured together with it.", try, len(better)-1)
	case a.Best == together.Variant:
		return fmt.Sprintf("Try %s, all together: %s.", together.Name, withRange(together.Ratio))
	case together.Fails():
		return fmt.Sprintf("%s Don't combine %s: %s.", try, together.Name, together.Problem)
	case !together.Ratio.HasInterval():
		return fmt.Sprintf("%s There is no result for %s together.", try, together.Name)
	case !clearlyWorse(together, &one):
		return fmt.Sprintf("%s Together, %s brought no clear gain over that: %s.",
			try, together.Name, withRange(together.Ratio))
	}
	return fmt.Sprintf("%s Don't combine %s: together they brought %s.", try, together.Name, withRange(together.Ratio))
}

// clearlyWorse reports whether the whole interval of a comparison is worse than that of another.
func clearlyWorse(c, than *Comparison) bool {
	if direction(c.Metric) == stats.HigherIsBetter {
		return c.Ratio.Hi < than.Ratio.Lo
	}
	return c.Ratio.Lo > than.Ratio.Hi
}

func rateWords(run *results.Run, f *results.SearchResult) string {
	o, tried := run.SLO, run.TrialsOf(f.Variant, results.TrialSearch)
	tried = slices.DeleteFunc(tried, func(t *results.Trial) bool { return t.Met == nil })
	misses, _ := missed(o, tried)
	reached := fmt.Sprintf("Without a limit, the same clients reached %s.", rate(f.ClosedLoopOpsPerS))
	if f.Clients > f.InitialClients {
		reached = fmt.Sprintf("The search raised clients from %d to %d, which reached %s in a closed loop.",
			f.InitialClients, f.Clients, rate(f.ClosedLoopOpsPerS))
	}
	var sentence string
	switch f.Outcome {
	case results.SearchFound:
		sentence = keepWords(o, f.Rate) + " "
		if halfWidth(f.Rate) > wide {
			sentence += "In between, measurements differ; more repetitions, by --repetitions, tell more. "
		}
		if f.Operation != "" && results.MetricByKey(o.Metric).Operation() == results.AllOperations {
			sentence += "The limit holds for puts and for gets separately. "
		}
		sentence += reached
	case results.SearchMissed:
		sentence = fmt.Sprintf("No rate is low enough: %s. %s%s", lowestWords(f, lowest(tried)), reachableWords(o, f), reached)
	case results.SearchFailed:
		sentence = "It cannot do the work: " + f.Problem + "."
	case results.SearchInconclusive:
		switch {
		case f.Rate.N == 0:
			sentence = "No rate was tried."
		case 2*f.LateTrials > misses:
			return fmt.Sprintf("%s: Not decided: the generator was late in %s. The machine is too busy or too small.",
				o.DescribeLimit(), results.Plural(f.LateTrials, "measurement"))
		case !run.Complete:
			sentence = fmt.Sprintf("Not decided: %s ops/s %s. Let the search finish.", rate(f.Rate.Center), rateInterval(f.Rate))
		default:
			longer := time.Duration(4 * run.Experiment.DurationS * float64(time.Second))
			sentence = fmt.Sprintf("Not decided: it is missed above %s ops/s, and perhaps at any rate: %s. %sLonger measurements "+
				"tell more: --duration %v.", rate(f.Rate.Hi), lowestWords(f, lowest(tried)), reachableWords(o, f), longer)
		}
	}
	if f.Clients > f.InitialClients && f.Outcome == results.SearchInconclusive {
		sentence += " " + reached
	}
	if f.ClientBound {
		sentence += fmt.Sprintf(" The limit may be that of clients=%d, which the search could not raise: "+
			"the service may sustain more.", f.Clients)
	}
	if f.LateTrials > 0 {
		sentence += fmt.Sprintf(" In %d of the measurements that missed it the generator was late: "+
			"the servers alone may bear more.", f.LateTrials)
	}
	if f.Outcome == results.SearchFound {
		return sentence
	}
	return o.DescribeLimit() + ": " + sentence
}

func rate(x float64) string { return Count(results.RoundRate(x)) }

func rateInterval(e stats.Estimate) string {
	return fmt.Sprintf("(%s to %s with 95 %% confidence)", rate(e.Lo), rate(e.Hi))
}

// keepWords says which rate keeps an objective.
func keepWords(o *results.SLO, e stats.Estimate) string {
	if halfWidth(e) <= wide {
		return fmt.Sprintf("%s operations a second keep %s %s.", grouped(results.RoundRate(e.Center)), o.DescribeLimit(), rateInterval(e))
	}
	return fmt.Sprintf("%s operations a second keep %s, and more than %s don't (95 %% confidence).",
		grouped(results.RoundRate(e.Lo)), o.DescribeLimit(), grouped(results.RoundRate(e.Hi)))
}

// lowestWords says how many operations were slow in trials, which are sorted by rate.
func lowestWords(f *results.SearchResult, trials []*results.Trial) string {
	rates := rate(trials[len(trials)-1].Rate)
	if trials[0].Rate < trials[len(trials)-1].Rate {
		rates = rate(trials[0].Rate) + " to " + rates
	}
	op := cmp.Or(f.Operation, results.AllOperations)
	share, longest := slow(trials, op, 0), int64(0)
	for _, t := range trials {
		longest = max(longest, t.Response[op].MaxNs)
	}
	words := fmt.Sprintf("at %s ops/s, %s %% of the %s took longer", rates, wholePercent(share), nounOf(op))
	if longest < results.FailedLatencyNs {
		words += ", up to " + Latency(longest)
	}
	if share < 0.2 {
		words += ", as when a disk or the machine stalls"
	}
	return words
}

func reachableWords(o *results.SLO, f *results.SearchResult) string {
	if f.Relaxed == nil {
		return ""
	}
	higher := *o
	higher.LimitNs = f.Relaxed.LimitNs
	return keepWords(&higher, f.Relaxed.Rate) + " "
}

// String returns a reason as a sentence.
func (r *Attribution) String() string {
	share := "most"
	if r.Share <= 0.5 {
		share = Percent(r.Share)
	}
	return fmt.Sprintf("A write takes %s longer (%s to %s) with %s than with %s, %s of it in %s.", Latency(r.More.Center),
		Latency(r.More.Lo), Latency(r.More.Hi), r.Slower, r.Faster, share, strings.Join(r.Parts, ", above all "))
}

// Words returns the difference from the baseline: 30 % less throughput with X (27 to 33 %).
func (e *Comparison) Words() string {
	with := " with " + e.Name
	switch {
	case e.Problem != "":
		return e.Problem + with
	case e.Caveat != "":
		return e.Caveat
	case !e.Ratio.HasInterval():
		return "too few repetitions" + with
	case !e.Ratio.Significant() && !e.Ratio.Equivalent():
		return fmt.Sprintf("an inconclusive result%s (%s)", with, RatioRange(e.Ratio))
	case !e.Ratio.Significant():
		return fmt.Sprintf("no difference was found%s (%s)", with, RatioRange(e.Ratio))
	}
	than := " "
	if e.Ratio.Center >= 2 {
		than = " the "
	}
	return fmt.Sprintf("%s%s%s%s (%s)", Ratio(e.Ratio), than, results.MetricByKey(e.Metric).Quantity, with, RatioRange(e.Ratio))
}

// withRange words a ratio with its interval: "30 % less (27 to 33 %)".
func withRange(ratio stats.Estimate) string {
	return fmt.Sprintf("%s (%s)", Ratio(ratio), RatioRange(ratio))
}

// Ratio words a ratio: "30 % less", "2.5 times".
func Ratio(ratio stats.Estimate) string {
	if x := ratio.Center; x >= 2 {
		return fmt.Sprintf("%.1f times", x)
	}
	return MoreOrLess(ratio.Center)
}

// MoreOrLess words a ratio near 1: "30 % less".
func MoreOrLess(ratio float64) string {
	if ratio < 1 {
		return wholePercent(1-ratio) + " % less"
	}
	return wholePercent(ratio-1) + " % more"
}

// wholePercent shows a fraction without its unit. Only below 1 % it has a decimal.
func wholePercent(fraction float64) string {
	if fraction < 0.0095 {
		return strings.TrimSuffix(fmt.Sprintf("%.1f", 100*fraction), ".0")
	}
	return fmt.Sprintf("%.0f", 100*fraction)
}

// RatioRange words the interval of a ratio in the direction of its centre: "27 to 33 %".
func RatioRange(ratio stats.Estimate) string {
	switch {
	case !ratio.HasInterval():
		return ""
	case ratio.Center >= 2:
		return fmt.Sprintf("%.1f to %.1f", ratio.Lo, ratio.Hi)
	case ratio.Hi <= 1:
		return fmt.Sprintf("%s to %s %%", wholePercent(1-ratio.Hi), wholePercent(1-ratio.Lo))
	case ratio.Lo >= 1:
		return fmt.Sprintf("%s to %s %%", wholePercent(ratio.Lo-1), wholePercent(ratio.Hi-1))
	}
	return MoreOrLess(ratio.Lo) + " to " + MoreOrLess(ratio.Hi)
}

// FigureOf shows a metric with its value: "12.3k ops/s", "p99 1.25 ms".
func FigureOf(metric string, value float64) string {
	m := results.MetricByKey(metric)
	switch {
	case isFailed(metric, value):
		return "no " + m.Name
	case m.Unit == results.UnitCount, m.Unit == results.UnitBytesPerSecond:
		return Show(m, value) + " " + m.Name
	case m.Quantile > 0, m.Unit == results.UnitRatio:
		return m.Name + " " + Show(m, value)
	}
	return m.Quantity + " " + Show(m, value)
}

// JoinWords makes "a, b and c" of three words.
func JoinWords(words []string) string {
	if len(words) < 2 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:len(words)-1], ", ") + " and " + words[len(words)-1]
}

// SomeOf joins the first names and counts the others.
func SomeOf(names []string, most int) string {
	if more := len(names) - most; more > 0 {
		names = append(slices.Clone(names[:most]), fmt.Sprintf("%d more", more))
	}
	return JoinWords(names)
}
