package report

import (
	"slices"
	"strings"

	"raftlab/bench/internal/doc"
)

// resultTables returns the tables of the study, or else a table of up to maxVariants variants.
func (r *Report) resultTables(maxVariants int) []doc.Table {
	if len(r.Findings.Tables) > 0 || len(r.Summary.Results) == 0 {
		return r.Findings.Tables
	}
	return []doc.Table{r.variantsTable(maxVariants)}
}

// moveSettingToHeading shortens a column whose cells all give a value of the same setting, such as
// "chunking=none": the setting becomes the heading, and the cells keep the values.
func moveSettingToHeading(t *doc.Table, column int) {
	rows := slices.DeleteFunc(slices.Clone(t.Rows), doc.IsSubheading)
	if len(rows) == 0 {
		return
	}
	name, _, _ := strings.Cut(rows[0][column], "=")
	isOther := func(row []string) bool {
		return !strings.HasPrefix(row[column], name+"=") || strings.Count(row[column], "=") > 1
	}
	if slices.ContainsFunc(rows, isOther) {
		return
	}
	t.Columns[column].Heading = name
	for _, row := range rows {
		row[column] = strings.TrimPrefix(row[column], name+"=")
	}
}

// tablesSection has the main tables of the brief report, below the settings that all variants share.
func tablesSection(r *Report, maxVariants int) doc.Section {
	return doc.Section{ID: "tables", Detail: doc.Brief, Blocks: slices.Concat(
		doc.Paragraphs(formatProperties(FixedSettings(r))),
		doc.Blocks(r.resultTables(maxVariants)),
		[]doc.Block{joinTable(r, maxVariants)},
	)}
}
