package experiment

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/cli"
	"raftlab/internal/xslices"
	"raftlab/kv/setting"
)

// This file has what an experiment adds to its report: labels, exceptions, reasons and columns.

// label has a few words for a value of an axis.
type label struct {
	param.Field

	text string
}

// reasonEntry is the YAML representation of a [results.Reason].
type reasonEntry struct {
	Use, Avoid axisList
	Because    string
}

// UnmarshalYAML implements yaml.Unmarshaler. The decoder would ignore an unknown key.
func (r *reasonEntry) UnmarshalYAML(n *yaml.Node) error {
	type fields reasonEntry
	isValid := n.Kind == yaml.MappingNode
	for pair := range slices.Chunk(n.Content, 2) {
		isValid = isValid && slices.Contains([]string{"use", "avoid", "because"}, pair[0].Value)
	}
	if isValid {
		if err := n.Decode((*fields)(r)); err != nil {
			return err
		}
	}
	if r.Because == "" || len(r.Use)+len(r.Avoid) == 0 {
		return fmt.Errorf("line %d: expected a reason of the form {use: {NAME: VALUE}, because: TEXT}, "+
			`with "use", "avoid" or both`, n.Line)
	}
	return nil
}

// reasonEntries is a YAML sequence of reasons.
type reasonEntries []reasonEntry

// UnmarshalYAML implements yaml.Unmarshaler. A single reason needs no list.
func (l *reasonEntries) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.SequenceNode {
		return n.Decode((*[]reasonEntry)(l))
	}
	*l = make(reasonEntries, 1)
	return n.Decode(&(*l)[0])
}

// resolveLabels validates entries of the form "NAME=VALUE: TEXT".
func (d *document) resolveLabels(entries axisList) ([]label, error) {
	e, v := &d.Experiment, d.vocabulary
	var labels []label
	for _, entry := range entries {
		key, text, _ := strings.Cut(entry.Key, "=")
		value, err := v.canonical(key, text)
		f := param.Field{Name: v.spell(key), Value: value}
		if err != nil || len(entry.Values) > 1 || !slices.Contains(slices.Concat(e.combinations()...), f) {
			return nil, fmt.Errorf(
				`line %d: cannot label %q; expected "NAME=VALUE: TEXT" for a value that the experiment varies`,
				entry.Line, entry.Key)
		}
		labels = append(labels, label{Field: f, text: entry.Values[0]})
	}
	return labels, nil
}

// resolveNotes validates the notes and the assumptions of a document whose variants are known.
func (d *document) resolveNotes() (err error) {
	e, v := &d.Experiment, d.vocabulary
	if e.labels, err = d.resolveLabels(d.Labels); err != nil {
		return err
	}
	if e.exceptions, err = d.resolveLabels(d.Exceptions); err != nil {
		return err
	}
	for _, entry := range d.Reasons {
		use, useErr := entry.Use.fields(v)
		avoid, avoidErr := entry.Avoid.fields(v)
		if err := errors.Join(useErr, avoidErr); err != nil {
			return err
		}
		for _, f := range slices.Concat(use, avoid) {
			if slices.Contains(e.axisKeys(), f.Name) && !slices.Contains(slices.Concat(e.combinations()...), f) {
				return fmt.Errorf("a reason is about %s=%s, which no variant has", f.Name, f.Value)
			}
		}
		e.reasons = append(e.reasons, results.Reason{Use: use.Map(), Avoid: avoid.Map(), Because: entry.Because})
	}
	for i, name := range e.Columns {
		key, err := results.ParseColumn(name)
		if err != nil {
			return err
		}
		e.Columns[i] = key
	}
	defaults := v.raftkv()
	for _, key := range d.Assumes {
		if _, isKnown := defaults.lookup(key); !isKnown {
			return fmt.Errorf(`"assumes" has the unknown setting %q%s`, key, cli.DidYouMeanSetting(key, defaults.All()))
		}
		e.assumed = append(e.assumed, Assignment{Key: v.spell(key), Values: e.valuesOf(v.spell(key))})
	}
	return nil
}

// valuesOf returns the distinct values that the experiment gives a setting, with "" for its default.
func (e *Experiment) valuesOf(key string) []string {
	values := xslices.Distinct(e.requestedValues(), func(values map[string]string) string { return values[key] })
	for i, value := range values {
		if value != "" && e.vocabulary.isDefault(param.Field{Name: key, Value: value}) {
			values[i] = ""
		}
	}
	slices.Sort(values)
	return slices.Compact(values)
}

// BrokenAssumption returns the key of a setting that the experiment assumes and that a flag or a preset has changed,
// on any node. It returns "" if there is none.
func (e *Experiment) BrokenAssumption() string {
	var keys []string
	for _, a := range e.Assignments {
		keys = append(keys, e.options().SettingKeys(a.Key)...)
	}
	slices.Sort(keys)
	for _, assumed := range e.assumed {
		for _, key := range keys {
			if setting.NameOf(key) == assumed.Key && e.isOverridden(key) && !slices.Equal(e.valuesOf(key), assumed.Values) {
				return key
			}
		}
	}
	return ""
}

// Reasons returns the reasons that the experiment gives, unless it has a [Experiment.BrokenAssumption].
func (e *Experiment) Reasons() []results.Reason {
	if e.BrokenAssumption() != "" {
		return nil
	}
	return e.reasons
}

// labelVariants sets the Labels and the Exception of each variant, unless there is a [Experiment.BrokenAssumption].
func (m *Matrix) labelVariants() {
	if len(m.experiment.labels)+len(m.experiment.exceptions) == 0 || m.experiment.BrokenAssumption() != "" {
		return
	}
	for _, v := range m.Measured() {
		v.Labels = map[string]string{}
		for _, l := range m.experiment.labels {
			if v.Params[l.Name] == l.Value {
				v.Labels[l.Name] = l.text
			}
		}
		for _, l := range m.experiment.exceptions {
			if v.Params[l.Name] == l.Value {
				v.Exception = l.text
			}
		}
	}
}
