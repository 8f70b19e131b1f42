package report

import (
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/doc"
)

// resultTables returns the tables that suit the experiment: one change under several loads, a
// ranking of settings, or a comparison of stores. For any other experiment, and for rankings and
// stores while the run is in progress, it returns a table of up to maxVariants variants.
func (r *Report) resultTables(maxVariants int) []doc.Table {
	if r.Summary.Loads != nil {
		return []doc.Table{r.loadsTable()}
	}
	if r.Run.Tuning != nil {
		return []doc.Table{r.tuningTable()}
	}
	inProgress := r.Progress != nil
	var tables []doc.Table
	for i := range r.Summary.Results {
		result := &r.Summary.Results[i]
		canRank := result.Kind == analysis.Ranking || result.Kind == analysis.Inconclusive
		if canRank && r.Run.Experiment.OneAtATime && !inProgress {
			tables = append(tables, r.rankingTable(result))
		}
	}
	if r.Summary.Kind == analysis.StoresExperiment && !inProgress {
		tables = append(tables, r.storesTable())
	}
	if len(tables) == 0 && len(r.Summary.Results) > 0 {
		tables = append(tables, r.variantsTable(maxVariants))
	}
	return tables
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
		doc.Paragraphs(formatProperties(r.fixedSettings())),
		doc.Blocks(r.resultTables(maxVariants)),
		[]doc.Block{joinTable(r, maxVariants)},
	)}
}
