package results

import (
	"slices"

	"raftlab/kv/setting"
)

// Explanation describes a run whose variants were generated, each by changing something in its baseline.
type Explanation struct {
	// Tried names the settings that the screening has changed, whether or not they have a variant.
	Tried []string `json:"tried"`
	// Unconfirmed holds the new values of each change that looked promising in the screening, but has no
	// variant because others looked better.
	Unconfirmed []map[string]string `json:"unconfirmed,omitempty"`
	// IsCPUBound reports that the simulated CPU limits the baseline.
	IsCPUBound bool `json:"cpu_bound,omitempty"`
}

// HasTried reports whether the screening has changed the named setting. e may be nil.
func (e *Explanation) HasTried(name string) bool { return e != nil && slices.Contains(e.Tried, name) }

// Change says how a generated variant differs from its baseline. Its new values are [Variant.Params].
type Change struct {
	// Role is that of the changed settings, or [setting.RoleHardware] if any of them has that role.
	Role setting.Role `json:"role"`
	// Obsolete lists the keys that the user has given, and that have no effect after the change.
	Obsolete []string `json:"obsolete,omitempty"`
}

// IsAdvisable reports whether advice may concern the variant. Other hardware, another load or another
// design shows what limits a system, but is not a setting that its user could choose.
func (v *Variant) IsAdvisable() bool { return v.Change == nil || v.Change.Role == setting.RoleTuning }

// ChangesHardware reports whether the variant was generated to show what other hardware would gain.
func (v *Variant) ChangesHardware() bool {
	return v.Change != nil && v.Change.Role == setting.RoleHardware
}
