package report

import (
	"encoding/json"
	"io"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/judge"
	"raftlab/bench/internal/results"
	"raftlab/internal/printable"
)

// jsonFile is the name of the file in a run directory that holds the output of [WriteJSON].
const jsonFile = "results.json"

// jsonSchema is the version of jsonDocument. Adding a field does not change it.
const jsonSchema = 8

// jsonDocument is the summary and the answer of a run, together with the report's wording of them. Its
// Warnings take the place of the Summary's. Its own lists are never null.
type jsonDocument struct {
	Schema     int              `json:"schema"`
	Run        string           `json:"run"`
	Experiment string           `json:"experiment"`
	Question   string           `json:"question"`
	Note       string           `json:"note,omitempty"`  // see results.Simulation.Note
	Conclusion string           `json:"conclusion"`      // as in the report, one line per set of conditions
	Reach      string           `json:"reach,omitempty"` // the time under load that it covers, in words
	Conditions string           `json:"conditions"`      // as in the report
	Presets    []results.Preset `json:"presets,omitempty"`
	Complete   bool             `json:"complete"`
	Kind       results.RunKind  `json:"kind"`
	Gate       judge.GateStatus `json:"gate,omitempty"`
	Violations []string         `json:"violations"`
	Failures   []string         `json:"failures"` // one line per variant that failed
	analysis.Summary
	Results   []jsonResult         `json:"results"`
	Overall   *jsonResult          `json:"overall,omitempty"`
	Loads     []judge.GateRow      `json:"loads,omitempty"` // the rows of a gate
	Screening *results.Explanation `json:"screening,omitempty"`
	Warnings  []jsonWarning        `json:"warnings"`
}

type jsonResult struct {
	judge.Result
	Conclusion  string `json:"conclusion"`
	Explanation string `json:"explanation,omitempty"` // the Attribution in words
}

type jsonWarning struct {
	results.Warning
	Text string `json:"text"`
}

// WriteJSON writes one JSON object per run, with its metrics, its typed results, and the same
// conclusions as the other formats. It stops at the first error.
func WriteJSON(w io.Writer, reports []*Report) error {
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

func newJSONDocument(r *Report) jsonDocument {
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
		Summary:    r.Summary,
		Results:    []jsonResult{},
		Warnings:   []jsonWarning{},
	}
	for i, result := range r.Answer.Results {
		out.Results = append(out.Results, newJSONResult(r, result, r.Findings.conclusion(i)))
	}
	if overall := r.Answer.Overall; overall != nil {
		out.Overall = new(newJSONResult(r, *overall, r.Findings.Overall))
	}
	if gate := r.Answer.Gate; gate != nil {
		out.Gate = gate.Status
		out.Loads = gate.Rows
	}
	for _, w := range r.Summary.Warnings {
		out.Warnings = append(out.Warnings, jsonWarning{Warning: w, Text: w.String()})
	}
	return out
}

func newJSONResult(r *Report, result judge.Result, conclusion string) jsonResult {
	entry := jsonResult{Result: result, Conclusion: conclusion}
	if len(result.With(judge.Use)) == 0 && result.Kind != judge.LoadSweep && result.Kind != judge.SingleVariant {
		entry.Best = "" // a script would take it for advice
	}
	if result.Attribution != nil {
		entry.Explanation = formatAttribution(r, result.Attribution)
	}
	return entry
}
