package main

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// The readers of a document did not write its experiments. Its tables and charts therefore describe
// loads, links and faults in words, and use name=value only for the settings that they compare.

// conditionPhrases describes values of settings. An empty phrase goes without saying.
var conditionPhrases = map[param.Field]string{
	param.TransportStream: "streamed chunks",
	param.TransportUnary:  "one RPC per chunk",
	param.OpPut:           "puts",
	param.OpGet:           "gets",
	param.OpMixed:         "puts and gets",
	param.KeyDistribution.With(load.Sequential): "sequential keys",
	param.ValueCompressibility.With("0"):        "random values",
	param.Rate.With("0"):                        "closed loop",
	param.StorageMemory:                         "",
	param.StorageWAL:                            "log on disk",
}

// conditionOrder is the order of the phrases. Those of other settings follow alphabetically.
var conditionOrder = param.Names(
	"peer-transport", "max-message-size", "op", "value-size", "clients", "rate", "storage", "link-delay",
)

// sizeSettings are the settings that [phrase.ValueSizes] covers.
var sizeSettings = param.Names("value-size", "large-value-size", "large-value-ratio")

// inWords returns a phrase for each setting, except that a mix of sizes gets one for all of its settings.
func inWords(settings map[string]string) []string {
	key := slices.Concat(param.Select(settings, conditionOrder...), param.Sorted(settings).Without(conditionOrder...))
	isMixed := key.Has(param.LargeValueSize.Name)
	if isMixed {
		key = key.Without(sizeSettings...)
	}
	var phrases []string
	for _, f := range key {
		if text := describeCondition(f, settings); text != "" {
			phrases = append(phrases, text)
		}
	}
	if isMixed {
		phrases = append(phrases, phrase.ValueSizes(settings))
	}
	return phrases
}

// describeCondition is like [param.Field.Sentence] for one of some settings, but also words the load and the
// choices that the page does not compare.
func describeCondition(f param.Field, settings map[string]string) string {
	if text, ok := conditionPhrases[f]; ok {
		return text
	}
	switch f.Name {
	case param.Calls.Name:
		return cmp.Or(phrase.Calls(f.Value).Noun, f.Flag())
	case param.MaxMessageSize.Name:
		return f.Cell() + " limit"
	case param.ThinkTime.Name:
		return humanize.Latency(param.ThinkTime.Of(settings)) + " think time"
	case param.ValueCompressibility.Name:
		return "values that compress by " + humanize.Percent(param.ValueCompressibility.Of(settings))
	case param.Rate.Name:
		return "open loop at " + f.Value + " ops/s"
	}
	return f.Sentence()
}

// describeConditions returns phrases for the conditions of a result, and for the settings that its whole
// run shares, unless the page states them once for all runs.
func describeConditions(r *report.Report, conditions map[string]string) []string {
	settings := map[string]string{}
	shared := r.Conditions()
	statedOnce := param.Names("target", "nodes", "codec", "server-bin")
	for _, f := range slices.Concat(shared.Settings, shared.Defaults).Without(statedOnce...) {
		settings[f.Name] = f.Value
	}
	maps.Copy(settings, conditions)
	delete(settings, param.Topology.Name) // the caption of a table says whether it is simulated
	phrases := inWords(settings)
	if i := slices.Index(phrases, conditionPhrases[param.StorageWAL]); i >= 0 {
		phrases[i] = "log on " + cmp.Or(r.Run.MemoryFileSystem(), "disk")
	}
	return phrases
}

// capitalize starts a text with a capital letter, unless it starts with the name of a setting.
func capitalize(text string) string {
	if first, _, _ := strings.Cut(text, " "); strings.Contains(first, "=") {
		return text
	}
	return phrase.Capitalize(text)
}

// These maps name the values of the settings that variantLabels does not show literally.
var (
	storeNames = map[string]string{
		"nats":      "NATS",
		"hashicorp": "hashicorp/raft",
	}
	eventNames = map[string]string{
		"kill leader":         "leader killed",
		"kill follower":       "follower killed",
		"pause leader":        "leader paused",
		"partition leader":    "leader partitioned",
		"transfer-leadership": "leadership transfer",

		"partition leader from follower": "leader loses one follower",
	}
)

// variantLabels returns the cells that identify a variant within its variantGroup, with their
// headings.
func variantLabels(r *report.Report, v *results.Variant) []doc.Property {
	compared := xslices.Filter(r.VaryingAxes(), func(axis string) bool {
		return xslices.All(r.Answer.Results, func(result answer.Result) bool { return result.Conditions[axis] == "" })
	})
	switch {
	case r.Run.ComparesStores():
		return []doc.Property{{Name: "store", Value: describeStore(v, compared)}}
	case r.Run.Design.IsAbout(results.MetricDowntime):
		return []doc.Property{
			{Name: "event", Value: describeEvent(v)},
			{Name: "election timeout", Value: formatElectionTimeout(v)},
		}
	}

	var labels []doc.Property
	for _, axis := range compared {
		labels = append(labels, doc.Property{Name: axis, Value: param.NewField(axis, v.Params[axis]).Cell()})
	}
	return labels
}

// describeVariant identifies a measured variant by the title of its group and its labels.
func describeVariant(r *report.Report, id string) string {
	groups := groupsOf(r)
	for _, group := range groups {
		if i := slices.IndexFunc(group.rows, func(row variantRow) bool { return row.Variant.ID == id }); i >= 0 {
			return phrase.Join(", ", group.title(groups), group.rows[i].name())
		}
	}
	return ""
}

// name lists the labels of a row.
func (row *variantRow) name() string {
	var parts []string
	for i, l := range row.labels {
		value, isSetting := row.Variant.Params[l.Name]
		switch {
		case isSetting:
			parts = append(parts, param.NewField(l.Name, value).Flag())
		case i == 0, l.Value == "": // a store or an event needs no heading
			parts = append(parts, l.Value)
		default:
			parts = append(parts, l.Name+" "+l.Value)
		}
	}
	return phrase.Join(", ", parts...)
}

func storeName(target string) string { return cmp.Or(storeNames[target], target) }

// describeStore names a variant's store, together with its other compared settings.
func describeStore(v *results.Variant, compared []string) string {
	return phrase.Join(", ", storeName(v.Target()), v.Key(compared...).Without(param.Target.Name).Label())
}

// describeEvent describes the first event of a variant, and the settings that delay the recovery.
func describeEvent(v *results.Variant) string {
	text := "no event"
	if script := param.Events.Of(v.Config); len(script) > 0 {
		first := script[0]
		text = cmp.Or(eventNames[first.WithoutTimes()], first.WithoutTimes())
		if first.Duration > 0 {
			text += " for " + humanize.Latency(first.Duration)
		}
	}
	if timeout := param.AttemptTimeout.Of(v.Config); timeout > 0 {
		text += ", client timeout " + humanize.Latency(timeout)
	}
	if v.Has(param.ReadLease) {
		text += ", lease reads"
	}
	if v.Has(param.DetectByTimeout) {
		text += ", detected by timeout"
	}
	return text
}

// formatElectionTimeout returns "" for another store.
func formatElectionTimeout(v *results.Variant) string {
	if v.ElectionTimeout() == 0 {
		return ""
	}
	return humanize.Latency(v.ElectionTimeout())
}
