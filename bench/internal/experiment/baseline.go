package experiment

import (
	"slices"

	"raftlab/bench/internal/results/param"
	"raftlab/internal/cli"
	"raftlab/kv/setting"
)

// isBaseline reports whether a variant matches the experiment's baseline in every setting that
// affects it.
func (m *Matrix) isBaseline(v *Variant) bool {
	fields, _ := m.experiment.fit(m.experiment.Baseline, v.settings.Target)
	baseline, err := v.settings.With(fields...)
	if len(fields) == 0 || err != nil {
		return false
	}
	baseline = baseline.effective()

	differs := func(f param.Field) bool {
		return v.Uses(f.Name) && setting.InBytes(v.settings.Get(f.Name)) != setting.InBytes(baseline.Get(f.Name))
	}
	return !slices.ContainsFunc(fields, differs)
}

// isReference reports whether a baseline has a value that is neither the default nor the user's choice.
func (m *Matrix) isReference(v *Variant) bool {
	e := m.experiment
	defaults := e.vocabulary.defaults(v.settings.Target).effective()
	return slices.ContainsFunc(e.Baseline, func(f param.Field) bool {
		isChosen := e.IsExplicit(f.Name) || param.IsWorkload(f.Name) || !v.Uses(f.Name)
		return !isChosen && setting.InBytes(v.settings.Get(f.Name)) != setting.InBytes(defaults.Get(f.Name))
	})
}

// checkBaseline returns a usage error if the experiment names a baseline that no variant matches,
// unless an override is to blame.
func (m *Matrix) checkBaseline() error {
	hasBaseline := slices.ContainsFunc(m.Variants, func(v Variant) bool { return v.Baseline })
	if hasBaseline || len(m.Variants) == 0 { // Expand reports an empty matrix
		return nil
	}

	appliesToTarget := func(f param.Field) bool { return !m.Variants[0].settings.isRaftkvOnly(f.Name) }
	if !slices.ContainsFunc(m.experiment.Baseline, appliesToTarget) {
		return nil
	}
	const reason = "no variant matches the baseline"
	if !m.experiment.hasOverrides() {
		return cli.Usagef(reason)
	}
	m.skip(m.experiment.Baseline.Map(), reason+", so the first one takes its place")
	return nil
}
