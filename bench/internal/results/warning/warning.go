// Package warning has the reasons to doubt a run, as values.
//
// A [Warning] consists of a [Kind] and a few named values. The lab records warnings with a trial or a run,
// and package audit finds more of them in the trials:
//
//	t.Warnings.Add(warning.NotRecovered.New("timeout", timeout))
//
// kinds.go declares each kind together with its wording: a fact, and what to do about it. The order of that
// table is the order of seriousness, in which a [List] keeps its warnings. Code that reacts to a warning looks
// at its kind, and never at its text.
package warning

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"text/template"

	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
)

// Warning is a reason to doubt the metrics of a run, or something else that its reader must know.
// The lab records warnings with a run or a trial, and the analysis finds more of them.
type Warning struct {
	// Kind determines the wording of the warning, and how serious it is.
	Kind Kind `json:"kind"`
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
	// the text states; for CoordinatedOmission, the lowest throughput of any trial; or, for
	// ShortWindow, NoThroughput, NoSnapshot and BudgetSpent, the seconds that the phase should last, and
	// for FollowerTrails those of the lag.
	Estimate stats.Estimate `json:"estimate,omitzero"`
}

// Example is the name of the value that quotes one of several error messages.
const Example = "example"

// Repeats reports whether two warnings have the same kind and values. Their examples may differ, because
// messages contain addresses and times.
func (w Warning) Repeats(other Warning) bool {
	a, b := maps.Clone(w.Values), maps.Clone(other.Values)
	delete(a, Example)
	delete(b, Example)
	return w.Kind == other.Kind && maps.Equal(a, b)
}

// Kind is the type of a [Warning].
type Kind string

// New returns a warning of this kind. Its arguments alternate between the name of a value and the
// value, as those of log/slog do.
func (k Kind) New(namesAndValues ...any) Warning {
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
func (k Kind) rank() int {
	return slices.IndexFunc(wordings, func(w wording) bool { return w.kind == k })
}

func (k Kind) wording() wording {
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

// WithEstimate returns the warning with its evidence; see [Warning.Estimate].
func (w Warning) WithEstimate(evidence stats.Estimate) Warning {
	w.Estimate = evidence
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
	bounds := humanize.DeltaBounds(e.Center, e.Lo, e.Hi)
	var ci string
	if bounds != "" {
		ci = " (95% CI " + bounds + ")"
	}
	t := template.New("").Option("missingkey=zero").Funcs(template.FuncMap{
		"kind":    func() Kind { return w.Kind },
		"fact":    w.Fact,
		"seconds": func() string { return humanize.Seconds(e.Center) },
		"delta":   func() string { return humanize.Delta(e.Center) },
		"bounds":  func() string { return bounds },
		"ci":      func() string { return ci },
	})
	var out strings.Builder
	if err := template.Must(t.Parse(text)).Execute(&out, w.Values); err != nil {
		panic(err) // the templates are constants, and accept any values
	}
	return out.String()
}

// List is a list of distinct warnings, the most serious first.
type List []Warning

// Add inserts the warnings that the list does not have yet. Those of one kind keep their order.
func (l *List) Add(warnings ...Warning) {
	list := slices.Clone(*l) // copies of a trial share their array
	for _, w := range warnings {
		if !slices.ContainsFunc(list, func(other Warning) bool { return reflect.DeepEqual(w, other) }) {
			list = append(list, w)
		}
	}
	slices.SortStableFunc(list, func(a, b Warning) int { return cmp.Compare(a.Kind.rank(), b.Kind.rank()) })
	*l = list
}

// Upgrade replaces the kinds that only earlier releases record. The figures of a report now say what these did.
func (l *List) Upgrade() {
	*l = slices.DeleteFunc(*l, func(w Warning) bool { return w.Kind == "clamped-latency" })
	for i, w := range *l {
		if w.Kind == "short-slice-errors" {
			(*l)[i].Kind = Errors
		}
	}
}

// Has reports whether the list has a warning of the given kind.
func (l List) Has(kind Kind) bool {
	return slices.ContainsFunc(l, func(w Warning) bool { return w.Kind == kind })
}

// Strings returns the text of each warning.
func (l List) Strings() []string {
	var texts []string
	for _, w := range l {
		texts = append(texts, w.String())
	}
	return texts
}

// String returns the texts of all warnings in one line.
func (l List) String() string { return strings.Join(l.Strings(), "; ") }
