package results

import "cmp"

// ExperimentInfo describes the experiment of a run.
type ExperimentInfo struct {
	// Name is the name of the experiment.
	Name string `json:"name"`
	// Question is what the experiment is meant to find out.
	Question string `json:"question"`
	// Source is the YAML of the experiment, without the overrides in Run.Request.
	Source string `json:"source"`
	// Axes are the settings that vary, in the order in which the experiment lists them.
	Axes []string `json:"axes"`
	// Explicit holds the settings that the user fixed, with a flag or in a file.
	Explicit map[string]string `json:"explicit,omitempty"`
	// BuiltIn holds the other settings that a built-in experiment fixes and changes from their defaults.
	// If one was adapted to the loads, it has several values, which commas separate. Its JSON key
	// predates --preset, and has nothing to do with it.
	BuiltIn map[string]string `json:"presets,omitempty"`
	// GuaranteeAxes lists the axes that a target declares to affect a guarantee, such as durability.
	GuaranteeAxes []string `json:"guarantee_axes,omitempty"`
	// Evidence maps settings of raftkv to the keys in Trial.Counters that show whether they had an
	// effect. Any load may exercise a setting that it does not list. An axis that names nodes, such as
	// chunk-size@1, has an entry of its own.
	Evidence map[string][]string `json:"evidence,omitempty"`
	// OwnSources maps the settings that the target of an explanation declares itself to the options of its library that
	// they control, such as pre-vote to PreVote.
	OwnSources map[string]string `json:"own_sources,omitempty"`
	// Explanation is set if the variants were generated to find what would help the baseline.
	Explanation *Explanation `json:"explanation,omitempty"`
	// Interleaved reports that the clusters of a repetition were running at the same time, and that
	// the load alternated between them.
	Interleaved bool `json:"interleaved,omitempty"`
	// IsMerged reports that the run only combines the trials of two others. Such a run is never recorded.
	IsMerged bool `json:"-"`
	// Metric is the key of the metric that the experiment names, or MetricAuto. Each [Goal] has the one that
	// follows from it.
	Metric string `json:"metric"`
	// Columns has the keys of the metrics that the table of variants shows beside the usual ones.
	Columns []string `json:"columns,omitempty"`
	// Reasons explain the advice, if it turns out as they expect.
	Reasons []Reason `json:"reasons,omitempty"`
	// Repetitions is the number of times that each variant is measured.
	Repetitions int `json:"repetitions"`
	// Confidence is the confidence level of the comparisons in a regression gate, adjusted for
	// early stopping (see stats.InterimAnalyses). It is 0 for other runs.
	Confidence float64 `json:"confidence,omitempty"`
	// MaxRegression is the largest relative loss that a regression gate accepts. It is 0 for other
	// runs.
	MaxRegression float64 `json:"max_regression,omitempty"`
	// DurationS is the planned length of each measurement window in seconds; see [Trial.WindowS].
	DurationS float64 `json:"duration_s"`
	// Measure holds the settings under "measure", such as warmup, as the study has planned them.
	Measure map[string]string `json:"measure,omitempty"`
}

// Reason is a sentence of an experiment that explains some advice. Use and Avoid select variants by their settings,
// and one of them may be empty.
type Reason struct {
	Use     map[string]string `json:"use,omitempty"`
	Avoid   map[string]string `json:"avoid,omitempty"`
	Because string            `json:"because"`
}

// Fixed returns the value at which the user or the experiment fixed a setting, or "".
func (e *ExperimentInfo) Fixed(name string) string { return cmp.Or(e.Explicit[name], e.BuiltIn[name]) }
