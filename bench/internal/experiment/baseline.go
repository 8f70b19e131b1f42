package experiment

import (
	"cmp"
	"slices"
	"strings"

	"raftlab/bench/internal/results"
)

// isBaseline reports whether a variant matches the experiment's baseline in every setting that
// affects it.
func (m *Matrix) isBaseline(v *Variant) bool {
	fields := m.experiment.Baseline
	baseline := v.Settings
	if len(fields) == 0 || fields.applyTo(&baseline) != nil {
		return false
	}
	baseline = baseline.Effective()

	differs := func(f Field) bool { return v.uses(f.Key) && v.Settings.Get(f.Key) != baseline.Get(f.Key) }
	return !slices.ContainsFunc(fields, differs)
}

// linkBaselines sets the BaselineID of each variant. It returns a *results.UsageError if the
// experiment names a baseline that no variant matches, unless an override is to blame.
func (m *Matrix) linkBaselines() error {
	matched := slices.Clone(m.Variants) // includes the baselines that are about to be demoted
	m.keepOneBaselinePerLoad()
	hasBaseline := false
	for i := range m.Variants {
		v := &m.Variants[i]
		if v.Baseline {
			hasBaseline = true
			continue
		}
		j := slices.IndexFunc(matched, func(b Variant) bool { return b.Baseline && m.isComparable(v, &b) })
		if j >= 0 {
			v.BaselineID = cmp.Or(m.Variants[j].BaselineID, m.Variants[j].ID)
		}
	}
	if hasBaseline || len(m.Variants) == 0 { // Expand reports an empty matrix
		return nil
	}

	appliesToTarget := func(f Field) bool { return !m.Variants[0].Settings.isRaftkvOnly(f.Key) }
	if !slices.ContainsFunc(m.experiment.Baseline, appliesToTarget) {
		return nil
	}
	const reason = "no variant matches the baseline"
	if len(m.experiment.Overridden) == 0 {
		return results.Usagef(reason)
	}
	m.skip(m.experiment.Baseline.Map(), "nothing is compared, because "+reason)
	return nil
}

// keepOneBaselinePerLoad handles a baseline that matches several configurations of one store, which
// differ only in settings that another store lacks. That store belongs to none of them in particular,
// so the first configuration remains the baseline, and the others are compared with it too.
func (m *Matrix) keepOneBaselinePerLoad() {
	for _, other := range m.Variants {
		if other.Baseline {
			continue
		}
		var first *Variant
		for i := range m.Variants {
			switch v := &m.Variants[i]; {
			case !v.Baseline, v.Settings.Target == other.Settings.Target, !m.isComparable(&other, v):
			case first == nil:
				first = v
			case m.haveSameLoad(v, first):
				v.Baseline = false
				v.BaselineID = first.ID
			}
		}
	}
}

// haveSameLoad reports whether two variants agree on the workload and on all group-by axes.
func (m *Matrix) haveSameLoad(a, b *Variant) bool {
	return m.groupOf(a) == m.groupOf(b) && !slices.ContainsFunc(m.Axes, func(key string) bool {
		return results.IsWorkloadSetting(key) && a.Params[key] != b.Params[key]
	})
}

// isComparable reports whether a variant and a baseline agree on every axis that affects both,
// other than the axes that define the baseline.
func (m *Matrix) isComparable(v, baseline *Variant) bool {
	return !slices.ContainsFunc(m.Axes, func(key string) bool {
		affectsBoth := v.uses(key) && baseline.uses(key)
		return affectsBoth && !m.experiment.Baseline.has(key) && v.Settings.Get(key) != baseline.Settings.Get(key)
	})
}

// addAAControls duplicates one baseline in each group of the experiment's group-by axes. If the
// experiment compares anything, only baselines that take part in a comparison are eligible. A control
// shows the noise of the machine, so a simulation with cores=0 gets none.
func (m *Matrix) addAAControls() {
	isCompared := map[string]bool{}
	for _, v := range m.Variants {
		if v.BaselineID != "" && !v.Settings.HasOversizedValues() { // a rejection needs no control
			isCompared[v.BaselineID] = true
		}
	}

	hasControl := map[string]bool{}
	for _, v := range slices.Clone(m.Variants) {
		eligible := v.Baseline && !v.HasFreeCPU() && (len(isCompared) == 0 || isCompared[v.ID])
		group := m.groupOf(&v)
		if !eligible || hasControl[group] {
			continue
		}
		hasControl[group] = true

		control := v
		control.ID = variantID(len(m.Variants))
		control.Name += "/arm=aa"
		control.Role = results.RoleAA
		control.Baseline = false
		control.BaselineID = v.ID
		m.Variants = append(m.Variants, control)
	}
}

// groupOf returns a key that is equal for variants that agree on all group-by axes.
func (m *Matrix) groupOf(v *Variant) string {
	var values []string
	for _, key := range m.experiment.GroupBy {
		values = append(values, v.Params[key])
	}
	return strings.Join(values, "/")
}
