package results

import (
	"cmp"
	"reflect"
	"slices"

	"raftlab/bench/internal/results/param"
	"raftlab/internal/xslices"
	"raftlab/kv/setting"
)

// Explanation describes a run whose variants were generated, each by changing something in its baseline.
type Explanation struct {
	// Arithmetic is what follows from the settings of the baseline.
	Arithmetic Arithmetic `json:"arithmetic,omitzero"`
	// SingleTrials are the trials of the screening: that of the baseline, and then the others from the best to the worst.
	SingleTrials []SingleTrial `json:"single_trials,omitempty"`
	// Unfinished says why the screening has not led to a comparison, or is empty if it has. An unfinished run has only
	// the baseline and its trial, or else the round that found a consistency violation.
	Unfinished string `json:"unfinished,omitempty"`

	// Tried names the settings that the screening has changed, whether or not they have a variant.
	Tried []string `json:"tried"`
	// Unconfirmed is only in runs of release 0.11.0 and earlier. It holds the changes that had a gain in one trial.
	Unconfirmed []map[string]string `json:"unconfirmed,omitempty"`
	// IsCPUBound reports that the simulated CPU limits the baseline.
	IsCPUBound bool `json:"cpu_bound,omitempty"`

	// ScreeningKeys is the number of keys in the screening, or 0 if it had all of the load's. The variants of the run
	// have either number.
	ScreeningKeys int `json:"screening_keys,omitempty"`
	// GivenWindowS is the window in seconds that the user chose, if the trials of the run were allowed to end sooner.
	GivenWindowS float64 `json:"given_window_s,omitempty"`
}

// HasTried reports whether the screening has changed the named setting. e may be nil.
func (e *Explanation) HasTried(name string) bool { return e != nil && slices.Contains(e.Tried, name) }

// HasSmallStore reports whether the variants of the run have fewer keys than the user asked for. A gain carries over
// to the user's store, but no throughput, latency or CPU time does.
func (r *Run) HasSmallStore() bool {
	e := r.Experiment.Explanation
	return e != nil && e.ScreeningKeys > 0 && param.Keys.Of(r.Variants[0].Config) == e.ScreeningKeys
}

// HasFindings reports whether the run has something to report even if it has no trial of its own. e may be nil.
func (e *Explanation) HasFindings() bool {
	return e != nil && (len(e.SingleTrials) > 0 || !reflect.ValueOf(e.Arithmetic).IsZero())
}

// SingleTrial is what one trial of a screening has shown. It has no confidence interval, so it confirms nothing.
type SingleTrial struct {
	// Params holds the new values of a change, and Role is that of its [Change]. The baseline has neither.
	Params map[string]string `json:"params,omitempty"`
	Role   setting.Role      `json:"role,omitempty"`
	// Metric is the key of the metric by which the trial was judged.
	Metric string `json:"metric"`
	// Value is in the unit of that metric, or 0 if the trial has none or had a small store. IsBound reports that the
	// true value may be worse.
	Value   float64 `json:"value,omitempty"`
	IsBound bool    `json:"bound,omitempty"`
	// Effect compares a change with the baseline, in the words that the screening printed: "throughput -41%".
	Effect string `json:"effect,omitempty"`
}

// Change says how a generated variant differs from its baseline. Its new values are [Variant.Params].
type Change struct {
	// Role is that of the changed settings, and [setting.RoleDesign] for those that the software which a preset
	// describes has no option for. If their roles differ, design takes precedence, and then hardware.
	Role setting.Role `json:"role"`
	// Obsolete lists the keys that the user has given, and that have no effect after the change.
	Obsolete []string `json:"obsolete,omitempty"`
	// Further is the next value in the same direction, if the change is one number of another store and that is safe.
	Further string `json:"further,omitempty"`
}

// IsAdvisable reports whether advice may concern the variant. Other hardware, another load or another
// design shows what limits a system, but is not a setting that its user could choose.
func (v *Variant) IsAdvisable() bool { return v.Change == nil || v.Change.Role == setting.RoleTuning }

// Changes reports whether the variant was generated to show the effect of a change with the given role.
func (v *Variant) Changes(role setting.Role) bool { return v.Change != nil && v.Change.Role == role }

// AvoidsElections reports whether a variant has another timeout, and no election in any of its trials, although its
// baseline has had one.
func (r *Run) AvoidsElections(v *Variant) bool {
	isCalm := func(t *Trial) bool {
		return t.Outcome == OutcomeOK && (t.Counters != nil || t.Account != nil) && !t.HasElection()
	}
	trials := r.TrialsOf(v.ID, TrialMeasured)
	return v.Changes(setting.RoleGuarantee) && len(trials) > 0 && xslices.All(trials, isCalm) &&
		slices.ContainsFunc(r.TrialsOf(r.Design.GroupOf(v.ID).Baseline, TrialMeasured), (*Trial).HasElection)
}

// LabelOfChange names a change of the run's baseline as the user's software would; see [option.List.Label].
func (r *Run) LabelOfChange(change param.Key) string {
	return OptionsOf(r.Presets).Label(r.withOwnSources(change), r.Variants[0].Config)
}

// InstructionFor is like [Run.LabelOfChange] for [option.List.Instruction].
func (r *Run) InstructionFor(change param.Key) string {
	return OptionsOf(r.Presets).Instruction(r.withOwnSources(change), r.Variants[0].Config)
}

// importSource is the source tag of a setting that a service gets by importing package transport.
const importSource = "transport"

// IsImport reports whether package transport has all the code that a change needs.
func (r *Run) IsImport(change param.Key) bool {
	return xslices.All(change, func(f param.Field) bool { return r.Experiment.OwnSources[f.Name] == importSource })
}

// withOwnSources returns a copy of a change whose notes have the options in [ExperimentInfo.OwnSources].
func (r *Run) withOwnSources(change param.Key) param.Key {
	change = slices.Clone(change)
	for i, f := range change {
		if source := r.Experiment.OwnSources[f.Name]; source != importSource {
			change[i].Note = cmp.Or(source, f.Note)
		}
	}
	return change
}
