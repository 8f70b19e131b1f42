package advice

import (
	"slices"
	"strings"
	"unicode"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/xslices"
)

// namer names the variants of one conclusion, so that each setting is named once. The first variant gets its
// whole key, and the others only what sets them apart from it: "peer-transport=stream", and then "unary".
type namer struct {
	keyOf    func(id string) param.Key
	baseline string

	hasBegun  bool
	reference param.Key // what the reader assumes of a variant whose name omits it
	subject   string    // the setting whose values can stand alone, if there is one
}

// newNamer names the variants of a result by all settings that it compares. "Avoid storage=wal" would blame
// a setting for what the variant shares with its baseline.
func newNamer(r *report.Report, result *answer.Result) *namer {
	keyOf := func(id string) param.Key { return r.Variant(id).KeyInGroup }
	return &namer{keyOf: keyOf, baseline: result.Baseline}
}

// newNamerAmong names some variants by only the settings in which they differ, even if these are defaults.
func newNamerAmong(r *report.Report, ids []string) *namer {
	if r.Run.ComparesStores() { // their settings have nothing in common
		return newNamer(r, &answer.Result{})
	}
	first := r.Run.Variant(ids[0])
	axes := xslices.Filter(r.Run.Experiment.Axes, func(axis string) bool {
		return slices.ContainsFunc(ids, func(id string) bool { return first.DiffersIn(axis, r.Run.Variant(id)) })
	})
	return &namer{keyOf: func(id string) param.Key { return effectiveKey(r.Run.Variant(id), axes) }}
}

// effectiveKey returns a variant's values of some axes, whether or not it chooses them.
func effectiveKey(v *results.Variant, axes []string) param.Key {
	values := map[string]string{}
	for _, axis := range axes {
		values[axis] = v.ValueOf(axis)
	}
	return param.Select(values, axes...).WithoutNotes()
}

// name returns the name of a variant at this point of the conclusion.
func (n *namer) name(id string) string {
	key := n.keyOf(id)
	if !n.hasBegun {
		n.begin(key, param.OnlySetting([]param.Key{key}))
		return phrase.OrBaseline(key.Flags())
	}
	own := xslices.Filter(key, func(f param.Field) bool { return !slices.Contains(n.reference, f) })
	if slices.Equal(key, n.reference) {
		own = xslices.Filter(key, func(f param.Field) bool { return f.Name == n.subject }) // it is named again
	}
	if len(own) == 2 && own[0].Value == own[1].Name { // linger=1ms says as much as batching=linger linger=1ms
		own = own[1:]
	}
	switch {
	case len(own) == 1 && n.canOmitSetting(own[0]):
		return own.Values()
	case len(own) != 1 && id == n.baseline, len(key) == 0:
		return answer.TheBaseline
	case len(own) == 0: // it only lacks a setting
		return key.Flags()
	}
	return own.Flags()
}

// canOmitSetting reports whether a reader would know the setting of a field from its value alone.
func (n *namer) canOmitSetting(f param.Field) bool {
	if slices.Contains(switchValues, f.Value) {
		return false
	}
	return f.Name == n.subject || n.reference.Has(f.Name) && isNoun(f.Value)
}

func (n *namer) begin(key param.Key, subject string) {
	n.hasBegun = true
	n.reference = key
	n.subject = subject
}

// list names the first variants of a conclusion; see [List].
func (n *namer) list(ids []string, join func([]string) string) string {
	keys := n.keysOf(ids)
	subject := onlyDifference(keys)
	if subject == "" {
		var names []string
		for _, id := range ids {
			names = append(names, n.name(id))
		}
		return join(names)
	}
	n.begin(keys[0], subject)
	return List(keys, join)
}

func (n *namer) keysOf(ids []string) []param.Key {
	var keys []param.Key
	for _, id := range ids {
		keys = append(keys, n.keyOf(id))
	}
	return keys
}

// List joins the names of some variants. If they differ in only one setting, it names all settings once:
// "chunking=none append-size=1MiB and 16MiB".
func List(keys []param.Key, join func([]string) string) string {
	var names []string
	subject := onlyDifference(keys)
	if subject == "" {
		for _, key := range keys {
			names = append(names, phrase.OrBaseline(key.Flags()))
		}
		return join(names)
	}
	for _, key := range keys {
		names = append(names, key.Field(subject).FlagValue())
	}
	names[0] = keys[0].Field(subject).Flag()
	return phrase.Join(" ", keys[0].Without(subject).Flags(), join(names))
}

// onlyDifference returns the setting in which some keys differ, or "" unless there is exactly one.
func onlyDifference(keys []param.Key) string {
	if len(keys) < 2 {
		return ""
	}
	for _, f := range keys[0] {
		differsOnlyInIt := func(key param.Key) bool {
			return key.Has(f.Name) && slices.Equal(key.Without(f.Name), keys[0].Without(f.Name))
		}
		if xslices.All(keys, differsOnlyInIt) {
			return f.Name
		}
	}
	return ""
}

var (
	// switchValues say nothing without their setting: "slower with on".
	switchValues = []string{"on", "off", "true", "false"}
	// quantifiers would read as a part of the sentence: "twice the throughput of none".
	quantifiers = []string{"none", "never", "auto"}
)

// isNoun reports whether a name can stand for a variant anywhere in a sentence, as "unary" can but "8" cannot.
func isNoun(name string) bool {
	return strings.IndexFunc(name, unicode.IsLetter) == 0 && !slices.Contains(quantifiers, name)
}
