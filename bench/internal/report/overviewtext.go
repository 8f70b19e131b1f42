package report

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/internal/cli"
)

// maxOverviewLines leaves five lines of a 60-line screen for the progress of `make bench`.
const maxOverviewLines = 55

// WriteText writes the overview for a terminal. Unless something failed, it takes at most 55 lines,
// and leaves the warnings that don't fit to the page. It replaces control characters, and fails only
// if w does.
func (o *Overview) WriteText(w io.Writer) error {
	var b strings.Builder
	b.WriteString(o.header() + "\n")
	if r := o.Throughput; r != nil {
		writeSection(&b, "Throughput and latency", r.throughputTable())
		if v := r.featuredVariant(); v != nil {
			t := histogramTable(v)
			t.Title = describeLoad(v) + ": " + t.Title
			writeSection(&b, "Latency histogram", t)
		}
	}
	if r := o.ChunkSize; r != nil {
		t := r.curvesTable()
		t.Title = "put throughput by the size of the pieces in which the leader replicates a value"
		writeSection(&b, "Chunk size", t)
	}
	if r := o.Settings; r != nil {
		writeSection(&b, "Settings", r.settingsTable())
	}

	if total, layers := o.leaderCPU(); total != "" {
		b.WriteString("\nLeader CPU   " + total + " per put, with the load above and the default settings\n")
		writeWrapped(&b, indent, doc.Sanitize(layers))
	}

	b.WriteString("\n")
	o.writeChecks(&b)
	paths := o.paths()
	b.WriteString(fitWarnings(o.warnings(), maxOverviewLines-strings.Count(b.String(), "\n")-len(paths)))
	for _, path := range paths {
		fmt.Fprintf(&b, "%-8s %s\n", path.Name, doc.Sanitize(path.Value))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// fitWarnings formats as many warnings as fit into the given number of lines, and counts the others.
func fitWarnings(warnings []string, lines int) string {
	for shown := len(warnings); ; shown-- {
		var b strings.Builder
		for _, warning := range warnings[:shown] {
			writeWrapped(&b, markWarning+" ", doc.Sanitize(warning))
		}
		if omitted := len(warnings) - shown; omitted > 0 {
			fmt.Fprintf(&b, "%s The HTML report has %s\n", markWarning, humanize.Plural(omitted, "more warning"))
		}
		if shown == 0 || strings.Count(b.String(), "\n") <= lines {
			return b.String()
		}
	}
}

// WriteMarkdown writes the output of [Overview.WriteText] as an indented code block.
func (o *Overview) WriteMarkdown(w io.Writer) error {
	var text strings.Builder
	if err := o.WriteText(&text); err != nil {
		return err
	}
	return writeCodeBlock(w, text.String())
}

// writeSection writes a table below a line with the section's name and the table's title. It writes
// nothing if the table has no rows.
func writeSection(b *strings.Builder, name string, t doc.Table) {
	if len(t.Rows) == 0 {
		return
	}
	b.WriteString("\n")
	writeWrapped(b, name+"   ", doc.Sanitize(t.Title))
	b.WriteString(doc.Document{Compact: true, Intro: []doc.Block{doc.Table{Columns: t.Columns, Groups: t.Groups, Rows: t.Rows}}}.Text())
	for _, note := range t.Notes {
		writeWrapped(b, indent, doc.Sanitize(note))
	}
}

// header names the build, the cluster and the machine, and gives the duration.
func (o *Overview) header() string {
	reports := o.Reports()
	first := reports[0].Run
	last := reports[len(reports)-1].Run
	nodes := ""
	if variants := first.MeasuredVariants(); len(variants) > 0 {
		nodes = variants[0].Config["nodes"] + " nodes, multi-process, in-memory log (not durable)"
	}
	hardware := humanize.Plural(first.Environment.Cores, "core")
	duration := ""
	if total := last.Ended.Sub(first.Started); total > 0 {
		duration = humanize.Seconds(total.Round(time.Second).Seconds())
	}
	return doc.Sanitize(phrase.Join(" · ", formatBuild(first.Environment), nodes, hardware, duration))
}

// describeLoad identifies a row of the throughput table.
func describeLoad(v *analysis.VariantSummary) string {
	config := v.Variant.Config
	return fmt.Sprintf("%s, %s (%s)", config["op"], humanize.Plural(clientsOf(v), "client"), clientNames[config["calls"]])
}

// writeChecks writes what a reader must know to trust the overview, except for the warnings.
func (o *Overview) writeChecks(b *strings.Builder) {
	write := func(mark, text string) {
		if text != "" {
			writeWrapped(b, mark+" ", doc.Sanitize(text))
		}
	}
	for _, r := range o.Reports() {
		for _, violation := range r.Run.Violations() {
			write(markViolation, r.Run.Experiment.Name+": VIOLATION: "+violation)
		}
	}
	for _, problem := range o.problems() {
		write(markWarning, problem)
	}
	write(markPassed, o.readBackCheck())
	if note, isCPUBound := cpuNote(o.Reports()); isCPUBound {
		write(markWarning, strings.TrimSuffix(note, "."))
	}
}

// problems lists the variants that failed, and says which results are missing.
func (o *Overview) problems() []string {
	var problems []string
	for _, r := range o.Reports() {
		prefix := r.Run.Experiment.Name + ": "
		for _, failure := range r.Findings.Failures {
			problems = append(problems, prefix+failure)
		}
		if note := r.Findings.Incomplete; note != "" {
			problems = append(problems, prefix+"INCOMPLETE: "+note)
		}
	}
	if notRun := o.notRun(); len(notRun) > 0 {
		problems = append(problems, "INCOMPLETE: no results for "+humanize.List(notRun))
	}
	return problems
}

// warnings returns each distinct warning once, after the names of its experiments unless all have it.
func (o *Overview) warnings() []string {
	var warnings []string
	experiments := map[string][]string{}
	for _, r := range o.Reports() {
		for i := range r.Summary.Warnings {
			text := r.shortWarning(&r.Summary.Warnings[i])
			if experiments[text] == nil {
				warnings = append(warnings, text)
			}
			if name := r.Run.Experiment.Name; !slices.Contains(experiments[text], name) {
				experiments[text] = append(experiments[text], name)
			}
		}
	}
	for i, text := range warnings {
		if names := experiments[text]; len(names) < len(o.Reports()) {
			warnings[i] = strings.Join(names, ", ") + ": " + text
		}
	}
	return warnings
}

// notRun names the parts of the overview that have no run.
func (o *Overview) notRun() []string {
	var names []string
	if o.Throughput == nil {
		names = append(names, "throughput")
	}
	if o.ChunkSize == nil {
		names = append(names, "chunk sizes")
	}
	if o.Settings == nil {
		names = append(names, "settings")
	}
	return names
}

// shortWarning is like formatWarning, but fits the warnings that a noisy machine causes into a line.
func (r *Report) shortWarning(w *analysis.Warning) string {
	remedy := fmt.Sprintf("; try --repetitions %d", 2*r.Run.Experiment.Repetitions)
	switch w.Kind {
	case analysis.WarnControlInconclusive:
		return "noisy A/A control (two identical clusters): " + phrase.DeltaBounds(w.Estimate) + remedy
	case analysis.WarnControlDiffers:
		return "identical clusters differ (A/A control): " + phrase.DeltaBounds(w.Estimate) + remedy
	case analysis.WarnLag:
		return formatLag(w)
	case analysis.WarnDrift:
		drift := fmt.Sprintf("speed changed by %s within the trials; %s", phrase.Delta(w.Estimate), r.driftRemedy(w))
		return phrase.Join(": ", w.Name, drift)
	default:
		return r.formatWarning(w)
	}
}

// readBackCheck sums up the read-back of all runs.
func (o *Overview) readBackCheck() string {
	var trials []results.Trial
	for _, r := range o.Reports() {
		if len(r.Run.Violations()) > 0 { // nothing may seem to contradict a violation
			return ""
		}
		trials = append(trials, r.Run.Trials...)
	}
	return strings.TrimSuffix(readBackCheck(trials), ".")
}

// paths says where the HTML report is, and how to open the leader's CPU profile.
func (o *Overview) paths() []doc.Property {
	var paths []doc.Property
	dir := results.ShortPath(o.Dir)
	if _, err := os.Stat(filepath.Join(dir, HTMLFile)); err == nil { // an overview that was killed has no page
		paths = append(paths, doc.Property{Name: "Report", Value: cli.ShellQuote(filepath.Join(dir, HTMLFile))})
	}
	if o.Settings != nil && o.Settings.LeaderProfileDir() != "" {
		profile := filepath.Join(o.Settings.LeaderProfileDir(), results.CPUProfileFile)
		if below, err := filepath.Rel(o.Dir, profile); err == nil {
			paths = append(paths, doc.Property{Name: "Profile", Value: pprofViewer + " " + cli.ShellQuote(filepath.Join(dir, below))})
		}
	}
	return paths
}

// indent precedes every line below a heading.
const indent = "  "

// Marks at the start of a paragraph.
const (
	markViolation = "!!"
	markWarning   = "!"
	markPassed    = "✓"
)

// writeCodeBlock writes text as an indented Markdown code block.
func writeCodeBlock(w io.Writer, text string) error {
	const newline = "\n    "
	_, err := io.WriteString(w, newline+strings.ReplaceAll(strings.TrimSpace(text), "\n", newline)+"\n")
	return err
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
