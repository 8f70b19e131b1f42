package diff

import (
	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/tables"
)

// stageSections puts the stages of two variants side by side, for each path and each subset of the
// requests that both have.
func stageSections(p pair) []doc.Section {
	if !p.worked() {
		return nil
	}

	var sections []doc.Section
	for _, path := range stage.Paths {
		stages := path.Stages()
		var columns []tables.StageColumn
		for _, subset := range stage.Subsets {
			a := p.variants[0].Breakdown(stages, subset)
			b := p.variants[1].Breakdown(stages, subset)
			if a == nil || b == nil || a.ServerOnly != b.ServerOnly {
				continue
			}
			heading := tables.SubsetHeading(path, subset)
			columns = append(columns,
				tables.StageColumn{Heading: labels[0] + ": " + heading, Breakdown: a},
				tables.StageColumn{Heading: labels[1] + ": " + heading, Breakdown: b},
			)
		}
		if len(columns) > 0 {
			sections = append(sections, doc.Section{Blocks: []doc.Block{tables.StageTable(stages, columns)}})
		}
	}
	return sections
}
