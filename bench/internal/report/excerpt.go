package report

import (
	"cmp"
	"slices"
	"strings"
)

// Excerpt holds the parts of a report from which a Markdown document is assembled. All fields but
// Command are Markdown.
type Excerpt struct {
	// Command is the shell command that repeats the run.
	Command string
	// Conclusions are the results in words.
	Conclusions []string
	// Setup lists the load, the cluster and the number of trials.
	Setup string
	// Tables are the tables of results, each with its title and notes.
	Tables []string
	// Warnings are the violations, failures and warnings that a reader must know.
	Warnings []string
}

// Excerpt returns the results of the run for a Markdown document.
func (r *Report) Excerpt() Excerpt {
	var conclusions []string
	for _, c := range r.conclusions() {
		conclusions = append(conclusions, c.String())
	}
	return r.newExcerpt(conclusions, r.documentTables())
}

// ThroughputExcerpt returns the overview's results on throughput and latency for a Markdown
// document. The overview must have that run.
func (o *Overview) ThroughputExcerpt() Excerpt {
	r := o.Throughput
	var conclusions []string
	if v := r.featuredVariant(); v != nil {
		conclusions = []string{r.concludeThroughput(v), r.concludeLatency(v)}
	}
	return r.newExcerpt(conclusions, []table{r.throughputTable()})
}

func (r *Report) newExcerpt(conclusions []string, tables []table) Excerpt {
	var setup []string
	for _, p := range r.setup() {
		switch p.Name {
		case "started":
		case "trials":
			setup = append(setup, p.Value)
		default:
			setup = append(setup, p.Name+"="+p.Value)
		}
	}
	excerpt := Excerpt{
		Command:     sanitize(strings.Join(r.commandWithout("--out"), " ")),
		Conclusions: escapeAll(conclusions),
		Setup:       escapeMarkdown(strings.Join(setup, ", ")),
		Warnings:    escapeAll(slices.Concat(r.Run.Violations(), r.failures(), r.warnings())),
	}
	for _, t := range tables {
		if len(t.Rows) > 0 {
			excerpt.Tables = append(excerpt.Tables, t.markdown())
		}
	}
	return excerpt
}

// documentTables returns tables that together show every measured variant.
func (r *Report) documentTables() []table {
	if r.Run.Experiment.OneAtATime {
		tables := r.resultTables(len(r.Run.Variants))
		if len(tables) > 0 {
			last := &tables[len(tables)-1]
			last.Notes = append(last.Notes, r.rankingNote())
		}
		return tables
	}

	tables := []table{r.wideVariantsTable()}
	for _, t := range []*table{r.joinTable(len(r.Run.Variants)), r.operationsTable(len(r.Run.Variants))} {
		if t != nil {
			tables = append(tables, *t)
		}
	}
	for _, c := range r.terminalCurves() {
		t := r.curveTable(&c)
		if r.hasFewSamples(&c) {
			t.Notes = append(t.Notes, fewSamplesNote)
		}
		tables = append(tables, t)
	}
	return tables
}

// wideVariantsTable is like variantsTable without the limits of a terminal: it has every column, and
// gives each change with its confidence interval.
func (r *Report) wideVariantsTable() table {
	list := r.measuredVariants(false)
	if len(list.Columns) == 0 {
		return table{}
	}
	columns := slices.DeleteFunc(list.Columns, func(c column) bool {
		return c.Key == deltaKey || slices.Contains(joinMetrics, c.Key)
	})
	t := table{columns: slices.Concat(
		textColumns("variant"),
		numberColumns(columns[0].Name, r.rangeHeading(columns[0].Key), "vs baseline ["+ciLabel+"]"),
	)}
	const changeColumn = 3
	for _, c := range columns[1:] {
		t.columns = append(t.columns, tableColumn{heading: c.Name, alignRight: c.Key != limitKey})
	}

	fewSamples := map[string]bool{}
	for _, group := range list.Groups {
		rows := slices.DeleteFunc(group.Rows, func(row variantRow) bool { return r.isLeftToCurves(row.Variant.ID) })
		for i, row := range rows {
			if title := r.formatConditions(row.Conditions); title != "" && (i == 0 || group.Title == "") {
				t.addRow(title)
			}
			delta := deltaCell(row.VariantSummary)
			change := joinNonEmpty(" ", delta.Text, delta.Range)
			if row.Variant.Baseline && len(rows) > 1 {
				change = "baseline"
			}
			t.addRow(slices.Insert(row.plainCells(nil, columns, fewSamples), changeColumn, cmp.Or(change, missing))...)
		}
	}
	if len(fewSamples) > 0 {
		t.Notes = append(t.Notes, fewSamplesNote)
	}
	return t
}

// markdown formats the table with its title and notes. It omits the columns that have no values, and
// those without a heading, which hold the bars of the terminal.
func (t *table) markdown() string {
	var keep []int
	var alignments []string
	for i, c := range t.columns {
		hasValue := func(row []string) bool { return len(row) > i && row[i] != "" && row[i] != missing }
		if i > 0 && c.heading == "" || !slices.ContainsFunc(t.Rows, hasValue) {
			continue
		}
		keep = append(keep, i)
		alignment := "---"
		if c.alignRight {
			alignment = "--:"
		}
		alignments = append(alignments, alignment)
	}

	formatRow := func(cells []string) string { return "| " + strings.Join(cells, " | ") + " |" }
	lines := []string{formatRow(escapeAll(pick(t.Headings(), keep))), formatRow(alignments)}
	for _, row := range t.Rows {
		if isSubheading(row) {
			cells := make([]string, len(keep))
			cells[0] = "**" + escapeMarkdown(row[0]) + "**"
			lines = append(lines, formatRow(cells))
		} else {
			lines = append(lines, formatRow(escapeAll(pick(row, keep))))
		}
	}
	paragraphs := slices.Concat([]string{escapeMarkdown(t.Title), strings.Join(lines, "\n")}, escapeAll(t.Notes))
	return joinNonEmpty("\n\n", paragraphs...)
}

// markdownEscaper escapes the characters that would start markup or end a table cell. Brackets are
// common in intervals, and form a link only if a parenthesis follows them.
var markdownEscaper = strings.NewReplacer(
	`\`, `\\`, "`", "\\`", "*", `\*`, "_", `\_`, "|", `\|`, "~", `\~`, "<", "&lt;", "](", `]\(`,
)

func escapeMarkdown(text string) string { return markdownEscaper.Replace(sanitize(text)) }

func escapeAll(texts []string) []string {
	var escaped []string
	for _, text := range texts {
		escaped = append(escaped, escapeMarkdown(text))
	}
	return escaped
}
