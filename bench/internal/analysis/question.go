package analysis

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// ExperimentKind is the kind of an experiment's question. It decides how the answer reads.
type ExperimentKind string

// Kinds of questions.
const (
	ThroughputExperiment ExperimentKind = "how much"      // figures of one system
	ComparisonExperiment ExperimentKind = "which is best" // a choice
	RankingExperiment    ExperimentKind = "which matter"  // a ranking of settings
	StoresExperiment     ExperimentKind = "who is faster" // systems
	SLOExperiment        ExperimentKind = "how high"      // the highest rate within an objective
	DowntimeExperiment   ExperimentKind = "how long"      // the time without service
)

// question derives the kind from what a run varies.
func (s *summarizer) question() ExperimentKind {
	e, measured := s.run.Experiment, s.run.MeasuredVariants()
	other := func(axis string) bool {
		return !slices.Contains([]string{"op", "calls", "clients", "keys"}, axis) && differ(measured, axis)
	}
	otherwise := func(v *results.Variant) bool { return s.metric(v) != "ops/s" }
	switch {
	case s.run.SLO != nil:
		return SLOExperiment
	case e.Metric == results.MetricDowntime:
		return DowntimeExperiment
	case differ(measured, results.ServerBinKey):
	case e.OneAtATime:
		return RankingExperiment
	case s.comparesSystems():
		return StoresExperiment
	case len(measured) > 0 && !slices.ContainsFunc(e.Axes, other) && s.loadAxis == "" && !slices.ContainsFunc(measured, otherwise):
		return ThroughputExperiment
	}
	return ComparisonExperiment
}

// comparesSystems reports whether stores are compared, rather than a store with a part of itself.
func (s *summarizer) comparesSystems() bool {
	return differ(slices.DeleteFunc(s.run.MeasuredVariants(), func(v *results.Variant) bool {
		return v.Params["target"] == results.TargetDirect || v.Params["target"] == results.TargetEcho
	}), "target")
}

// headline answers questions about more than one comparison; "" if the answers say it all.
func (s *summarizer) headline(sum *Summary) string {
	broken := func(a Result) bool { return a.Best != "" && s.samples[a.Best].variant.Config["events"] != "none" }
	busy := slices.IndexFunc(sum.Results, func(a Result) bool { return len(a.Comparisons) > 0 && a.Conditions["clients"] != "1" })
	outage := slices.IndexFunc(sum.Results, broken)
	switch {
	case sum.Kind == ThroughputExperiment:
		return s.howMuch()
	case sum.Kind == StoresExperiment && busy >= 0:
		return s.whoIsFaster(&sum.Results[busy])
	case sum.Kind == DowntimeExperiment && outage >= 0:
		return s.howLong(&sum.Results[outage])
	case len(sum.Loads) > 0:
		return s.underLoadsWords(sum)
	}
	return ""
}

// underLoads returns the comparisons of one change, such as a new build, under more loads than a report has answers
// for. The last one is of all loads together. Other runs have none.
func (s *summarizer) underLoads(answers []Result) []Comparison {
	var rows []Comparison
	for _, a := range answers {
		if a.Kind != SingleVariant {
			rows = append(rows, a.Comparisons...)
		}
	}
	all := s.overall(rows)
	if len(rows) <= MaxDetailedResults || all == nil {
		return nil
	}
	return append(rows, *all)
}

// underLoadsWords advises by the geometric mean of all loads, unless a single load contradicts the advice.
func (s *summarizer) underLoadsWords(sum *Summary) string {
	loads := sum.Loads[:len(sum.Loads)-1]
	mean := sum.Loads[len(loads)]
	baseline := s.inSentence(loads[0].Baseline)
	var exceptions []string
	for _, c := range loads {
		gainsAgainstMean := c.Verdict == stats.Better && mean.Verdict != stats.Better
		losesAgainstMean := c.Verdict == stats.Worse && mean.Verdict != stats.Worse
		if gainsAgainstMean || losesAgainstMean {
			exceptions = append(exceptions, withRange(c.Ratio)+" under "+c.Load)
		}
		for _, op := range c.ByOperation {
			if op.Verdict == stats.Worse && op.matters(s.run.Experiment.Margin) && mean.Verdict != stats.Worse {
				exceptions = append(exceptions, op.Words()+" under "+c.Load)
			}
		}
	}
	tradeOff := slices.ContainsFunc(sum.Results, func(a Result) bool { return a.Kind == TradeOff })
	advice := "Compared with " + baseline
	switch {
	case tradeOff, len(exceptions) > 0:
	case mean.Verdict == stats.Better:
		advice = fmt.Sprintf("Use %s instead of %s", mean.Name, baseline)
	case mean.Verdict == stats.Worse, mean.Ratio.Equivalent():
		advice = "Keep " + baseline
	}
	sentence := fmt.Sprintf("%s: %s, on average over %d loads.", advice, mean.Words(), len(loads))
	if len(exceptions) > 0 {
		sentence += " But " + SomeOf(exceptions, mostNamed) + "."
	}
	return sentence
}

func nounOf(op string) string {
	return cmp.Or(map[string]string{"put": "puts", "get": "gets"}[op], "operations")
}

// howMuch returns the highest throughput of each operation, for each way to call, and the latency of a lone client.
func (s *summarizer) howMuch() string {
	var ops []string
	one, many := map[string]float64{}, map[string]float64{} // rates by operation, with one or many in a message
	atLeast, alone, called := "", "", ""
	for _, v := range s.run.MeasuredVariants() {
		b, op, rates := s.samples[v.ID], cmp.Or(v.Config["op"], v.Params["op"]), one
		if !b.worked() {
			if !s.run.Complete { // the highest rate may be missing
				atLeast = "At least "
			}
			continue
		}
		if v.Params["calls"] == results.CallsBatched {
			rates = many
		} else if v.Params["calls"] != "" {
			called = " with one gRPC call each"
		}
		if !slices.Contains(ops, op) {
			ops = append(ops, op)
		}
		rates[op] = max(rates[op], b.estimate("ops/s").Center)
		if alone == "" && v.Params["clients"] == "1" && !b.fails("p50-latency-ns") {
			alone = fmt.Sprintf(" A lone %s takes %s.", strings.TrimSuffix(nounOf(op), "s"), Latency(b.estimate("p50-latency-ns").Center))
		}
	}
	words := func(rates map[string]float64, named bool) string {
		var parts []string
		for _, op := range ops {
			noun := ""
			if named {
				noun = " " + nounOf(op)
			}
			if rates[op] > 0 {
				parts = append(parts, Rounded(rates[op])+noun)
			}
		}
		return JoinWords(parts)
	}
	switch {
	case len(one) == 0 && len(many) == 0:
		return ""
	case len(one) == 0:
		return atLeast + words(many, true) + " a second with many operations in one message." + alone
	case len(many) > 0:
		called += "; " + words(many, len(many) != len(one)) + " if clients send many in one message"
	}
	return atLeast + words(one, true) + " a second" + called + "." + alone
}

// whoIsFaster compares the baseline with the fastest variant of each other system.
func (s *summarizer) whoIsFaster(a *Result) string {
	baseline := s.samples[a.Baseline]
	system := func(id string) string { return s.samples[id].variant.Params["target"] }
	figure := baseline.figureOf(a.Metric)
	if a.Metric == "ops/s" {
		figure = Rounded(baseline.estimate(a.Metric).Center) + " " + nounOf(baseline.variant.Config["op"]) + " a second"
	}
	effects := slices.Clone(a.Comparisons)
	slices.SortStableFunc(effects, func(a, b Comparison) int { return cmp.Compare(b.speed(), a.speed()) })
	times, told, parts := " times that", []string{system(a.Baseline)}, []string{system(a.Baseline) + " " + figure}
	for _, e := range effects {
		name := system(e.Variant)
		switch {
		case slices.Contains(told, name):
			continue
		case e.Fails():
			parts = append(parts, name+" failed")
		case e.Problem != "":
			parts = append(parts, name+" has no valid measurement")
		case e.Caveat != "":
			parts = append(parts, name+" inconclusive")
		default:
			part := fmt.Sprintf("%s %.2f%s", name, e.Ratio.Center, times)
			if times = ""; e.Ratio.HasInterval() {
				part += fmt.Sprintf(" (%.2f to %.2f)", e.Ratio.Lo, e.Ratio.Hi)
			}
			parts = append(parts, part)
		}
		told = append(told, name)
	}
	load := cmp.Or(a.Conditions["clients"], baseline.variant.Config["clients"], "some") + " clients"
	if baseline.variant.Config["calls"] != results.CallsBatched {
		load += ", one call each"
	}
	return load + ": " + strings.Join(parts, ", ") + "."
}

// howLong returns the time without service after an event, by the variants that differ otherwise.
func (s *summarizer) howLong(a *Result) string {
	shown := func(id string) string {
		return ShowEstimate(results.MetricByKey(a.Metric), s.samples[id].estimate(a.Metric))
	}
	events := s.samples[a.Baseline].variant.Config["events"]
	sentence := fmt.Sprintf("%s without service %s", shown(a.Baseline), happened(events))
	sentence = strings.ToUpper(sentence[:1]) + sentence[1:]
	sentence += s.samples[a.Baseline].electionWords()
	if name := s.nameOf(s.samples[a.Baseline].variant); name != "" {
		sentence += ", with " + name
	}
	parts := []string{sentence}
	for _, e := range a.Comparisons {
		if e.Problem == "" {
			parts = append(parts, shown(e.Variant)+" with "+e.Name)
		}
	}
	return strings.Join(parts, "; ") + "."
}

// electionWords returns a clause with the part of the downtime that had no leader. It is empty if the election took
// longer, since it is then no part of the downtime: stale reads need no leader, and clients may find the new one before
// the runner's next poll does.
func (b *blockFigures) electionWords() string {
	election := b.estimate(results.MetricLeaderless)
	if election.Center == 0 || election.Center > b.estimate(results.MetricDowntime).Center {
		return ""
	}
	shown := ShowEstimate(results.MetricByKey(results.MetricLeaderless), election)
	if election.Censored { // perhaps no other node ever led
		return ", " + shown + " of it without a new leader"
	}
	return ", " + shown + " of it until another node led"
}

// happened words the first of some events: "after the leader died".
func happened(events string) string {
	first, _, _ := strings.Cut(events, " at ")
	verb, node, _ := strings.Cut(first, " ")
	if node != "leader" && node != "follower" {
		node = "node " + node
	}
	words := map[string]string{"kill": " died", "pause": " stood still", "partition": " lost its peers"}[verb]
	if words == "" {
		return "after " + first
	}
	return "after the " + node + words
}

// Rounded shows a rate for a sentence, with two or three digits: 49,900 becomes 50,000.
func Rounded(x float64) string {
	if x < 99.5 {
		return Digits(x)
	}
	step := math.Pow(10, max(0, math.Floor(math.Log10(x))-1))
	return grouped(math.Round(x/min(step, 1000)) * min(step, 1000))
}

// grouped writes a number with a comma before each three digits.
func grouped(x float64) string {
	s := fmt.Sprintf("%.0f", x)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}
