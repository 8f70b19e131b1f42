package results

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"text/template"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/stats"
)

// Warning is a reason to doubt the metrics of a run, or something else that its reader must know.
// The lab records warnings with a run or a trial, and the analysis finds more of them.
type Warning struct {
	// Kind determines the wording of the warning, and how serious it is.
	Kind WarningKind `json:"kind"`
	// Variants are the IDs of the affected variants. It is empty if the warning is about the whole
	// run, or about the trial that holds it.
	Variants []string `json:"variants,omitempty"`
	// Trials are the names of the affected trials. The analysis sets it.
	Trials []string `json:"trials,omitempty"`
	// Subject names what the warning is about, if its wording does not. It precedes the text.
	Subject string `json:"subject,omitempty"`
	// Values fill in the wording. They are formatted for a reader.
	Values map[string]string `json:"values,omitempty"`
	// Estimate is the evidence for a warning, if it has any: the ratio of an A/A control
	// to its baseline, or of the second half of the trials to the first; the fraction or the bound that
	// the text states; for WarnCoordinatedOmission, the lowest throughput of any trial; or, for
	// WarnShortWindow and WarnBudgetSpent, the seconds that the phase should last, and for WarnFollowerTrails
	// those of the lag.
	Estimate stats.Estimate `json:"estimate,omitzero"`
}

// WarningKind is the type of a [Warning].
type WarningKind string

// New returns a warning of this kind. Its arguments alternate between the name of a value and the
// value, as those of log/slog do.
func (k WarningKind) New(namesAndValues ...any) Warning {
	w := Warning{Kind: k}
	if len(namesAndValues) > 0 {
		w.Values = map[string]string{}
	}
	for pair := range slices.Chunk(namesAndValues, 2) {
		w.Values[fmt.Sprint(pair[0])] = fmt.Sprint(pair[1])
	}
	return w
}

// rank returns the index of the kind in wordings, or -1 if this build does not know it.
func (k WarningKind) rank() int {
	return slices.IndexFunc(wordings, func(w wording) bool { return w.kind == k })
}

func (k WarningKind) wording() wording {
	if i := k.rank(); i >= 0 {
		return wordings[i]
	}
	return wording{fact: "{{kind}}{{range $name, $value := .}} {{$name}}={{$value}}{{end}}"}
}

// About returns the warning with the IDs of the variants that it affects.
func (w Warning) About(variants ...string) Warning {
	w.Variants = variants
	return w
}

// Fact says what happened, without the subject and the remedy.
func (w Warning) Fact() string { return w.expand(w.Kind.wording().fact) }

// String returns the subject, the fact and the remedy.
func (w Warning) String() string {
	text := w.withSubject(w.Fact())
	if remedy := w.expand(w.Kind.wording().remedy); remedy != "" {
		text += "; " + remedy
	}
	return text
}

// Brief is like String, but fits the warnings that a noisy machine causes into a line.
func (w Warning) Brief() string {
	if brief := w.Kind.wording().brief; brief != "" {
		return w.withSubject(w.expand(brief))
	}
	return w.String()
}

// WithoutRemedy returns the subject and the fact.
func (w Warning) WithoutRemedy() string { return w.withSubject(w.Fact()) }

func (w Warning) withSubject(text string) string {
	if w.Subject == "" {
		return text
	}
	return w.Subject + ": " + text
}

// expand executes one of the templates of a wording.
func (w Warning) expand(text string) string {
	e := w.Estimate
	t := template.New("").Option("missingkey=zero").Funcs(template.FuncMap{
		"kind":    func() WarningKind { return w.Kind },
		"fact":    w.Fact,
		"seconds": func() string { return humanize.Seconds(e.Center) },
		"delta":   func() string { return humanize.Delta(e.Center) },
		"bounds":  func() string { return humanize.DeltaBounds(e.Center, e.Lo, e.Hi) },
	})
	var out strings.Builder
	if err := template.Must(t.Parse(text)).Execute(&out, w.Values); err != nil {
		panic(err) // the templates are constants, and accept any values
	}
	return out.String()
}

// Warnings is a list of distinct warnings, the most serious first.
type Warnings []Warning

// Add inserts the warnings that the list does not have yet. Those of one kind keep their order.
func (ws *Warnings) Add(warnings ...Warning) {
	list := slices.Clone(*ws) // copies of a trial share their array
	for _, w := range warnings {
		if !slices.ContainsFunc(list, func(other Warning) bool { return reflect.DeepEqual(w, other) }) {
			list = append(list, w)
		}
	}
	slices.SortStableFunc(list, func(a, b Warning) int { return cmp.Compare(a.Kind.rank(), b.Kind.rank()) })
	*ws = list
}

// Has reports whether the list has a warning of the given kind.
func (ws Warnings) Has(kind WarningKind) bool {
	return slices.ContainsFunc(ws, func(w Warning) bool { return w.Kind == kind })
}

// Strings returns the text of each warning.
func (ws Warnings) Strings() []string {
	var texts []string
	for _, w := range ws {
		texts = append(texts, w.String())
	}
	return texts
}

// String returns the texts of all warnings in one line.
func (ws Warnings) String() string { return strings.Join(ws.Strings(), "; ") }
