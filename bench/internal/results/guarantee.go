package results

import (
	"slices"

	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/warning"
	"raftlab/kv/setting"
)

// Gets describes how a variant serves its reads.
type Gets struct {
	// Read is the value of raftkv's read setting that promises the same.
	Read string `json:"read"`
	// AskQuorum reports that a read waits for other nodes.
	AskQuorum bool `json:"ask_quorum,omitempty"`
	// SkipRoundTrip reports that it can nevertheless take less than the round trip of the links.
	SkipRoundTrip bool `json:"skip_round_trip,omitempty"`
}

// UnevenReads returns the reason why the targets of some variants must not be ranked, if one of them gets ahead by
// not waiting for a quorum.
func UnevenReads(variants ...*Variant) (w warning.Warning, areUneven bool) {
	i := slices.IndexFunc(variants, func(v *Variant) bool { return v.Gets.SkipRoundTrip })
	j := slices.IndexFunc(variants, func(v *Variant) bool { return v.Gets.AskQuorum && !v.Gets.SkipRoundTrip })
	if i < 0 || j < 0 || variants[i].Target() == variants[j].Target() {
		return w, false
	}
	return warning.UnevenReads.New("target", variants[i].Target(), "other", variants[j].Target()), true
}

// OtherConsistency returns a warning if a variant and its baseline are different stores whose gets promise different
// things.
func OtherConsistency(v, baseline *Variant) (w warning.Warning, differs bool) {
	read, baselineRead := v.Gets.Read, baseline.Gets.Read
	if v.Target() == baseline.Target() || read == "" || baselineRead == "" || read == baselineRead {
		return w, false
	}
	return warning.ReadConsistency.New("target", v.Target(), "read", read,
		"baseline", baseline.Target(), "baseline_read", baselineRead), true
}

var guaranteeSettings = param.WithRole(setting.RoleGuarantee, setting.RoleScenario)

// Guarantees returns the settings that change the store's guarantees or the faults it faces. Users don't choose them
// by speed alone, so variants that differ in one of them never beat each other.
func (e *ExperimentInfo) Guarantees() []string {
	return slices.Concat(guaranteeSettings, e.GuaranteeAxes)
}
