package export

import (
	"encoding/json"
	"io"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/internal/printable"
)

// JSONFile is the name of the file in a run directory that holds the output of [WriteJSON].
const JSONFile = "results.json"

// jsonSchema is the version of jsonDocument. Adding a field does not change it.
const jsonSchema = 8

// jsonDocument is the summary and the answer of a run, together with the report's wording of them. Its
// Warnings take the place of the Summary's. Its own lists are never null.
type jsonDocument struct {
	Schema     int               `json:"schema"`
	Run        string            `json:"run"`
	Experiment string            `json:"experiment"`
	Question   string            `json:"question"`
	Note       string            `json:"note,omitempty"`  // see results.Simulation.Note
	Conclusion string            `json:"conclusion"`      // as in the report, one line per set of conditions
	Reach      string            `json:"reach,omitempty"` // the time under load that it covers, in words
	Conditions string            `json:"conditions"`      // as in the report
	Presets    []results.Preset  `json:"presets,omitempty"`
	Complete   bool              `json:"complete"`
	Kind       results.RunKind   `json:"kind"`
	Gate       answer.GateStatus `json:"gate,omitempty"`
	Compared   string            `json:"compared,omitempty"` // see answer.Gate.Compared
	Violations []string          `json:"violations"`
	Failures   []string          `json:"failures"` // one line per variant that failed
	// Accounts has one for each variant with events.
	Accounts []report.Account `json:"accounts,omitempty"`
	answer.Summary
	Results   []jsonResult         `json:"results"`
	Overall   *jsonResult          `json:"overall,omitempty"`
	Loads     []answer.GateRow     `json:"loads,omitempty"` // the rows of a gate
	Screening *results.Explanation `json:"screening,omitempty"`
	// ArithmeticNotes go with the arithmetic in Screening.
	ArithmeticNotes []string      `json:"arithmetic_notes,omitempty"`
	Warnings        []jsonWarning `json:"warnings"`
}

type jsonResult struct {
	answer.Result
	Conclusion  string `json:"conclusion"`
	Explanation string `json:"explanation,omitempty"` // the Attribution in words
}

type jsonWarning struct {
	warning.Warning
	Text string `json:"text"`
}

// WriteJSON writes one JSON object per run, with its metrics, its typed results, and the same
// conclusions as the other formats. It stops at the first error.
func WriteJSON(w io.Writer, reports []*report.Report) error {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetIndent("", " ")
	encoder.SetEscapeHTML(false)
	for _, r := range reports {
		if err := encoder.Encode(newJSONDocument(r)); err != nil {
			return err
		}
	}
	_, err := io.WriteString(w, printable.JSON(text.String()))
	return err
}

func newJSONDocument(r *report.Report) jsonDocument {
	var conclusions []string
	for _, c := range r.Conclusions() {
		conclusions = append(conclusions, c.String())
	}
	conditions := r.Conditions()
	out := jsonDocument{
		Schema:     jsonSchema,
		Run:        r.Run.ID,
		Experiment: r.Run.Experiment.Name,
		Question:   r.Run.Experiment.Question,
		Note:       results.SimulationOf(r.Run).Note(),
		Conclusion: strings.Join(conclusions, "\n"),
		Reach:      conditions.TimeUnderLoad,
		Conditions: strings.Join(conditions.Lines(), "\n"),
		Presets:    r.Run.Presets,
		Complete:   r.Run.Complete,
		Kind:       r.Run.Design.Kind,
		Screening:  r.Run.Experiment.Explanation,
		Violations: append([]string{}, r.Run.Violations()...),
		Failures:   append([]string{}, r.Findings.Failures...),
		Accounts:   r.Accounts(),
		Summary:    r.Summary,
		Results:    []jsonResult{},
		Warnings:   []jsonWarning{},
	}
	out.ArithmeticNotes = r.Findings.ArithmeticNotes
	for i, result := range r.Answer.Results {
		out.Results = append(out.Results, newJSONResult(r, result, r.Findings.Conclusion(i).Statement()))
	}
	if overall := r.Answer.Overall; overall != nil {
		out.Overall = new(newJSONResult(r, *overall, r.Findings.Overall))
	}
	if gate := r.Answer.Gate; gate != nil {
		out.Gate = gate.Status
		out.Compared = gate.Compared
		out.Loads = gate.Rows
	}
	for _, w := range r.Summary.Warnings {
		out.Warnings = append(out.Warnings, jsonWarning{Warning: w, Text: w.String()})
	}
	return out
}

func newJSONResult(r *report.Report, result answer.Result, conclusion string) jsonResult {
	entry := jsonResult{Result: result, Conclusion: conclusion}
	if len(result.With(answer.Use)) == 0 && result.Kind != answer.LoadSweep && result.Kind != answer.SingleVariant {
		entry.Best = "" // a script would take it for advice
	}
	if result.Attribution != nil {
		entry.Explanation = r.Explain(result.Attribution)
	}
	return entry
}
