package resolve

import (
	"errors"
	"maps"
	"slices"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/request"
	"raftlab/bench/target"
	"raftlab/internal/xslices"
	"raftlab/kv/setting"
)

// addRealRuns tells the presets of an experiment with events how to repeat the run with their real targets. A
// part of an overview has no command of its own.
func (r *resolver) addRealRuns(e *experiment.Experiment, m *experiment.Matrix) {
	for i := range e.Presets {
		if p := &e.Presets[i]; p.RealTarget != nil && m.HasEvents() && !r.IsOverviewPart {
			p.RealRun = r.realRun(p, m)
		}
	}
}

// realRun puts the real target of a preset in place of raftkv. This program usually lacks that target, so a stand-in
// tells what it accepts. It returns nil if no target can have that name.
func (r *resolver) realRun(p *results.Preset, m *experiment.Matrix) *results.RealRun {
	name := p.RealTarget.Name
	standIn := experiment.NewRegistry()
	start := func(*target.Host) (target.Node, error) { return nil, errors.ErrUnsupported }
	if standIn.AddSystem(target.System{Name: name, StartNode: start}) != nil {
		return nil
	}

	run := &results.RealRun{}
	next, omitted := r.withoutRaftkv(p, func(key string) bool { return carriesOver(key, name, standIn) })
	if d := r.targets.Lookup(name).In(cluster.Simulated); d == nil || !d.Supports.Hosted {
		next.Program, run.Build = p.RealTarget.Program, p.RealTarget.Build
	}
	next = next.WithSetting(param.Target.Name, name)
	if len(m.InRealTime()) == len(m.Measured()) {
		next = next.WithSetting(param.Topology.Name, cluster.InProcess)
	}

	check := &resolver{Request: next, targets: standIn}
	if r.Explain { // it needs settings to try, which only the real target has
		check.Request = next.WithSetting(param.Topology.Name, cluster.Simulated)
		check.Explain = false
	}
	_, _, err := check.resolve()
	if unsupported, ok := errors.AsType[*experiment.UnsupportedError](err); ok {
		run.Unsupported = unsupported.Request
	}
	if err == nil {
		run.Command, run.Omitted = next.String(), omitted
	}
	return run
}

// carriesOver reports whether a setting needs nothing else with a hosted target than it does with raftkv.
func carriesOver(key, hosted string, targets *driver.Registry) bool {
	unmet := func(target string) string {
		s := experiment.DefaultSettings(targets)
		s.Target = target
		s.Cluster.Topology = cluster.Simulated
		return s.UnmetRequirement(setting.NameOf(key))
	}
	return unmet(hosted) == "" || unmet(hosted) == unmet(param.TargetRaftkv.Value)
}

// withoutRaftkv returns the request less the presets that imitate software and the flags whose settings do not apply,
// which it also lists. Those settings of p that apply, such as the storage, become flags.
func (r *resolver) withoutRaftkv(
	p *results.Preset, applies func(key string) bool,
) (next request.Request, omitted []string) {
	next = r.Request
	next.Presets = xslices.Filter(r.Presets, func(other request.Preset) bool { return !other.Imitates() })
	next.Settings = nil
	for _, key := range xslices.Filter(slices.Sorted(maps.Keys(p.Settings)), applies) {
		next.Settings = append(next.Settings,
			request.Setting{Key: key, Values: []string{p.Settings[key]}, HasFlag: !setting.IsPerNode(key)})
	}
	for _, s := range r.Settings {
		// The name of an option goes with its preset.
		if _, isOption := r.PresetOptions().Named(s.Key); isOption || !applies(s.Key) {
			omitted = append(omitted, s.String())
		} else {
			next.Settings = append(next.Settings, s)
		}
	}
	return next, omitted
}
