package report

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// Limits of the terminal's report. The page has the rest.
const (
	textWidth = 100
	mostRows  = 30 // of the tables of all runs together
	mostNotes = 4  // warnings of all runs together, and violations
	thinMark  = "?"
	thinNote  = thinMark + " marks a percentile of too few operations to trust."
)

// WriteText writes the answers of runs for a terminal, then warnings and commands to run next. It
// replaces control characters, so that a run from elsewhere can't control the terminal.
func WriteText(w io.Writer, runs ...*Report) error {
	var b strings.Builder
	b.WriteString(headline(runs...) + "\n")
	paragraph(&b, "", caveats(runs...))
	for i, d := range runs {
		number := ""
		if len(runs) > 1 {
			number = fmt.Sprintf("%d. ", i+1)
		}
		fmt.Fprintf(&b, "\n%s%s\n", number, plain(cmp.Or(d.Run.Experiment.Question, d.Run.Experiment.Name)))
		d.writeAnswers(&b, mostRows/len(runs), len(runs) == 1)
	}
	b.WriteString("\nHOW FAR TO TRUST THIS\n")
	writeTrust(&b, runs)
	b.WriteString("\nNEXT\n")
	for _, f := range nextSteps(runs...) {
		fmt.Fprintf(&b, "  %-34s%s\n", f.Name, plain(f.Value))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// headline returns the machine and the total duration of runs.
func headline(runs ...*Report) string {
	run := runs[0].Run
	took, lasted := time.Duration(0), "unknown"
	for _, d := range runs {
		took += d.Run.Ended.Sub(d.Run.Started)
	}
	if took > 0 {
		lasted = seconds(took.Round(time.Second).Seconds())
	}
	what := "nodes and load"
	if len(run.Variants) > 0 && run.Variants[0].Config["topology"] == cluster.External { // then all are
		what = "load"
	}
	hardware, commit := results.Plural(run.Environment.Cores, "core"), ""
	if run.Environment.Machines > 1 {
		hardware = fmt.Sprintf("%d machines of %s", run.Environment.Machines, hardware)
	}
	if run.Environment.Commit != "unknown" { // as in a program of the user's own
		commit = ", commit " + plain(shortCommit(run.Environment))
	}
	return fmt.Sprintf("raftlab: %s on %s%s, took %s", what, hardware, commit, lasted)
}

// writeAnswers writes the answers of a run, then its tables, then the reason for the first.
func (d *Report) writeAnswers(b *strings.Builder, most int, reason bool) {
	answers := d.answers()
	for i, a := range answers {
		if i == analysis.MaxDetailedResults {
			paragraph(b, "", "More answers are in the HTML report.")
			break
		}
		paragraph(b, "=>", a.String())
	}
	if s := d.incomplete(); s != "" {
		paragraph(b, "!", "INCOMPLETE: "+s)
	}
	paragraph(b, "", joinFacts(d.fixed()))
	for _, t := range d.tables(most) {
		paragraph(b, "", t.Title)
		t.text(b)
		paragraph(b, "", t.Note)
	}
	if t := d.operationsTable(most); t != nil {
		paragraph(b, "", t.Title+":")
		t.text(b)
		paragraph(b, "", t.Note)
	}
	paragraph(b, "", d.fastPath())
	paragraph(b, "", d.pairing())
	if reason && len(answers) > 0 && len(answers[0].Why) > 0 {
		paragraph(b, "", answers[0].Why[0])
	}
	paragraph(b, "", d.sinceLast())
}

// pairing explains ratios that differ from those of the medians beside them.
func (d *Report) pairing() string {
	const visible = 0.02
	question, few := d.Summary.Kind, len(d.Summary.Results) <= analysis.MaxDetailedResults
	if question == analysis.RankingExperiment || few && (question == analysis.ThroughputExperiment || question == analysis.DowntimeExperiment) {
		return "" // there are no medians, or no ratios
	}
	differs := func(v analysis.VariantSummary) bool {
		medians := v.Metrics[v.Metric].Center / d.variant(v.Variant.BaselineID).Metrics[v.Metric].Center
		return v.Variant.Role == results.RoleMeasured && v.Ratio.HasInterval() && math.Abs(v.Ratio.Center/medians-1) > visible
	}
	if !slices.ContainsFunc(d.Summary.Variants, differs) {
		return ""
	}
	return "Differences are measured within each repetition, so they can differ from those of the medians."
}

// answer is a sentence with the conditions under which it holds.
type answer struct {
	Conditions []string // empty if it holds under all
	Sentence   string
	Why        []string
}

func (a answer) String() string {
	if len(a.Conditions) == 0 {
		return a.Sentence
	}
	return analysis.SomeOf(a.Conditions, 2) + ": " + a.Sentence
}

// answers merges equal sentences. Beside comparisons it leaves out single variants: the table has their
// figures. A regression gate has its result for an answer.
func (d *Report) answers() []answer {
	if r := d.Summary.Gate; r != nil {
		return []answer{{Sentence: FormatGate(r)}}
	}
	if d.Summary.Headline != "" {
		return []answer{{Sentence: d.Summary.Headline}}
	}
	compared := slices.ContainsFunc(d.Summary.Results, compares)
	var out []answer
	for _, a := range d.Summary.Results {
		if compared && a.Kind == analysis.SingleVariant {
			continue
		}
		i := slices.IndexFunc(out, func(o answer) bool { return o.Sentence == a.Sentence })
		if i < 0 {
			i, out = len(out), append(out, answer{Sentence: a.Sentence})
		}
		conditions := d.conditions(a.Conditions)
		if len(d.Summary.Results) > 1 {
			out[i].Conditions = append(out[i].Conditions, conditions)
		}
		if a.Attribution != nil {
			why := a.Attribution.String()
			if len(out[i].Conditions) > 1 { // the figures are of one of them
				why = conditions + ": " + why
			}
			out[i].Why = append(out[i].Why, why)
		}
	}
	if len(out) == 1 && len(out[0].Conditions) == len(d.Summary.Results) {
		out[0].Conditions = nil
	}
	return out
}

func compares(a analysis.Result) bool {
	return a.Kind != analysis.SingleVariant && a.Kind != analysis.NoData
}

// paragraph writes a text below a mark, broken into lines. It writes nothing for an empty text.
func paragraph(b *strings.Builder, mark, s string) {
	if s == "" {
		return
	}
	line := fmt.Sprintf("  %-2s", mark)
	for word := range strings.FieldsSeq(plain(s)) {
		if utf8.RuneCountInString(line)+1+utf8.RuneCountInString(word) > textWidth {
			b.WriteString(line + "\n")
			line = "    "
		}
		line += " " + word
	}
	b.WriteString(line + "\n")
}

// writeTrust writes the violations, warnings and passed checks of runs, the same warning once.
func writeTrust(b *strings.Builder, runs []*Report) {
	told := map[string]bool{}
	for i, d := range runs {
		question, most := "", mostNotes
		if len(runs) > 1 {
			question, most = fmt.Sprintf("Question %d: ", i+1), max(1, mostNotes/len(runs))
		}
		write := func(mark, kind string, texts []string) {
			texts = slices.DeleteFunc(texts, func(text string) bool { return told[text] })
			for n, text := range texts {
				if n == most {
					paragraph(b, mark, fmt.Sprintf("%sThe HTML report has %d more.", question, len(texts)-n))
					break
				}
				told[text] = true
				paragraph(b, mark, question+kind+text)
			}
		}
		write("!!", "VIOLATION: ", d.Run.Violations())
		write("!", "", d.warnings())
		if checked := d.checked(); len(checked) > 0 {
			paragraph(b, "ok", question+strings.Join(checked, " "))
		}
	}
}

// nextSteps lists commands to go on with, first to see charts.
func nextSteps(runs ...*Report) []fact {
	if len(runs[0].Run.Command) == 0 {
		return nil
	}
	program := shellQuote(runs[0].Run.Command[0])
	steps := []fact{{"charts, details of every variant", program + " view"}}
	page := filepath.Join(runs[0].Dir, HTMLFile)
	if _, err := os.Stat(page); err == nil { // a run that was killed has none
		if steps[0].Value += ", or " + shellQuote(page); len(runs) > 1 {
			steps[0].Value = program + " view, or report.html in the run folders"
		}
	}
	for i, d := range runs {
		unsure := func(a analysis.Result) bool {
			if a.Caveat() != "" && a.Kind == analysis.Inconclusive { // more repetitions don't help
				return false
			}
			return a.Kind != analysis.UseBest && a.MaxPossibleGain() > d.Run.Experiment.Margin || !a.Conclusive()
		}
		if !slices.ContainsFunc(d.Summary.Results, unsure) {
			continue
		}
		name, repetitions := "a surer answer", 3*max(d.Run.Experiment.Repetitions, stats.MinRepetitions)
		if !d.Run.Complete { // nothing is known about its noise
			name, repetitions = "the whole answer", d.Run.Experiment.Repetitions
		}
		if len(runs) > 1 {
			name += fmt.Sprintf(" to question %d", i+1)
		}
		steps = append(steps, fact{name, d.command("--repetitions", fmt.Sprint(repetitions))})
	}
	if code, _ := experiment.GoCode(runs[0].goVariants()...); len(runs) == 1 && runs[0].Dir != "" && code != "" {
		steps = append(steps, fact{"these settings as Go code", program + " report " + shellQuote(runs[0].Dir) + " --format go"})
	}
	return append(steps, fact{"other questions", program + " list"})
}

// plain makes a string safe to print: one line, no control characters.
func plain(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\n' || r == '\t' || r == '\r':
			return ' '
		case r < 0x20 || r >= 0x7f && r < 0xa0 || r == utf8.RuneError:
			return '?'
		}
		return r
	}, s)
}

// WriteMarkdown writes the same as an indented block, for the summary of a pull request. No text from a stranger's
// branch can leave the block.
func WriteMarkdown(w io.Writer, runs []*Report) error {
	var b strings.Builder
	err := WriteText(&b, runs...)
	_, unwritten := io.WriteString(w, "\n    "+strings.ReplaceAll(strings.TrimSpace(b.String()), "\n", "\n    ")+"\n")
	return cmp.Or(err, unwritten)
}
