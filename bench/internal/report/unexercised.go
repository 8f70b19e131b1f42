package report

import (
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
	"raftlab/transport"
)

// maxSuggestedValueSize keeps a suggested value well below the default of max-request-size.
const maxSuggestedValueSize = 32 << 20

// suggestLoad names a load that would raise a counter.
func suggestLoad(counter string, valueSize int64) string {
	evidence := results.EvidenceOf(counter)
	if evidence.SizeSetting == "" {
		return evidence.Load
	}
	size := setting.Size(min(valueSize, maxSuggestedValueSize))
	return phrase.Join(" with ", phrase.Setting("value-size", size.String()), evidence.Load)
}

// noAdvice says why there is no advice on a subject, and which load would exercise it.
func noAdvice(subject, lacks string, valueSize int64) string {
	return fmt.Sprintf("no advice on %s: %s. Try %s.",
		subject, results.EvidenceOf(lacks).Observed, suggestLoad(lacks, valueSize))
}

// ExplainUnexercised has a sentence for each counter that the load of a result did not raise. It returns
// "" if the load exercised all settings.
func (r *Report) ExplainUnexercised(result *analysis.Result) string {
	var counters []string
	subjects := map[string][]string{}
	valueSizes := map[string]int64{}
	for _, u := range result.Unexercised {
		if subjects[u.Lacks] == nil {
			counters = append(counters, u.Lacks)
		}
		subject := u.Setting
		if result.Kind != analysis.NotExercised { // other values of the setting may have a verdict
			subject = r.NameOf(u.Variants[0])
		}
		if !slices.Contains(subjects[u.Lacks], subject) {
			subjects[u.Lacks] = append(subjects[u.Lacks], subject)
		}
		valueSizes[u.Lacks] = max(valueSizes[u.Lacks], u.ValueSize)
	}

	var sentences []string
	for _, counter := range counters {
		sentence := noAdvice(humanize.List(subjects[counter]), counter, valueSizes[counter])
		sentences = append(sentences, phrase.Capitalize(sentence))
	}
	return strings.Join(sentences, " ")
}

// concludeUnexercisedCurve names the values of a curve that its load cannot tell apart. If it can tell
// smaller values from them, the first is large enough, and they are compared with it.
func concludeUnexercisedCurve(c *analysis.Curve) string {
	u := c.Unexercised
	var values []string
	for _, id := range u.Variants {
		values = append(values, c.Point(id).Value)
	}
	if len(u.Smaller) == 0 {
		return phrase.Capitalize(noAdvice(formatCurveValues(c, values), u.Lacks, u.ValueSize))
	}
	return fmt.Sprintf("With this load, %s is large enough: %s. Compared with it, %s. To compare %s, try %s.",
		phrase.Setting(c.Setting, values[0]), results.EvidenceOf(u.Lacks).Observed,
		phrase.Comparisons(u.Smaller), humanize.List(values), suggestLoad(u.Lacks, u.ValueSize))
}

// ExplainSnapshots names the settings that did not apply to the snapshots that the variants of some
// results have sent. It returns "" if there are none.
func (r *Report) ExplainSnapshots(of ...analysis.Result) string {
	var ids, ignored []string
	for i := range of {
		ids = append(ids, of[i].Variants...)
	}
	for _, id := range ids {
		v := &r.Variant(id).Variant
		trials := r.Run.TrialsOf(id, results.TrialMeasured)
		if !slices.ContainsFunc(trials, (*results.Trial).SentSnapshot) {
			continue
		}
		if value := v.LeaderSetting("chunking"); value != "" && !transport.LookupChunking(value).BoundsFrames() {
			ignored = append(ignored, phrase.Setting("chunking", value))
		}
	}
	if len(ignored) == 0 {
		return ""
	}
	slices.Sort(ignored)
	return fmt.Sprintf("Snapshots are always sent in chunks, so %s did not apply to those of this run.",
		humanize.List(slices.Compact(ignored)))
}
