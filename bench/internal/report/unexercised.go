package report

import (
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/phrase"
	"raftlab/kv/setting"
)

// missingActivities says what was observed instead of each activity, and which load would cause it.
// That load is empty if it is a matter of Unexercised.ValueSize.
var missingActivities = map[analysis.Activity]struct{ observed, load string }{
	analysis.Writes:         {observed: "nothing was written", load: "op=put"},
	analysis.LargeAppends:   {observed: "few or no messages were large enough to be split"},
	analysis.LargeBatches:   {observed: "the average batch was below the limit"},
	analysis.Batches:        {observed: "writes were proposed one at a time", load: "more clients"},
	analysis.LongBatches:    {observed: "the average batch was below the limit", load: "more clients"},
	analysis.Reads:          {observed: "nothing was read", load: "op=get"},
	analysis.ReadRounds:     {observed: "no read needed a ReadIndex round", load: "op=get with read=linearizable"},
	analysis.SentSnapshots:  {observed: "no snapshot was sent", load: "the snapshot experiment"},
	analysis.SavedSnapshots: {observed: "no snapshot was saved", load: "larger values or a longer --duration"},
	analysis.Elections:      {observed: "there was no election", load: "the failover experiment"},
}

// maxSuggestedValueSize keeps a suggested value well below the default of max-request-size.
const maxSuggestedValueSize = 32 << 20

// noAdvice says why there is no advice on a subject, and which load would exercise it.
func noAdvice(subject string, lacks analysis.Activity, valueSize int64) string {
	words := missingActivities[lacks]
	if words.load == "" {
		words.load = phrase.Setting("value-size", setting.Size(min(valueSize, maxSuggestedValueSize)).String())
	}
	return fmt.Sprintf("no advice on %s: %s. Try %s.", subject, words.observed, words.load)
}

// ExplainUnexercised has a sentence for each activity that the load of a result lacks. It returns ""
// if the load exercised all settings.
func (r *Report) ExplainUnexercised(result *analysis.Result) string {
	var activities []analysis.Activity
	subjects := map[analysis.Activity][]string{}
	var valueSize int64
	for _, u := range result.Unexercised {
		if subjects[u.Lacks] == nil {
			activities = append(activities, u.Lacks)
		}
		subject := u.Setting
		if result.Kind != analysis.NotExercised { // other values of the setting may have a verdict
			subject = r.NameOf(u.Variants[0])
		}
		if !slices.Contains(subjects[u.Lacks], subject) {
			subjects[u.Lacks] = append(subjects[u.Lacks], subject)
		}
		valueSize = max(valueSize, u.ValueSize)
	}

	var sentences []string
	for _, activity := range activities {
		sentences = append(sentences, phrase.Capitalize(noAdvice(humanize.List(subjects[activity]), activity, valueSize)))
	}
	return strings.Join(sentences, " ")
}

// concludeUnexercisedCurve names the values of a curve that its load cannot tell apart.
func concludeUnexercisedCurve(c *analysis.Curve) string {
	u := c.Unexercised
	var values []string
	for _, id := range u.Variants {
		values = append(values, c.Point(id).Value)
	}
	return noAdvice(formatCurveValues(c, values), u.Lacks, u.ValueSize)
}
