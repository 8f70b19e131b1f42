package report

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
)

// goVariants returns the best variant of each answer. Its Name has the conditions and the doubts, its
// Params the compared settings. Beside comparisons, answers about single variants are left out.
func (d *Report) goVariants() []*results.Variant {
	several := slices.ContainsFunc(d.Summary.Results, compares)
	var best []*results.Variant
	for _, a := range d.Summary.Results {
		if a.Best == "" || several && !compares(a) {
			continue
		}
		s := d.variant(a.Best)
		v, name := s.Variant, s.Variant.ID+" "+s.Name
		if v.Config == nil {
			continue
		}
		v.Params = map[string]string{}
		for axis, value := range s.Variant.Params {
			if a.Conditions[axis] == "" {
				v.Params[axis] = value
			}
		}
		if a.Kind == analysis.Ranking { // each changes a setting of the baseline
			if a.Best == a.Baseline {
				name = "the defaults"
			}
			for _, e := range a.Comparisons {
				for setting := range d.variant(e.Variant).Variant.Params {
					v.Params[setting] = v.Config[setting]
				}
			}
		}
		switch {
		case !a.Conclusive():
			name += ", not decided"
		case a.Kind == analysis.TradeOff:
			name += ", a trade-off"
		case len(a.Contenders) > 0:
			name += ", not significantly better than every other variant"
		}
		v.ID, v.Name = "", plain(strings.TrimPrefix(d.conditions(a.Conditions)+": "+name, ": "))
		best = append(best, &v)
	}
	return best
}

// goCode returns the settings of the best variants as a Go file. Without any, a comment gives the
// reason.
func goCode(runs ...*Report) string {
	var best []*results.Variant
	for _, d := range runs {
		best = append(best, d.goVariants()...)
	}
	code, err := experiment.GoCode(best...)
	switch {
	case err != nil:
		return fmt.Sprintf("// There is no code:\n// %s\n", plain(err.Error()))
	case code == "":
		return "// No settings: there is no best variant, or its settings are unknown here. That is so for running\n" +
			"// clusters, and for targets of another program or version.\n"
	}
	return code
}

// WriteGo writes the settings of the best variants of runs as one Go file.
func WriteGo(w io.Writer, runs []*Report) error {
	_, err := io.WriteString(w, goCode(runs...))
	return err
}

// jsonFile has the answers of a run for programs, in the format of [JSON].
const jsonFile = "results.json"

// answers is the document that [JSON] writes. New fields don't change the version of the format.
type answers struct {
	Schema     int                 `json:"schema"`
	Run        string              `json:"run"`
	Experiment string              `json:"experiment"`
	Question   string              `json:"question"`
	Answer     string              `json:"conclusion"` // as in the report, a line for each condition
	Complete   bool                `json:"complete"`
	Gate       analysis.GateStatus `json:"gate,omitempty"` // of a regression gate
	Violations []string            `json:"violations"`
	analysis.Summary
}

// WriteJSON writes the answers of runs for programs, an object for each run.
func WriteJSON(w io.Writer, runs []*Report) error {
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", " ")
	encoder.SetEscapeHTML(false)
	for _, d := range runs {
		info := d.Run.Experiment
		out := answers{2, d.Run.ID, info.Name, info.Question, "", d.Run.Complete, "", []string{}, d.Summary}
		out.Violations = append(out.Violations, d.Run.Violations()...) // a list, even if it is empty
		for _, a := range d.answers() {
			out.Answer = strings.TrimPrefix(out.Answer+"\n"+a.String(), "\n")
		}
		if r := d.Summary.Gate; r != nil {
			out.Gate = r.Status
		}
		if err := encoder.Encode(out); err != nil {
			return err
		}
	}
	return nil
}
