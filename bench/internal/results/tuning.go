package results

import "raftlab/bench/internal/stats"

// TrialTuning is the kind of the trials with which the tune command searches. Only their results are
// recorded, in [TuningStage].
const TrialTuning = "tuning"

// CheckFile is the name of an experiment in the directory of a tuning run. It compares the best
// configuration with the starting one.
const CheckFile = "check.yaml"

// The IDs of the variants of a tuning run. Their trials are those of the confirmation.
const (
	// StartID is the starting configuration.
	StartID = "v01"
	// TunedID is the best configuration. The run has no such variant if Tuning.Changes is empty.
	TunedID = "v02"
)

// TuningVerdict says how a tuning run ended.
type TuningVerdict string

// The verdicts of a tuning run.
const (
	// TuningImproved means that fresh clusters confirmed the gain of Tuning.Changes.
	TuningImproved TuningVerdict = "improved"
	// TuningNothingBetter means that no gain was confirmed.
	TuningNothingBetter TuningVerdict = "nothing-better"
	// TuningContradicted means that fresh clusters confirmed a gain, which sustained load then
	// contradicted.
	TuningContradicted TuningVerdict = "contradicted"
	// TuningInDoubt means that fresh clusters confirmed a gain, but may not have outlasted a slowdown.
	TuningInDoubt TuningVerdict = "in-doubt"
	// TuningUnconfirmed means that the run has not completed its confirmation.
	TuningUnconfirmed TuningVerdict = "unconfirmed"
)

// Tuning is the record of a search for the best configuration.
type Tuning struct {
	// Verdict says how the search ended.
	Verdict TuningVerdict `json:"verdict"`
	// Changes lead from the starting configuration to the best one that the search found. They are
	// advice only if Verdict is TuningImproved.
	Changes []SettingChange `json:"changes"`
	// Ratio is the primary metric with Changes, relative to the starting configuration. If Verdict
	// is TuningUnconfirmed, it is the search's own estimate, which is optimistic and has no interval.
	Ratio stats.Estimate `json:"ratio"`
	// BestPlausibleRatio is set if Verdict is TuningNothingBetter: a better ratio is unlikely among
	// the configurations that were measured. It is 0 if the measurements support no such bound.
	BestPlausibleRatio float64 `json:"best_plausible_ratio,omitempty"`

	// SLO is the limit on latency in a closed loop that a configuration must meet, or nil.
	SLO *SLO `json:"slo,omitempty"`
	// StartMissesSLO reports that the starting configuration did not meet the SLO.
	StartMissesSLO bool `json:"start_misses_slo,omitempty"`

	// BudgetS is the time that the run was given, in seconds.
	BudgetS float64 `json:"budget_s"`
	// Searched lists the settings that the search could change.
	Searched []SearchedSetting `json:"searched"`
	// Guarantees lists the settings that were not changed because they affect a guarantee.
	Guarantees []string `json:"guarantees"`
	// Untested lists, as name=value, the values that were never measured.
	Untested []string `json:"untested,omitempty"`
	// Excluded lists the configurations that failed, returned errors or lost a write.
	Excluded []TuningCluster `json:"excluded,omitempty"`
	// Suspects names the settings that kept their starting values after a configuration that changed
	// them had a consistency violation.
	Suspects []string `json:"suspects,omitempty"`
	// Stages holds the measurements of the search, in order.
	Stages []TuningStage `json:"stages"`
}

// SearchedSetting is a setting that a tuning run could change.
type SearchedSetting struct {
	// Name is the name of the setting.
	Name string `json:"name"`
	// Values are its candidate values, of which the first is the starting value.
	Values []string `json:"values"`
}

// SettingChange is a change of one setting of the servers.
type SettingChange struct {
	// Name is the name of the setting in --set.
	Name string `json:"name"`
	// From and To are its values before and after the change.
	From string `json:"from"`
	To   string `json:"to"`
	// Option is the new value as the server takes it, such as --snapshot-count=1000 or GOGC=400.
	Option string `json:"option"`
	// OptionKind says where Option belongs.
	OptionKind OptionKind `json:"option_kind"`
	// Doubtful reports that the search did not show this change to contribute to a confirmed gain.
	Doubtful bool `json:"doubtful,omitempty"`
}

// OptionKind says how a server takes a setting.
type OptionKind string

// The kinds of options.
const (
	OptionFlag     OptionKind = "flag"     // on the command line
	OptionVariable OptionKind = "variable" // in the environment
	OptionKey      OptionKind = "key"      // in a configuration file or struct
)

// TuningStage is a group of clusters that were measured side by side. Their values can be compared
// only with each other.
type TuningStage struct {
	// Kind says what the stage was for: screen, mix, race, prune or confirm.
	Kind string `json:"kind"`
	// ElapsedS is the time that the stage took, in seconds.
	ElapsedS float64 `json:"elapsed_s"`
	// Clusters holds the result of each cluster.
	Clusters []TuningCluster `json:"clusters"`
}

// TuningCluster is the result of one cluster of a tuning run.
type TuningCluster struct {
	// Changes lists its differences from the starting configuration as name=value, separated by spaces.
	Changes string `json:"changes"`
	// Value is the value of the primary metric, or 0 if there is a Problem.
	Value float64 `json:"value,omitempty"`
	// Problem says why the configuration is excluded.
	Problem string `json:"problem,omitempty"`
}

// MissesSLO reports whether the run ended without a configuration that meets its SLO.
func (t *Tuning) MissesSLO() bool {
	return t.StartMissesSLO && (t.Verdict == TuningNothingBetter || t.Verdict == TuningContradicted)
}

// Coverage returns the number of different configurations that have a measurement, and whether
// these are all combinations of the searched values.
func (t *Tuning) Coverage() (configurations int, isComplete bool) {
	measured := map[string]bool{}
	for _, stage := range t.Stages {
		for _, c := range stage.Clusters {
			if c.Problem == "" {
				measured[c.Changes] = true
			}
		}
	}
	combinations := 1.0 // an int could overflow
	for _, s := range t.Searched {
		combinations *= float64(len(s.Values))
	}
	return len(measured), float64(len(measured)) >= combinations
}
