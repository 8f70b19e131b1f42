package experiment

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// document is an experiment as it is written.
type document struct {
	Experiment `yaml:",inline"`
	Vary       settings
	Include    []settings
	Each       settings
	Ceiling    string
}

// list takes a single value too.
type list []string

func (l *list) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.SequenceNode {
		return n.Decode((*[]string)(l))
	}
	*l = make(list, 1)
	return n.Decode(&(*l)[0])
}

// settings keep the order of the file, which is that of variants and columns.
type settings []Axis

func (s *settings) UnmarshalYAML(n *yaml.Node) error {
	return eachSetting(n, func(name string, values list) error {
		axis, err := newAxis(name, values)
		*s = append(*s, axis)
		return err
	})
}

// UnmarshalYAML reads settings with one value each.
func (f *Fields) UnmarshalYAML(n *yaml.Node) error {
	return eachSetting(n, func(name string, values list) error {
		if len(values) > 1 {
			return errors.New("takes one value under fixed and baseline; lists go under vary, include or each")
		}
		value, err := canonical(name, values[0])
		*f = append(*f, Field{name, value})
		return err
	})
}

// UnmarshalYAML sets the named fields.
func (m *Measure) UnmarshalYAML(n *yaml.Node) error {
	return eachSetting(n, func(name string, values list) error {
		k, ok := setting.Lookup(m, name)
		if !ok || len(values) != 1 {
			return errors.New("is not one of warmup, duration, blocks, interval and profile, with one value")
		}
		return cmp.Or(k.Set(values[0]), k.Validate())
	})
}

// eachSetting calls f for the settings of a mapping until one is wrong. Errors tell its line.
func eachSetting(n *yaml.Node, f func(name string, values list) error) error {
	if err := n.Decode(new(map[string]yaml.Node)); err != nil { // no mapping, or a key twice
		return err
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		name, value := n.Content[i].Value, n.Content[i+1]
		var values list
		if err := value.Decode(&values); err != nil {
			return err
		}
		err := errors.New("has no value")
		if len(values) > 0 {
			err = f(name, values)
		}
		if err == nil {
			continue
		}
		_, namesSetting := errors.AsType[*setting.Error](err)
		text := err.Error()
		if !namesSetting && !strings.HasPrefix(text, name+" ") && !strings.Contains(text, strconv.Quote(name)) {
			err = fmt.Errorf("%s %w", name, err)
		}
		return fmt.Errorf("line %d: %w", value.Line, err)
	}
	return nil
}

// Parse reads a user's experiment, in which each value means what the same value of a flag means. Errors name the
// file and are *UsageError.
func Parse(source []byte, file string) (*Experiment, error) {
	e, err := parseBuiltIn(source, file)
	if err != nil {
		return nil, err
	}
	var named struct{ Measure map[string]yaml.Node }
	if err := yaml.Unmarshal(source, &named); err != nil {
		return nil, &results.UsageError{Where: file, Err: err}
	}
	e.InFile = slices.Concat(e.axisKeys(), slices.Sorted(maps.Keys(named.Measure)))
	for _, f := range e.Fixed {
		e.InFile = append(e.InFile, f.Key)
	}
	e.Measure.FixedWarmup = e.IsExplicit("warmup")
	return e, nil
}

// parseBuiltIn reads an experiment whose values are defaults, which may be adapted to the load and the system.
func parseBuiltIn(source []byte, file string) (*Experiment, error) {
	decoder := yaml.NewDecoder(bytes.NewReader(source))
	decoder.KnownFields(true)
	d := document{Ceiling: results.TargetEcho, Experiment: Experiment{
		Source: string(source), Metric: results.MetricAuto,
		Measure: Measure{Warmup: 500 * time.Millisecond, Duration: 2 * time.Second, Repetitions: 5, ProfileDuration: time.Second},
	}}
	err := decoder.Decode(&d)
	wrong, isWrong := errors.AsType[*yaml.TypeError](err)
	switch {
	case errors.Is(err, io.EOF):
		err = errors.New("experiment is empty")
	case isWrong:
		err = errors.New(strings.Join(wrong.Errors, "; "))
	case err == nil && !errors.Is(decoder.Decode(new(yaml.Node)), io.EOF):
		err = errors.New("a second document; an experiment is one")
	}
	if err == nil {
		err = d.complete()
	}
	if err != nil {
		return nil, &results.UsageError{Where: file, Err: err}
	}
	return &d.Experiment, nil
}

var goodName = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,63}$`)

// complete checks a document, and derives the other fields of its experiment.
func (d *document) complete() (err error) {
	e := &d.Experiment
	if e.Metric, err = results.ParseMetric(e.Metric); err != nil {
		return err
	}
	switch {
	case !goodName.MatchString(e.Name):
		return fmt.Errorf("name %q must be lower-case letters, digits and dashes", e.Name)
	case d.Each != nil && (d.Include != nil || d.Baseline != nil):
		return errors.New("each has a baseline of its own: leave out include and baseline")
	case d.Baseline != nil && d.Vary == nil && d.Include == nil:
		return errors.New("baseline without vary or include has nothing to compare with")
	case d.Ceiling != results.TargetEcho && d.Ceiling != "none":
		return fmt.Errorf("ceiling %q is not echo or none", d.Ceiling)
	}
	e.MeasureEcho, e.OneAtATime = d.Ceiling == results.TargetEcho, d.Each != nil
	if d.Include == nil {
		e.Alternatives = [][]Axis{d.Vary}
	}
	for _, item := range d.Include {
		e.Alternatives = append(e.Alternatives, slices.Concat(d.Vary, item))
	}
	for _, axis := range d.Each {
		err = cmp.Or(err, e.addEach(axis.Key, axis.Values))
	}
	for _, key := range e.GroupBy {
		if !slices.Contains(e.axisKeys(), key) {
			err = cmp.Or(err, fmt.Errorf("group-by names %s, which does not vary", key))
		}
	}
	return err
}
