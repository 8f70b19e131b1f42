package experiment

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// document is the YAML representation of an experiment.
type document struct {
	Experiment `yaml:",inline"`
	Vary       axisList
	Include    []axisList
	Each       axisList
	Ceiling    string
}

// documentKeys lists the top-level keys of a document, for error messages.
var documentKeys = []string{
	"name", "question", "subject", "fixed", "vary", "include", "each", "baseline", "group-by", "metric", "ceiling",
	"measure",
}

// ceilingAuto selects the plain-TCP reference where it applies, and the echo server elsewhere.
const ceilingAuto = "auto"

// ceilings lists the values of document.Ceiling.
var ceilings = []string{ceilingAuto, results.TargetEcho, results.TargetTCP, "none"}

var experimentNamePattern = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,63}$`)

// Parse parses an experiment that a user wrote. Every value in it is explicit, exactly as if it had
// been given as a flag. Errors are of type *results.UsageError and name the file.
//
// Parse registers the target files that the experiment names, whose paths are relative to file.
func Parse(source []byte, file string) (*Experiment, error) {
	if err := useTargetsIn(source, filepath.Dir(file)); err != nil {
		return nil, &results.UsageError{Where: file, Err: err}
	}
	e, err := parseBuiltIn(source, file)
	if err != nil {
		return nil, err
	}

	var raw struct{ Measure map[string]yaml.Node }
	if err := yaml.Unmarshal(source, &raw); err != nil {
		return nil, &results.UsageError{Where: file, Err: err}
	}
	e.InFile = slices.Concat(e.axisKeys(), slices.Sorted(maps.Keys(raw.Measure)))
	for _, f := range e.Fixed {
		e.InFile = append(e.InFile, f.Key)
	}
	e.Measure.FixedWarmup = e.IsExplicit("warmup")
	e.Measure.FixedProfileDuration = e.IsExplicit("profile-duration")
	return e, nil
}

// parseBuiltIn parses an experiment whose values are only defaults, which may be adapted to the
// workload and to the system under test.
func parseBuiltIn(source []byte, file string) (*Experiment, error) {
	doc := document{
		Experiment: Experiment{
			Source: string(source),
			Metric: results.MetricAuto,
			Measure: Measure{
				Warmup:          500 * time.Millisecond,
				Duration:        2 * time.Second,
				Repetitions:     5,
				Slices:          AutoSlices,
				ProfileDuration: maxProfileDuration,
				ProfileVariants: ProfilePair,
			},
		},
		Ceiling: ceilingAuto,
	}
	err := doc.decode(source)
	if err == nil {
		err = doc.resolve()
	}
	if err != nil {
		return nil, &results.UsageError{Where: file, Err: err}
	}
	return &doc.Experiment, nil
}

// decode decodes source, which must hold exactly one YAML document.
func (d *document) decode(source []byte) error {
	decoder := yaml.NewDecoder(bytes.NewReader(source))
	decoder.KnownFields(true)
	err := decoder.Decode(d)

	typeErr, isTypeErr := errors.AsType[*yaml.TypeError](err)
	switch {
	case errors.Is(err, io.EOF):
		return errors.New("the experiment is empty")
	case isTypeErr:
		return cmp.Or(checkKeys(source), errors.New(strings.Join(typeErr.Errors, "; ")))
	case err != nil:
		return err
	case !errors.Is(decoder.Decode(new(yaml.Node)), io.EOF):
		return errors.New("found a second YAML document; use one file for each experiment")
	}
	return nil
}

// checkKeys returns an error for the first unknown top-level key, if there is one. The decoder also
// detects unknown keys, but its error names a Go type instead of the valid keys.
func checkKeys(source []byte) error {
	var root yaml.Node
	isMapping := yaml.Unmarshal(source, &root) == nil && len(root.Content) == 1 && root.Content[0].Kind == yaml.MappingNode
	if !isMapping {
		return nil
	}
	for pair := range slices.Chunk(root.Content[0].Content, 2) {
		key := pair[0]
		if key.Tag != "!!merge" && !slices.Contains(documentKeys, key.Value) {
			return fmt.Errorf("line %d: unknown key %q%s; the valid keys are %s",
				key.Line, key.Value, didYouMean(key.Value, documentKeys), strings.Join(documentKeys, ", "))
		}
	}
	return nil
}

// resolve validates a decoded document and derives the remaining fields of its experiment.
func (d *document) resolve() error {
	e := &d.Experiment
	var err error
	if e.Metric, err = ParseMetric(e.Metric); err != nil {
		return err
	}
	switch {
	case !experimentNamePattern.MatchString(e.Name):
		return fmt.Errorf("name %q must consist of 1 to 64 lowercase letters, digits and dashes", e.Name)
	case d.Each != nil && (d.Include != nil || d.Baseline != nil):
		return errors.New(`"each" defines its own baseline, so it cannot be combined with "include" or "baseline"`)
	case d.Baseline != nil && d.Vary == nil && d.Include == nil:
		return errors.New(`"baseline" has nothing to be compared with; add "vary" or "include"`)
	case !slices.Contains(ceilings, d.Ceiling):
		return fmt.Errorf("ceiling %q is not one of %s", d.Ceiling, strings.Join(ceilings, ", "))
	}

	e.MeasureEcho = d.Ceiling == ceilingAuto || d.Ceiling == results.TargetEcho
	e.MeasureTCP = d.Ceiling == ceilingAuto || d.Ceiling == results.TargetTCP
	e.OneAtATime = d.Each != nil
	if d.Include == nil {
		e.Alternatives = [][]Axis{d.Vary}
	}
	for _, included := range d.Include {
		e.Alternatives = append(e.Alternatives, slices.Concat(d.Vary, included))
	}
	for _, axis := range d.Each {
		if err := e.addChanges(axis.Key, axis.Values); err != nil {
			return err
		}
	}

	axes := e.axisKeys()
	for _, key := range e.GroupBy {
		if !slices.Contains(axes, key) {
			return fmt.Errorf("cannot group by %q, which does not vary%s", key, didYouMean(key, axes))
		}
	}
	for _, key := range e.Subject {
		if !slices.Contains(axes, key) && !e.Fixed.has(key) {
			return fmt.Errorf("subject %q is not a setting that the experiment fixes or varies%s", key, didYouMean(key, axes))
		}
	}
	return nil
}

// stringList is a YAML sequence that may also be written as a single scalar.
type stringList []string

// UnmarshalYAML implements yaml.Unmarshaler.
func (l *stringList) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.SequenceNode {
		return n.Decode((*[]string)(l))
	}
	*l = make(stringList, 1)
	return n.Decode(&(*l)[0])
}

// axisList is a YAML mapping from settings to lists of values. Unlike a Go map it keeps the order
// of the file, which determines the order of variants and of table columns.
type axisList []Axis

// UnmarshalYAML implements yaml.Unmarshaler.
func (l *axisList) UnmarshalYAML(n *yaml.Node) error {
	return forEachSetting(n, func(name string, values stringList) error {
		axis, err := newAxis(name, values)
		*l = append(*l, axis)
		return err
	})
}

// UnmarshalYAML implements yaml.Unmarshaler. Each setting must have exactly one value.
func (f *Fields) UnmarshalYAML(n *yaml.Node) error {
	return forEachSetting(n, func(name string, values stringList) error {
		if len(values) > 1 {
			return fmt.Errorf(`%s must have a single value here; lists belong under "vary", "include" or "each"`, name)
		}
		value, err := canonical(name, values[0])
		*f = append(*f, Field{Key: name, Value: value})
		return err
	})
}

// UnmarshalYAML implements yaml.Unmarshaler. Fields that the mapping omits keep their values.
func (m *Measure) UnmarshalYAML(n *yaml.Node) error {
	return forEachSetting(n, func(name string, values stringList) error {
		field, ok := setting.Lookup(m, name)
		if !ok {
			var known []string
			for _, field := range setting.List(m) {
				known = append(known, field.Name)
			}
			return fmt.Errorf(`unknown key %q under "measure"%s; the valid keys are %s`,
				name, didYouMean(name, known), strings.Join(known, ", "))
		}
		if len(values) > 1 {
			return fmt.Errorf("%s must have a single value", name)
		}
		return cmp.Or(field.Set(values[0]), field.Validate())
	})
}

// forEachSetting calls visit with each key of a mapping and its values, of which there is at least
// one. It stops at the first error, and adds the line number to it.
func forEachSetting(n *yaml.Node, visit func(name string, values stringList) error) error {
	if n.Kind != yaml.MappingNode {
		return fmt.Errorf("line %d: expected a mapping of the form {NAME: VALUE, ...}", n.Line)
	}
	// Let the decoder reject duplicate keys.
	if err := n.Decode(new(map[string]yaml.Node)); err != nil {
		return err
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		name := n.Content[i].Value
		value := n.Content[i+1]

		var values stringList
		if err := value.Decode(&values); err != nil {
			return err
		}
		if len(values) == 0 {
			return fmt.Errorf("line %d: %s has no value", value.Line, name)
		}
		if err := visit(name, values); err != nil {
			return fmt.Errorf("line %d: %w", value.Line, err)
		}
	}
	return nil
}
