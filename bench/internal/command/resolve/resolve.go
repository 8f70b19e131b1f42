// Package resolve turns a request into the experiment that it asks for, with its variants and its design.
//
// Settings come from four places, of which a later one wins: the defaults, an experiment, presets and flags. The
// experiment remembers the [experiment.Origin] of each. Whatever the user has left open, such as the length of a
// trial, is then adapted to the kind of run. A setting that would have no effect is an error.
//
// The package neither parses a command line nor starts anything, so it can also tell whether a command that a
// report or a refusal is about to suggest would be accepted.
package resolve

import (
	"cmp"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results/request"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/ratecurve"
)

// Request returns the experiment of a request and its matrix. It reads the experiment's file, if it has one. A
// mistake of the user is an error of [cli.Usagef] or a *setting.Error.
func Request(req request.Request, targets *driver.Registry) (*experiment.Experiment, *experiment.Matrix, error) {
	r := &resolver{Request: req, targets: targets}
	if err := cmp.Or(r.checkTLS(), r.checkExplain()); err != nil {
		return nil, nil, err
	}
	var err error
	if r.loaded, err = experiment.LoadFor(req, targets); err != nil {
		return nil, nil, mistyped{err}
	}
	r.Request = r.loaded.InOwnNames(req)
	if err := r.checkConflicts(); err != nil {
		return nil, nil, err
	}
	presets := r.presets()
	e, err := r.configure(presets)
	if err == nil && len(presets) > 0 {
		// Only the whole configuration shows which of their settings have an effect. The others must not replace
		// anything in the experiment.
		if err = presets.SkipUnused(e); err == nil {
			e, err = r.configure(presets)
		}
	}
	if err != nil {
		return nil, nil, err
	}
	m, err := r.expand(e)
	if err != nil {
		return nil, nil, err
	}

	e.Question = Question(e, m)
	if r.name() == experiment.PlainLoad && !e.IsPlain() {
		e.Question = cmp.Or(r.comparisonQuestion(m), e.Question)
	}
	return e, m, cmp.Or(checkEndpoints(r.Endpoints), r.checkSimulated(e, m), r.checkEffect(m), r.checkKubernetes(m),
		checkOperation(e.Metric, m), checkCatchUp(e.Metric, m), checkProfileKind(e, m), checkPlainLoad(e))
}

// Explanation returns the request that applies --explain to the plain load v of another, and whether it is
// likely to work.
func Explanation(load request.Request, v *experiment.Variant, targets *driver.Registry) (request.Request, bool) {
	if s := v.Spec(); s.Driver.Kind == driver.Hosted && !s.IsSimulated() { // its code may stop a virtual clock
		return load, false
	}
	// What suits a single trial would make dozens of them slow, or leave them without a verdict.
	next := load.Without("format", "topology", "repetitions")
	if len(v.Spec().Events) == 0 { // events are timed for their window
		next = next.Without("duration")
	}
	next.Explain = true
	_, _, err := Request(next, targets)
	return next, err == nil
}

// resolver holds what the steps of [Request] share.
type resolver struct {
	request.Request

	targets *driver.Registry
	loaded  *experiment.Experiment // without the presets and the flags
}

// name returns the name or the path of the experiment.
func (r *resolver) name() string { return cmp.Or(r.Experiment, experiment.PlainLoad) }

// presets returns the presets without the settings that a later one or a flag replaces.
func (r *resolver) presets() experiment.Presets {
	var given []string
	for _, s := range r.Settings {
		given = append(given, r.PresetOptions().SettingKeys(s.Key)...)
	}
	if len(r.Endpoints) > 0 {
		given = append(given, "topology")
	}
	return experiment.ResolvePresets(r.Presets, given)
}

// configure returns the experiment with some presets and the flags, prepared for its kind of run.
func (r *resolver) configure(presets experiment.Presets) (*experiment.Experiment, error) {
	merged := r.loaded.Clone()
	if err := merged.Override(presets, r.Settings); err != nil {
		return nil, mistyped{err}
	}
	// A plain load is whatever has a single variant, whether that comes from flags, a file or a built-in experiment.
	hasOwnReport := r.IsOverviewPart || r.IsGate() || r.Explain
	e, err := r.withFlags(merged, !hasOwnReport)
	if !hasOwnReport && (err != nil || e.Varies() && !e.HasOneVariant()) {
		e, err = r.withFlags(merged, false)
	}
	if err != nil {
		return nil, err
	}
	setsRate := e.IsExplicit("rate") && e.HasRate()
	switch {
	case e.IsPlain():
		if setsRate {
			e.Measure.Extend(0, minPlainOpenLoopWindow)
		}
		if !e.IsExplicit("interval") {
			refineInterval(&e.Measure)
		}
	case !r.IsOverviewPart && !r.IsGate() && e.SuitsRateCurve():
		if err := ratecurve.Prepare(e); err != nil {
			return nil, err
		}
	case e.Origin("rate") == experiment.FromFile && e.HasOwnWindow: // a copy measures like its original
	case setsRate && !e.Measure.DurationRange.IsFixed():
		e.Measure.Extend(minOpenLoopWarmup, minOpenLoopWindow)
		e.SkipAA = true
	}
	return e, nil
}

// withFlags returns a copy of an experiment, as a plain load or as a comparison, with the flags that are no settings.
func (r *resolver) withFlags(merged *experiment.Experiment, isPlain bool) (*experiment.Experiment, error) {
	e := merged.Clone()
	if isPlain {
		if r.loaded.Varies() { // one variant cannot answer a question about several
			e.Question = ""
		}
		if err := e.MakePlain(); err != nil {
			return nil, err
		}
	} else if r.name() == experiment.PlainLoad {
		r.adaptPlainLoad(e)
	}
	if err := r.applyFlags(e); err != nil {
		return nil, err
	}
	e.FitWindowToEvents()
	return e, nil
}

// expand returns the matrix of an experiment, whose trials it lengthens if the variants need that.
func (r *resolver) expand(e *experiment.Experiment) (*experiment.Matrix, error) {
	m, err := experiment.Expand(e)
	if err == nil && !r.IsOverviewPart && r.extendTrials(&e.Measure, m) {
		m, err = experiment.Expand(e)
	}
	if err == nil && e.IsExplicit("slices") {
		err = study.CheckSlices(e, m)
	}
	return m, err
}
