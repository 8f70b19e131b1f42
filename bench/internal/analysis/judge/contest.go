package judge

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// These are the rules that decide which variants to use and which to avoid. Their one margin
// is [stats.EquivalenceMargin]. A variant is judged against each of the others, so the presence of a
// second winner does not change what is said about a clear loser, and neither does the choice of the
// baseline.
//
// The baseline does decide close calls. Its comparisons are those of the tables, which the advice must
// not contradict, and their intervals are narrower than those of the other pairs. It also has a part in
// mayAllBeEqual, in keepsUp, and in preferring a gain that costs nothing to a trade-off.

// contest holds the comparisons between all variants of a group that can be compared.
type contest struct {
	// ids are the variants. If several are equally good, the first is preferred.
	ids      []string
	baseline string // it need not be among ids
	nameOf   func(id string) string
	// comparisons has one entry for each two variants, in either order.
	comparisons map[pair]answer.Comparison
	// hiddenCosts is set, in both orders, for two variants that differ in something that their
	// comparison does not show, such as durability.
	hiddenCosts map[pair]bool
	// hasUnknownRival is set if the group has a further variant, which cannot be compared and may
	// be the best.
	hasUnknownRival bool
}

// pair holds the ID of a variant, and that of the variant that it is compared with.
type pair [2]string

// judge returns the judgment of each variant by its ID, and the one to examine first. That is one to use
// if there is any.
func (c *contest) judge() (judgments map[string]answer.Judgment, best string) {
	unbeaten := c.survivors()
	// If a variant beats the baseline at no cost, a faster one that slows some operation type down, or
	// has a longer tail, does not stand in its way.
	rivals := slices.Clone(unbeaten) // those that may be the best
	hasCost := func(id string) bool {
		return slices.Contains(c.ids, c.baseline) && c.trades(id, c.baseline) && !c.hiddenCosts[pair{id, c.baseline}]
	}
	if !slices.Contains(rivals, c.baseline) {
		rivals = slices.DeleteFunc(rivals, hasCost)
	}

	judgments = map[string]answer.Judgment{}
	var good []string
	for _, id := range unbeaten {
		judgments[id] = undecided(answer.ReasonTradeOff)
		if slices.Contains(rivals, id) {
			judgments[id] = c.doubt(id, rivals)
		}
		if judgments[id].Advice == answer.Use {
			good = append(good, id)
		}
	}
	best = cmp.Or(c.leader(good), c.leader(rivals), c.leader(c.ids))

	opponents := slices.Concat([]string{best}, unbeaten, c.ids)
	for _, id := range c.ids {
		switch j, isUnbeaten := judgments[id]; {
		case !isUnbeaten && slices.Contains(unbeaten, c.baseline): // the tables have that comparison
			judgments[id] = c.defeat(id, append([]string{c.baseline}, opponents...))
		case !isUnbeaten:
			judgments[id] = c.defeat(id, opponents)
		case j.Reason == answer.ReasonTradeOff:
			j.Gain, j.Loss = c.tradeOff(id, opponents)
			judgments[id] = j
		}
	}
	return judgments, best
}

// survivors returns the variants that are not to be avoided. With several metrics, a variant can lose
// only to other losers and be ahead of every winner in something. It then remains a choice.
func (c *contest) survivors() []string {
	isLoser := func(id string) bool {
		return slices.ContainsFunc(c.ids, func(other string) bool { return c.isBeaten(id, other) })
	}
	winners := slices.DeleteFunc(slices.Clone(c.ids), isLoser)
	return slices.DeleteFunc(slices.Clone(c.ids), func(id string) bool {
		replaces := func(winner string) bool { return !c.gains(id, winner) }
		return isLoser(id) && slices.ContainsFunc(winners, replaces)
	})
}

// between returns the comparison of two variants, with the first as its numerator. That of a
// variant with itself shows nothing.
func (c *contest) between(id, other string) answer.Comparison {
	if comparison, ok := c.comparisons[pair{id, other}]; ok {
		return comparison
	}
	comparison := c.comparisons[pair{other, id}]
	return comparison.Inverse(c.nameOf(id))
}

// isBeaten reports whether a variant is clearly worse than another in some metric, and better in
// none. A loss in one operation type or in a tail counts only if the primary metric is known not to
// make up for it.
func (c *contest) isBeaten(id, other string) bool {
	comparison := c.between(id, other)
	gainsLittle := comparison.Ratio.HasInterval() && comparison.MaxPossibleGain() <= stats.EquivalenceMargin
	isWorse := comparison.ClearLoss() != nil && (comparison.Verdict != stats.Inconclusive || gainsLittle)
	return isWorse && !c.gains(id, other) && !c.mayAllBeEqual()
}

// mayAllBeEqual reports whether the baseline is among the variants and no variant differs
// significantly from it. The other pairs then prove nothing, as in Fisher's protected test: with
// them, noise would get a second chance to yield a loser.
func (c *contest) mayAllBeEqual() bool {
	isSignificant := func(c answer.Comparison) bool { return c.Ratio.Significant() }
	differs := func(id string) bool {
		comparison := c.between(id, c.baseline)
		return comparison.Significant() || slices.ContainsFunc(comparison.Secondary(), isSignificant)
	}
	return slices.Contains(c.ids, c.baseline) && !slices.ContainsFunc(c.ids, differs)
}

// loses reports whether a variant gives up anything that matters against another.
func (c *contest) loses(id, other string) bool {
	comparison := c.between(id, other)
	return comparison.ClearLoss() != nil || c.hiddenCosts[pair{id, other}]
}

// gains reports whether a variant is ahead of another in anything that may matter.
func (c *contest) gains(id, other string) bool {
	comparison := c.between(id, other)
	return comparison.Verdict == stats.Better && !comparison.Ratio.Equivalent() || c.loses(other, id)
}

// trades reports whether two variants are each ahead in something.
func (c *contest) trades(id, other string) bool {
	return c.loses(id, other) && c.gains(id, other) || c.loses(other, id) && c.gains(other, id)
}

// doubt returns the judgment of a variant that nothing beats. It is to be used unless a rival casts doubt on it.
func (c *contest) doubt(id string, rivals []string) answer.Judgment {
	var trades bool
	var mayLoseTo []string
	for _, rival := range rivals {
		comparison := c.between(id, rival)
		switch {
		case rival == id:
		case comparison.Warning != nil:
			return answer.Judgment{Advice: answer.Undecided, Reason: answer.ReasonNotComparable, Warning: comparison.Warning}
		case comparison.Problem == nil && !comparison.HasEvidence():
			return undecided(answer.ReasonFewRepetitions)
		case c.trades(id, rival):
			trades = true
		case c.loses(id, rival), !c.keepsUp(id, rival):
			mayLoseTo = append(mayLoseTo, rival)
		}
	}
	switch {
	case trades:
		return undecided(answer.ReasonTradeOff)
	case len(mayLoseTo) > 0 && c.hasUnknownRival:
		return undecided(answer.ReasonImprecise)
	case len(mayLoseTo) > 0:
		return answer.Judgment{Advice: answer.Undecided, Reason: answer.ReasonImprecise, MayLoseTo: mayLoseTo}
	case c.hasUnknownRival:
		return undecided(answer.ReasonRivalUnknown)
	}
	return answer.Judgment{Advice: answer.Use}
}

// keepsUp reports whether a variant is known to be at most the margin behind a rival, as in Hsu's
// multiple comparisons with the best (1984). Keeping or leaving the baseline is never advised from
// an inconclusive comparison.
func (c *contest) keepsUp(id, rival string) bool {
	comparison := c.between(id, rival)
	switch {
	case comparison.Verdict == stats.Equivalent, comparison.Verdict == stats.Better:
		return true
	case !comparison.Ratio.HasInterval():
		return false
	case comparison.Verdict == stats.Inconclusive && (id == c.baseline || rival == c.baseline):
		return false
	case results.Direction(comparison.Metric) == stats.HigherIsBetter:
		return comparison.Ratio.Lo >= 1-stats.EquivalenceMargin
	}
	return comparison.Ratio.Hi <= 1+stats.EquivalenceMargin
}

// leader returns the first of some variants that none of the others is significantly better than,
// or "".
func (c *contest) leader(ids []string) string {
	for _, id := range ids {
		if !slices.ContainsFunc(ids, func(other string) bool { return c.between(other, id).Verdict == stats.Better }) {
			return id
		}
	}
	return ""
}

// defeat returns the judgment of a variant that is beaten. It names the first of the opponents that beats it.
func (c *contest) defeat(id string, opponents []string) answer.Judgment {
	winner := opponents[slices.IndexFunc(opponents, func(other string) bool { return c.isBeaten(id, other) })]
	comparison := c.between(id, winner)
	metric := comparison.ClearLoss().Metric
	if id == c.baseline {
		comparison = c.between(winner, id)
	}
	return answer.Judgment{Advice: answer.Avoid, Defeat: comparison.By(metric)}
}

// tradeOff returns what a variant gains and loses against the first of the candidates that it trades
// with; there must be one. It returns nil if any of them differs from it in something that was not
// measured.
func (c *contest) tradeOff(id string, candidates []string) (gain, loss *answer.Comparison) {
	if slices.ContainsFunc(candidates, func(other string) bool { return c.hiddenCosts[pair{id, other}] }) {
		return nil, nil
	}
	i := slices.IndexFunc(candidates, func(other string) bool { return c.trades(id, other) })
	comparison := c.between(id, candidates[i])
	reverse := c.between(candidates[i], id)
	// A side that has no clear loss is behind in the primary metric; see gains.
	return comparison.By(cmp.Or(reverse.ClearLoss(), &reverse).Metric), cmp.Or(comparison.ClearLoss(), &comparison)
}
