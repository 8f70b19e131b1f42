package experiment

import (
	"embed"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/results"
)

// SetExternal points an experiment at a running cluster. The baseline loses settings that are now fixed
// or without effect. Errors are *UsageError.
func (e *Experiment) SetExternal() error {
	if err := e.Set("topology", cluster.External); err != nil {
		return err
	}
	s := DefaultSettings()
	if err := s.apply(e.Fixed); err != nil {
		return err
	}
	e.Baseline = slices.DeleteFunc(e.Baseline, func(b Field) bool {
		// Some targets are of this process's own nodes or servers.
		own := b.Key == "target" && (b.Value == results.TargetDirect || b.Value == results.TargetEcho)
		return e.Fixed.has(b.Key) || own || !s.uses(b.Key)
	})
	return nil
}

// Experiment is a question with axes. Its fields' order is kept, since it is
// the order of variants and of columns.
type Experiment struct {
	Source   string `yaml:"-"` // the YAML, before Set and SetVary
	Name     string
	Question string
	Fixed    Fields
	// Alternatives are measured, each the cross product of its axes.
	Alternatives [][]Axis `yaml:"-"`
	// OneAtATime tells that all variants but the baselines make one of these Changes.
	OneAtATime bool   `yaml:"-"`
	Changes    Fields `yaml:"-"`
	// Baseline selects the variants that others are compared with, by their settings. Empty for
	// no comparison.
	Baseline Fields
	GroupBy  list `yaml:"group-by"`
	// Metric decides: one of Metrics, or MetricAuto.
	Metric string
	// MeasureEcho tells to measure a bare gRPC server, target echo, with the load of each gRPC variant.
	MeasureEcho bool `yaml:"-"`
	Measure     Measure
	SkipAA      bool `yaml:"-"` // measure no baseline twice
	// Overridden lists the settings of Set and SetVary. If there are any, a baseline that no
	// variant has any more is left out rather than refused.
	Overridden []string `yaml:"-"`
	// InFile lists the settings that a user's file names, including those under measure. It is empty for a built-in
	// experiment, whose values are only defaults.
	InFile []string `yaml:"-"`
}

// IsExplicit reports whether the user chose a setting or its values, with a flag or in a file. Such a value is never
// adapted to the load or to the speed of a system.
func (e *Experiment) IsExplicit(setting string) bool {
	return slices.Contains(e.Overridden, setting) || slices.Contains(e.InFile, setting)
}

// Field is one setting and its value in canonical form.
type Field struct {
	Key, Value string
}

// Fields may have a key several times: the last value counts.
type Fields []Field

func (f Fields) has(key string) bool {
	return slices.ContainsFunc(f, func(one Field) bool { return one.Key == key })
}

// isDefault reports whether the field has its default value.
func (f Field) isDefault() bool {
	s := DefaultSettings()
	standard := s.Get(f.Key)
	return s.Set(f.Key, f.Value) == nil && s.Get(f.Key) == standard
}

// Axis is one dimension of a cross product.
type Axis struct {
	Key    string
	Values []string
}

// newAxis puts the values into canonical form, and refuses equal ones.
func newAxis(key string, values []string) (axis Axis, err error) {
	axis.Key = key
	for _, value := range values {
		if value, err = canonical(key, value); err != nil {
			return axis, err
		}
		if slices.Contains(axis.Values, value) {
			return axis, fmt.Errorf("lists %s twice", value)
		}
		axis.Values = append(axis.Values, value)
	}
	return axis, nil
}

// Measure says how long and how often.
type Measure struct {
	// Warmup is longer for a service that gets faster, unless it is Exact.
	Warmup      time.Duration `setting:"warmup" max:"1h"`
	FixedWarmup bool
	Duration    time.Duration `setting:"duration" min:"50ms" max:"1h"`
	Repetitions int           `setting:"repetitions" min:"1" max:"1000"`
	// Interval of the time series; see SeriesInterval.
	Interval time.Duration `setting:"interval" min:"0|10ms" max:"1h"`
	// ProfileDuration is the measured window of the profile block, whole seconds; 0 for
	// no such block.
	ProfileDuration time.Duration `setting:"profile-duration" min:"0|1s" max:"1h"`
}

// Extend raises the window to at least duration, and the warm-up to at least warmup unless it is Exact.
func (m *Measure) Extend(warmup, duration time.Duration) {
	m.Duration = max(m.Duration, duration)
	if !m.FixedWarmup {
		m.Warmup = max(m.Warmup, warmup)
	}
}

// HasRate reports whether any variant runs at a fixed rate (an open loop).
func (e *Experiment) HasRate() bool {
	isRate := func(f Field) bool { return f.Key == "rate" && !f.isDefault() }
	return slices.ContainsFunc(e.Fixed, isRate) || slices.Contains(e.axisKeys(), "rate")
}

// Margin is the least relevant relative difference between variants.
const Margin = 0.05

//go:embed experiments/*.yaml
var embedded embed.FS

// Names lists the embedded experiments.
func Names() []string {
	files, err := fs.Glob(embedded, "experiments/*.yaml")
	if err != nil {
		panic(err) // the pattern is constant
	}
	for i, f := range files {
		files[i] = strings.TrimSuffix(filepath.Base(f), ".yaml")
	}
	return files
}

// Load reads an embedded experiment or a file. Errors are *UsageError.
func Load(name string) (*Experiment, error) {
	if slices.Contains(Names(), name) {
		source, err := embedded.ReadFile("experiments/" + name + ".yaml")
		if err != nil {
			return nil, err
		}
		return parseBuiltIn(source, name+".yaml")
	}
	if !strings.ContainsAny(name, "./") {
		return nil, results.Usagef("no experiment %q; there are %s", name, strings.Join(Names(), ", "))
	}
	source, err := os.ReadFile(name) //nolint:gosec // the user's own file
	if err != nil {
		return nil, &results.UsageError{Err: err}
	}
	return Parse(source, name)
}

// maxSeriesPoints of a window's time series, unless an interval is set, so that neither memory
// nor file grows with the window.
const maxSeriesPoints = 600

// SeriesInterval returns the interval of the time series. By default it is a tenth of the
// window, at least 50 ms and at most a second, or more to keep within maxSeriesPoints.
func (m Measure) SeriesInterval() time.Duration {
	if m.Interval > 0 {
		return m.Interval
	}
	return max(min(m.Duration/10, time.Second), 50*time.Millisecond, m.Duration/maxSeriesPoints)
}

// axisKeys returns the names of the varied fields, each once, in order.
func (e *Experiment) axisKeys() (keys []string) {
	add := func(key string) {
		if !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	for _, axis := range slices.Concat(e.Alternatives...) {
		add(axis.Key)
	}
	for _, change := range e.Changes {
		add(change.Key)
	}
	return keys
}
