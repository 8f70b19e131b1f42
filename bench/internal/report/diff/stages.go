package diff

import (
	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
)

// stageSections puts the stages of two variants side by side, for each path and each subset of the
// requests that both have.
func stageSections(p pair) []doc.Section {
	if !p.worked() {
		return nil
	}

	var sections []doc.Section
	for _, path := range analysis.Paths {
		stages := path.Stages()
		var columns []report.StageColumn
		for _, subset := range analysis.Subsets {
			a := p.variants[0].Breakdown(stages, subset)
			b := p.variants[1].Breakdown(stages, subset)
			if a == nil || b == nil || a.ServerOnly != b.ServerOnly {
				continue
			}
			heading := report.SubsetHeading(path, subset)
			columns = append(columns,
				report.StageColumn{Heading: labels[0] + ": " + heading, Breakdown: a},
				report.StageColumn{Heading: labels[1] + ": " + heading, Breakdown: b},
			)
		}
		if len(columns) > 0 {
			sections = append(sections, doc.Section{Blocks: []doc.Block{report.StageTable(stages, columns)}})
		}
	}
	return sections
}
