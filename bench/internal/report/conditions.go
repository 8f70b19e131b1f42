package report

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// Conditions says what the variants of a run have in common, and how they were measured. A field is
// empty if it is unknown.
type Conditions struct {
	// Presets are those that the user gave. Settings includes their values.
	Presets []results.Preset
	// Settings holds the load, the cluster, and everything else that the user or the experiment set.
	Settings param.Key
	// Defaults holds what they set for the variants that don't vary it.
	Defaults param.Key
	// SimulatedCores is the result of [SimulatedCores], unless Settings has that value.
	SimulatedCores string
	// SimulatedDisk is the result of [DefaultDisk], unless Settings has that value.
	SimulatedDisk string
	// SetupNote is the result of [results.Run.SetupNote].
	SetupNote string
	// TrialsWithWarmup counts the valid trials of a variant, and gives their window as it was measured, and their
	// time under load if that is known: "4 repetitions × 1 s (1.3 s with warm-up)".
	TrialsWithWarmup string
	// TimeUnderLoad includes the warm-up: "1.3 s under load".
	TimeUnderLoad string
}

// Conditions returns the conditions of the run.
func (r *Report) Conditions() Conditions {
	c := Conditions{Presets: r.Run.Presets, Settings: FixedSettings(r), SetupNote: r.Run.SetupNote()}
	c.addChosenSettings(r)
	if len(r.ValuesOf(param.DiskDelay.Name)) > 1 {
		c.SimulatedDisk = DefaultDisk(r)
	}
	if len(r.ValuesOf(param.Cores.Name)) > 1 {
		c.SimulatedCores = SimulatedCores(r)
	}
	var total string
	var times []float64
	for _, v := range r.Run.MeasuredVariants() {
		if seconds := r.Run.TimeUnderLoad(v.ID); seconds > 0 {
			times = append(times, seconds)
		}
	}
	if len(times) > 0 {
		total = formatSpan(times, formatLength)
		c.TimeUnderLoad = total + " under load"
	}
	c.TrialsWithWarmup = describeTrials(r.Run, total)
	if r.HasIntervalsFromSlices() {
		c.TrialsWithWarmup += "; the intervals come from their time slices"
	}
	return c
}

// HasIntervalsFromSlices reports whether a comparison has an interval although its repetitions alone are too few.
func (r *Report) HasIntervalsFromSlices() bool {
	return slices.ContainsFunc(r.Answer.Results, func(result answer.Result) bool {
		hasInterval := func(c answer.Comparison) bool { return c.Ratio.HasInterval() }
		return result.Repetitions < stats.MinRepetitions && slices.ContainsFunc(result.Comparisons(), hasInterval)
	})
}

// BesidesPresets returns the Settings for which the name of no preset stands.
func (c Conditions) BesidesPresets() param.Key {
	rest := c.Settings
	for _, p := range c.Presets {
		rest = rest.Without(slices.Collect(maps.Keys(p.Settings))...)
	}
	return rest
}

// Lines returns the conditions for the brief report: the presets, the other settings, and then the rest.
func (c Conditions) Lines() []string {
	settings := c.BesidesPresets().Flags()
	if len(c.Defaults) > 0 {
		settings = phrase.Join(" · ", settings, c.Defaults.Flags()+" unless varied")
	}
	var lines []string
	for _, p := range c.Presets {
		lines = append(lines, "Preset "+p.Summary())
	}
	lines = append(lines, settings, phrase.Join(" · ", c.SimulatedCores, c.SimulatedDisk), c.SetupNote)
	lines = append(lines, c.TrialsWithWarmup)
	return xslices.Without(lines, "")
}

// Properties returns the conditions for a page.
func (c Conditions) Properties() []doc.Property {
	var list []doc.Property
	add := func(name, value string) {
		if value != "" {
			list = append(list, doc.Property{Name: name, Value: value})
		}
	}
	for _, p := range c.Presets {
		// A page may travel without the file.
		list = append(list, doc.Property{Name: "preset", Value: p.Summary(), Hint: param.Sorted(p.Settings).Flags()})
	}
	for _, s := range c.BesidesPresets() {
		add(s.Name, s.Cell())
	}
	add("unless varied", c.Defaults.Flags())
	add("CPU", c.SimulatedCores)
	add("disk", c.SimulatedDisk)
	add("note", c.SetupNote)
	add("measured", c.TrialsWithWarmup)
	return list
}

// SimulatedCores states the cores of the simulated variants for which neither the user's flags nor their
// names give any. It returns "" if there is no such variant.
func SimulatedCores(r *Report) string {
	for _, v := range r.Run.MeasuredVariants() {
		if cores := param.Cores.In(v.Config); cores.Value != "" && !r.isChosen(v, cores.Name) {
			return cores.Flag() + " for a simulated node"
		}
	}
	return ""
}

// DefaultDisk states the disk-delay of the simulated variants for which the user chose none and whose
// names give none. It returns "" if there is no such variant with a WAL.
func DefaultDisk(r *Report) string {
	for _, v := range r.Run.MeasuredVariants() {
		if delay := param.DiskDelay.In(v.Config); v.IsSimulated() && !delay.IsZero() && !r.isChosen(v, delay.Name) {
			return delay.Flag() + " by default in a simulation"
		}
	}
	return ""
}

// isChosen reports whether the user or the experiment may have given a variant its value of a setting.
func (r *Report) isChosen(v *results.Variant, name string) bool {
	return r.Run.Experiment.IsMerged || v.Params[name] != "" || r.Run.Experiment.Fixed(name) != ""
}

// addChosenSettings adds the settings that the user or the experiment fixed, and the axes that have only
// one value.
func (c *Conditions) addChosenSettings(r *Report) {
	info := &r.Run.Experiment
	varying := r.VaryingAxes()
	fixed := slices.Concat(slices.Sorted(maps.Keys(info.Explicit)), slices.Sorted(maps.Keys(info.BuiltIn)))
	for _, name := range slices.Concat(fixed, info.Axes) {
		setting := param.NewField(name, info.Fixed(name))
		if effective, isShared := r.sharedField(name); isShared { // it resolves "auto"
			setting.Value = cmp.Or(effective.Value, setting.Value)
		}
		switch {
		case c.Settings.Has(name), c.Defaults.Has(name), setting.Value == "":
		case slices.Contains(varying, name):
			c.Defaults = append(c.Defaults, setting)
		default:
			c.Settings = append(c.Settings, setting)
		}
	}
}

// describeTrials counts the valid trials of each variant, and gives their median window. Neither need
// be what was planned: runs stop early, and slow operations or short slices shrink a window.
// total is the time under load of a trial, or "" to leave it out.
func describeTrials(run *results.Run, total string) string {
	var counts, windows []float64
	hasShortSlices := false
	for _, v := range run.MeasuredVariants() {
		var own []float64
		for _, t := range run.TrialsOf(v.ID, results.TrialMeasured) {
			if t.Outcome == results.OutcomeOK && t.Operations > 0 {
				own = append(own, t.WindowS)
			}
			if t.ShortSlices != nil {
				hasShortSlices = true
			}
		}
		if len(own) > 0 {
			counts = append(counts, float64(len(own)))
			windows = append(windows, stats.UpperMedian(own))
		}
	}
	if len(counts) == 0 {
		return ""
	}
	noun := "repetition"
	if slices.Max(counts) > 1 {
		noun += "s"
	}

	trials := formatSpan(counts, humanize.Number) + " " + noun
	window := formatSpan(windows, formatLength)
	switch {
	case hasShortSlices && total == "":
		return fmt.Sprintf("%s; latency was measured for %s of each", trials, window)
	case hasShortSlices:
		return fmt.Sprintf("%s of %s, including warm-up; latency was measured for %s of each", trials, total, window)
	case total == "", total == window:
		return trials + " × " + window
	}
	return fmt.Sprintf("%s × %s (%s with warm-up)", trials, window, total)
}

// formatSpan formats the range of some values, or a single one if they all read the same.
func formatSpan(values []float64, format func(float64) string) string {
	span := stats.Estimate{Lo: slices.Min(values), Hi: slices.Max(values)}
	return cmp.Or(phrase.Range(span, format), format(span.Hi))
}

// formatLength formats a measured number of seconds without the digits that are only jitter.
func formatLength(seconds float64) string {
	scale := 10.0
	if seconds < 1 {
		scale = 100
	}
	return humanize.Seconds(math.Round(scale*seconds) / scale)
}

// contextSettings are the settings that a report states even if no variant changes them, because
// the numbers mean little without them.
var contextSettings = slices.Concat(param.Names(
	"target", "topology", "nodes", "workload", "op", "scan-ratio", "insert-ratio", "rmw-ratio",
	"key-distribution", "key-size", "key-order", "value-size", "large-value-size", "large-value-ratio",
	"clients", "think-time", "calls", "rate", "storage", "sync",
), param.Hardware, param.Names("value-compressibility", "codec"))

// unremarkableSettings holds the values of contextSettings that go without saying.
var unremarkableSettings = []param.Field{
	param.TargetRaftkv,
	param.NoWorkload,
	param.KeyDistribution.With(load.Uniform),
	param.KeySize.With(strconv.Itoa(load.DefaultKeySize)),
	param.KeyOrder.With(load.Ordered),
	param.CallsUnary,
	param.SyncBatched,
	param.CodecZeroCopy, // as in raftkv serve, for which advice with another codec may not hold
}

// FixedSettings returns the contextSettings that all variants share, except for those that are off
// or unremarkable, and the failure detector if it matters.
func FixedSettings(r *Report) param.Key {
	var fixed param.Key
	for _, name := range contextSettings {
		if name == param.LargeValueRatio.Name && slices.Equal(r.ValuesOf(param.LargeValueSize.Name), []string{"0"}) {
			continue
		}
		if f, isShared := r.sharedField(name); isShared && !f.IsZero() && !slices.Contains(unremarkableSettings, f) {
			fixed = append(fixed, f)
		}
		fixed = append(fixed, fixedPerNode(r, name)...)
	}
	f, isShared := r.sharedField(param.FailureDetector.Name)
	if isShared && slices.ContainsFunc(r.Run.MeasuredVariants(), (*results.Variant).DetectsKilledLeader) {
		fixed = append(fixed, f) // it explains a downtime far below the election timeout
	}
	return fixed
}

// fixedPerNode returns the values of the named setting that all variants give to the same nodes.
func fixedPerNode(r *Report, name string) param.Key {
	if len(r.Run.Variants) == 0 {
		return nil
	}
	var fixed param.Key
	for _, key := range r.Run.Variants[0].PerNodeKeys(name) {
		if f, isShared := r.sharedField(key); isShared {
			fixed = append(fixed, f)
		}
	}
	return fixed
}

// sharedField returns a setting with the value that all measured variants have, and whether they agree.
func (r *Report) sharedField(name string) (param.Field, bool) {
	values := r.ValuesOf(name)
	if len(values) != 1 {
		return param.Field{}, false
	}
	return param.NewField(name, values[0]), true
}
