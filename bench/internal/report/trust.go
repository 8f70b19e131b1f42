package report

import (
	"fmt"
	"math"
	"slices"

	"raftlab/bench/internal/analysis"
)

// list is a titled list of sentences.
type list struct {
	Title string
	Items []string
}

// doubts returns the warnings, invalid trials, skipped cells and passed checks of a run.
func (d *Report) doubts() []list {
	var invalid, skipped []string
	for _, t := range d.Run.InvalidTrials() {
		invalid = append(invalid, d.Run.TrialName(t)+": "+t.Problem)
	}
	for _, s := range d.Run.Skipped {
		skipped = append(skipped, s.String())
	}
	return slices.DeleteFunc([]list{
		{"Warnings", d.warnings()},
		{"Invalid measurements, left out of the figures", invalid},
		{"Skipped cells", skipped},
		{"Checked", d.checked()},
	}, func(l list) bool { return len(l.Items) == 0 })
}

func (d *Report) warnings() (texts []string) {
	for _, w := range d.Summary.Warnings {
		texts = append(texts, w.Text)
	}
	return texts
}

// incomplete returns the progress of an interrupted run, "" for others.
func (d *Report) incomplete() string {
	if d.Run.Complete {
		return ""
	}
	return fmt.Sprintf("%d of %d planned measurements were recorded; the figures are of those",
		d.Run.TrialsCompleted, d.Run.TrialsPlanned)
}

// checked returns the run's passed checks with their coverage. A check without coverage is none.
func (d *Report) checked() []string {
	var out []string
	var acked, verified, histories, operations, unanswered, undecided int
	for _, t := range d.Run.Trials {
		acked += t.AckedKeys
		if t.Unverified == "" { // else there is a warning
			verified += t.VerifiedKeys
		}
		if h := t.Histories; h != nil {
			histories += h.Keys
			operations, unanswered, undecided = operations+h.Operations, unanswered+h.Indeterminate, undecided+h.Inconclusive
		}
	}
	if len(d.Run.Violations()) > 0 { // they come first in the report, and nothing may deny them
		verified, histories = 0, 0
	}
	switch verified {
	case 0:
	case acked:
		out = append(out, fmt.Sprintf("All %s acknowledged keys were read back.", count(float64(acked))))
	default:
		out = append(out, fmt.Sprintf("None of the %s acknowledged keys that were read back was lost; %s others were not read.",
			count(float64(verified)), count(float64(acked-verified))))
	}
	if histories > undecided {
		said := fmt.Sprintf("%s histories of single keys are linearizable: %s operations, %s of them unanswered",
			count(float64(histories-undecided)), count(float64(operations)), count(float64(unanswered)))
		if undecided > 0 {
			said += fmt.Sprintf("; %d more took too long to check", undecided)
		}
		out = append(out, said+".")
	}
	if control := analysis.WorstControl(d.Summary.Variants); control != nil {
		if r := control.Ratio; r.Equivalent() && !r.Significant() { // else there is a warning
			const passed = "Two clusters with the same settings: no difference was found (%s)."
			out = append(out, fmt.Sprintf(passed, analysis.RatioRange(r)))
		}
	}
	if change := analysis.Drift(d.Run); analysis.IsSteady(change) {
		most := max(change.MaxFactor()-1, 0.01)
		out = append(out, fmt.Sprintf("On average, rates were steady within %s.", percent(math.Ceil(100*most)/100)))
	}
	return out
}
