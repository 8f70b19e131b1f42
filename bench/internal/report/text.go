package report

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results"
)

// Limits of the terminal report. The HTML report has everything.
const (
	maxTableRows = 30 // over all runs
	maxNotes     = 4  // failures per run; warnings, and violations, over all runs
)

// indent precedes every line below a heading.
const indent = "  "

// Marks at the start of a paragraph.
const (
	markConclusion = "=>"
	markViolation  = "!!"
	markWarning    = "!"
	markPassed     = "✓"
)

// WriteText writes the reports of one or more runs for a terminal: the results of each run, then
// the checks and warnings, and finally the commands to run next. It replaces control characters,
// and fails only if w does.
func WriteText(w io.Writer, reports ...*Report) error {
	var b strings.Builder
	b.WriteString(formatHeader(reports...) + "\n")
	for _, note := range environmentNotes(reports...) {
		writeParagraph(&b, "", note)
	}
	for i, r := range reports {
		title := doc.Sanitize(cmp.Or(r.Run.Experiment.Question, r.Run.Experiment.Name))
		if len(reports) > 1 {
			title = fmt.Sprintf("%d. %s", i+1, title)
		}
		b.WriteString("\n" + title + "\n")
		r.writeResults(&b, maxTableRows/len(reports), len(reports) == 1)
	}
	writeChecks(&b, reports)
	writeNextSteps(&b, reports)
	_, err := io.WriteString(w, b.String())
	return err
}

// WriteMarkdown writes the output of [WriteText] as an indented code block, for example for the
// summary of a pull request. Unlike a fenced block, no text from an untrusted branch can end it.
func WriteMarkdown(w io.Writer, reports []*Report) error {
	var text strings.Builder
	if err := WriteText(&text, reports...); err != nil {
		return err
	}
	return writeCodeBlock(w, text.String())
}

// writeCodeBlock writes text as an indented Markdown code block.
func writeCodeBlock(w io.Writer, text string) error {
	const newline = "\n    "
	_, err := io.WriteString(w, newline+strings.ReplaceAll(strings.TrimSpace(text), "\n", newline)+"\n")
	return err
}

// writeResults writes a run's conclusions, failures and tables. If withAttribution is set, it also
// explains the first conclusion.
func (r *Report) writeResults(b *strings.Builder, maxVariants int, withAttribution bool) {
	conclusions := r.conclusions()
	for i, c := range conclusions {
		if i == analysis.MaxDetailedResults {
			writeParagraph(b, "", "The HTML report has "+humanize.Plural(len(conclusions)-i, "more result")+".")
			break
		}
		writeParagraph(b, markConclusion, c.String())
	}
	failures := r.failures()
	for i, failure := range failures {
		if i == maxNotes {
			writeParagraph(b, markWarning, "The HTML report has "+humanize.Plural(len(failures)-i, "more failure")+".")
			break
		}
		writeParagraph(b, markWarning, failure)
	}
	if note := r.incompleteNote(); note != "" {
		writeParagraph(b, markWarning, "INCOMPLETE: "+note)
	}
	r.writeTuningOptions(b)

	b.WriteString("\n")
	writeParagraph(b, "", formatProperties(r.fixedSettings()))
	tables := r.resultTables(maxVariants)
	for _, t := range tables {
		writeTable(b, t)
	}
	if t := r.joinTable(maxVariants); t != nil {
		writeTable(b, *t)
	}
	if t := r.operationsTable(maxVariants); t != nil {
		writeTable(b, *t)
	}
	r.writeCurves(b, tables)
	if t := r.tcpTable(); t != nil {
		writeTable(b, *t)
	}

	writeParagraph(b, "", r.rankingNote())
	writeParagraph(b, "", r.fastPathNote())
	writeParagraph(b, "", r.pairingNote())
	if withAttribution && len(conclusions) > 0 && len(conclusions[0].Reasons) > 0 {
		writeParagraph(b, "", conclusions[0].Reasons[0])
	}
	writeParagraph(b, "", r.changeSinceLastRun())
}

// pairingNote explains why a change differs visibly from the ratio of the medians next to it. It
// returns "" if none does.
func (r *Report) pairingNote() string {
	kind := r.Summary.Kind
	showsNoMedians := kind == analysis.RankingExperiment || kind == analysis.TuningExperiment
	showsNoChanges := len(r.Summary.Results) <= analysis.MaxDetailedResults &&
		(kind == analysis.ThroughputExperiment || kind == analysis.DowntimeExperiment)
	if showsNoMedians || showsNoChanges {
		return ""
	}
	differs := func(v analysis.VariantSummary) bool {
		if v.Variant.Role != results.RoleMeasured || !v.Ratio.HasInterval() || r.isLeftToCurves(v.Variant.ID) {
			return false
		}
		const visible = 0.02
		ratioOfMedians := v.Metrics[v.Metric].Center / r.Variant(v.Variant.BaselineID).Metrics[v.Metric].Center
		return math.Abs(v.Ratio.Center/ratioOfMedians-1) > visible
	}
	if !slices.ContainsFunc(r.Summary.Variants, differs) {
		return ""
	}
	return "Changes are paired by repetition, so they can differ from the ratio of the medians."
}

// writeChecks writes the violations, warnings and passed checks of all runs. A warning that several
// runs share appears once.
func writeChecks(out *strings.Builder, reports []*Report) {
	var b strings.Builder
	written := map[string]bool{}
	limit := max(1, maxNotes/len(reports))
	for i, r := range reports {
		prefix := ""
		if len(reports) > 1 {
			prefix = fmt.Sprintf("Experiment %d: ", i+1)
		}
		writeNotes := func(mark, label string, notes []string) {
			notes = slices.DeleteFunc(notes, func(note string) bool { return written[note] })
			for n, note := range notes {
				if n == limit {
					writeParagraph(&b, mark, fmt.Sprintf("%sThe HTML report has %d more.", prefix, len(notes)-n))
					break
				}
				written[note] = true
				writeParagraph(&b, mark, prefix+label+note)
			}
		}
		writeNotes(markViolation, "VIOLATION: ", r.Run.Violations())
		writeNotes(markWarning, "", r.warnings())
		if checks := r.passedChecks(); len(checks) > 0 {
			writeParagraph(&b, markPassed, prefix+strings.Join(checks, " "))
		}
	}
	if b.Len() > 0 {
		out.WriteString("\nChecks\n" + b.String())
	}
}

func writeNextSteps(b *strings.Builder, reports []*Report) {
	steps := slices.Concat(viewSteps(reports), profileSteps(reports), nextSteps(reports...))
	if len(steps) == 0 {
		return
	}
	width := 0
	for _, step := range steps {
		width = max(width, len(step.Name))
	}
	b.WriteString("\nNext steps\n")
	for _, step := range steps {
		line := fmt.Sprintf("%s%-*s  %s", indent, width, step.Name, doc.Sanitize(step.Value))
		if utf8.RuneCountInString(line) > doc.TextWidth { // the path of a profile gets a line of its own
			line = strings.Replace(line, pprofViewer+" ", pprofViewer+" \\\n"+indent+indent, 1)
		}
		b.WriteString(line + "\n")
	}
}

// writeParagraph writes text after a mark of up to two characters, and wraps it at textWidth. It
// writes nothing if the text is empty. Unmarked text lines up with the tables.
func writeParagraph(b *strings.Builder, mark, text string) {
	if text == "" {
		return
	}
	prefix := indent + indent
	if mark != "" {
		prefix = fmt.Sprintf("%s%-2s ", indent, mark)
	}
	writeWrapped(b, prefix, doc.Sanitize(text))
}

// writeWrapped writes text after a prefix, and wraps it at textWidth. Continuation lines are
// indented by the width of the prefix.
func writeWrapped(b *strings.Builder, prefix, text string) {
	line := prefix
	for i, word := range unbreakable.FindAllString(text, -1) {
		switch {
		case i == 0:
			line += word
		case utf8.RuneCountInString(line)+1+utf8.RuneCountInString(word) <= doc.TextWidth:
			line += " " + word
		default:
			b.WriteString(line + "\n")
			line = strings.Repeat(" ", utf8.RuneCountInString(prefix)) + word
		}
	}
	b.WriteString(strings.TrimRight(line, " ") + "\n")
}

// unbreakable matches the units that line wrapping keeps together: an interval such as
// [-88%, -85%], a number with its unit, or else a word.
var unbreakable = regexp.MustCompile(`\[[^\[\]]{1,24}\]\S*|\S*\d (?:[nµm]?s|ops/s|MB/s|[KMG]iB)\b\S*|\S+`)
