package main

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/judge"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// The readers of a document did not write its experiments. Its tables and charts therefore describe
// loads, links and faults in words, and use name=value only for the settings that they compare.

// conditionPhrases describes values of settings. An empty phrase goes without saying.
var conditionPhrases = map[string]string{
	"peer-transport=stream":       "streamed chunks",
	"peer-transport=unary":        "one RPC per chunk",
	"op=put":                      "puts",
	"op=get":                      "gets",
	"op=mixed":                    "puts and gets",
	"key-distribution=sequential": "sequential keys",
	"value-compressibility=0":     "random values",
	"storage=memory":              "",
	"storage=wal":                 "log on disk",
}

// conditionOrder is the order of the phrases. Those of other settings follow alphabetically.
var conditionOrder = []string{
	"peer-transport", "max-message-size", "op", "value-size", "clients", "rate", "storage",
}

// linkSettings are the settings that describeLink covers.
var linkSettings = []string{"link-delay", "link-bandwidth", "link-jitter", "link-loss"}

// sizeSettings are the settings that [phrase.ValueSizes] covers.
var sizeSettings = []string{"value-size", "large-value-size", "large-value-ratio"}

// inWords returns a phrase for each setting, except that the link and a mix of sizes get one each.
func inWords(settings map[string]string) []string {
	names := slices.Clone(conditionOrder)
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		if !slices.Contains(names, name) && !slices.Contains(linkSettings, name) {
			names = append(names, name)
		}
	}
	isMixed := settings["large-value-size"] != ""
	var phrases []string
	for _, name := range names {
		switch value := settings[name]; {
		case value == "", isMixed && slices.Contains(sizeSettings, name):
		default:
			phrases = append(phrases, describeCondition(name, value))
		}
	}
	if slices.ContainsFunc(linkSettings, func(name string) bool { return settings[name] != "" }) {
		phrases = append(phrases, describeLink(settings))
	}
	if isMixed {
		phrases = append(phrases, phrase.ValueSizes(settings))
	}
	return slices.DeleteFunc(phrases, func(phrase string) bool { return phrase == "" })
}

func describeCondition(name, value string) string {
	if text, ok := conditionPhrases[name+"="+value]; ok {
		return text
	}
	quantity := spaceUnit(phrase.SettingValue(name, value))
	switch name {
	case "calls":
		return cmp.Or(phrase.Calls(value).Noun, phrase.Setting(name, value))
	case "max-message-size":
		return quantity + " limit"
	case results.CoresKey:
		return value + "-core nodes"
	case "disk-delay":
		return quantity + " fsync delay"
	case "disk-bandwidth":
		return quantity + " disks"
	case "nic-bandwidth":
		return quantity + " interfaces"
	case "think-time":
		return quantity + " think time"
	case "value-size":
		return quantity + " values"
	case "value-compressibility":
		return "values that compress by " + formatFraction(value)
	case "clients":
		return phrase.Clients(value)
	case "rate":
		return cmp.Or(phrase.SpecialMeaning(name, value), "open loop at "+value+" ops/s")
	}
	return phrase.Setting(name, value)
}

// describeLink describes the network between the nodes.
func describeLink(settings map[string]string) string {
	isSet := func(name string) bool { return !slices.Contains([]string{"", "0", "0s"}, settings[name]) }
	var properties []string
	if delay, err := time.ParseDuration(settings["link-delay"]); err == nil && delay > 0 {
		properties = append(properties, humanize.Latency(2*delay)+" round trip")
	}
	if isSet("link-bandwidth") {
		properties = append(properties, spaceUnit(settings["link-bandwidth"]))
	}
	if isSet("link-jitter") {
		properties = append(properties, spaceUnit(settings["link-jitter"])+" jitter")
	}
	if isSet("link-loss") {
		properties = append(properties, formatFraction(settings["link-loss"])+" packet loss")
	}
	if len(properties) == 0 {
		return "loopback"
	}
	return "link with " + humanize.List(properties)
}

// formatFraction formats the value of a setting as a percentage.
func formatFraction(value string) string {
	fraction, _ := strconv.ParseFloat(value, 64)
	return humanize.Percent(fraction)
}

var numberWithUnit = regexp.MustCompile(`^([\d.]+)([\pL/]+)$`)

// spaceUnit separates the value of a setting from its unit, as in prose: "4MiB" becomes "4 MiB".
func spaceUnit(value string) string { return numberWithUnit.ReplaceAllString(value, "$1 $2") }

// describeConditions returns phrases for the conditions of a result, and for the settings that its whole
// run shares, unless the page states them once for all runs.
func describeConditions(r *report.Report, conditions map[string]string) []string {
	settings := map[string]string{}
	shared := r.Conditions()
	for _, s := range slices.Concat(shared.Settings, shared.Defaults) {
		if !slices.Contains([]string{"target", "nodes", "codec", results.ServerBinKey}, s.Name) {
			settings[s.Name] = s.Value
		}
	}
	maps.Copy(settings, conditions)
	delete(settings, "topology") // the caption of a table says whether it is simulated
	return inWords(settings)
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
		"none":                "no event",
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
	compared := slices.DeleteFunc(r.VaryingAxes(), func(axis string) bool {
		return slices.ContainsFunc(r.Answer.Results, func(result judge.Result) bool {
			return result.Conditions[axis] != ""
		})
	})
	switch {
	case r.Run.ComparesStores():
		return []doc.Property{{Name: "store", Value: describeStore(v, compared)}}
	case r.Run.Design.IsAbout(results.MetricDowntime):
		return []doc.Property{
			{Name: "event", Value: describeEvent(v)},
			{Name: "election timeout", Value: phrase.ElectionTimeout(v)},
		}
	}

	var labels []doc.Property
	for _, axis := range compared {
		labels = append(labels, doc.Property{Name: axis, Value: phrase.SettingValue(axis, v.Params[axis])})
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
			parts = append(parts, phrase.Setting(l.Name, value))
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
	parts := []string{storeName(v.Params["target"])}
	for _, axis := range compared {
		if value := v.Params[axis]; axis != "target" && value != "" {
			parts = append(parts, phrase.Setting(axis, value))
		}
	}
	return strings.Join(parts, ", ")
}

// describeEvent describes the first event of a variant, and the settings that delay the recovery.
func describeEvent(v *results.Variant) string {
	first, _, _ := strings.Cut(v.Config["events"], ";")
	event, timing, _ := strings.Cut(first, " at ")
	text := cmp.Or(eventNames[event], event)
	if _, duration, ok := strings.Cut(timing, " for "); ok {
		text += " for " + spaceUnit(duration)
	}
	if timeout := v.Config["attempt-timeout"]; timeout != "" && timeout != "0s" {
		text += ", client timeout " + spaceUnit(timeout)
	}
	if v.Config["read"] == "lease" {
		text += ", lease reads"
	}
	if v.Config["failure-detector"] == "timeout" {
		text += ", detected by timeout"
	}
	return text
}
