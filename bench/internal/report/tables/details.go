package tables

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/report/profiles"
	"raftlab/bench/internal/results/param"
)

// Expandable returns the tables of variants for a page, on which each row expands into its details.
func Expandable(r *report.Report) []doc.Block {
	if len(r.Findings.Tables) == 0 {
		return nil
	}
	if r.Findings.OnlyChanges { // the details are absolute figures
		return doc.Blocks(Variants(r))
	}
	return append(withDetails(r, r.Findings.Tables),
		doc.Paragraph{Text: "Expand a row for its details.", Tone: doc.OnScreen},
		doc.Properties{Layout: doc.Legend, Items: legend(r)},
	)
}

// References is like [Expandable] for the variants that are measured only for reference, such as the A/A controls.
func References(r *report.Report) []doc.Block { return withDetails(r, references(r)) }

func withDetails(r *report.Report, contents []report.Table) []doc.Block {
	var blocks []doc.Block
	columns, timeSeries := allColumns(r), plot.TimeSeries(r)
	for _, content := range contents {
		t := build(r, content)
		for i, extras := range t.Extras {
			if extras.ID != "" {
				extras.Details = variantDetails(r, r.Variant(extras.ID), columns, timeSeries[extras.ID])
				t.Extras[i] = extras
			}
		}
		blocks = append(blocks, t)
	}
	return blocks
}

// allColumns returns the columns of everything that a variant's details can list.
func allColumns(r *report.Report) []column {
	return slices.Concat(metricColumns, stageColumns(r), nodeColumns())
}

// variantDetails returns what the page shows when a variant's row is expanded.
func variantDetails(r *report.Report, v *answer.VariantSummary, columns []column, timeSeries doc.Charts) []doc.Block {
	profile := doc.Commands{Items: profiles.OtherCommands(r, v.Variant.ID)}
	if command := profiles.CPUCommand(r, v.Variant.ID); command != "" {
		profile = doc.Commands{Title: "CPU profile", Items: []doc.Command{{Line: command}}}
	}
	origin := "Its files in the run directory start with " + v.Variant.ID + "."
	if v.Samples > 0 {
		origin = "Its latencies were computed from " + phrase.Count(v.Samples) + " requests. " + origin
	}
	return []doc.Block{
		describeFailure(v),
		doc.Paragraph{Text: origin, Tone: doc.Soft},
		Resources(v),
		detailedMetrics(r, v, columns),
		timeSeries,
		profile,
	}
}

// LoadSection has the details of the only variant of a run whose figures lead the page. It is empty for other runs.
func LoadSection(r *report.Report) doc.Section {
	if r.Findings.Figures == nil {
		return doc.Section{}
	}
	v := &r.Summary.Variants[0]
	return doc.Section{ID: "details", Title: "Details", Detail: doc.Full, Blocks: []doc.Block{
		describeFailure(v),
		plot.TimeSeries(r)[v.Variant.ID],
		doc.Fold{Title: "All metrics", Blocks: []doc.Block{detailedMetrics(r, v, allColumns(r))}},
	}}
}

// detailedMetrics lists a variant's values of some columns by their section.
func detailedMetrics(r *report.Report, v *answer.VariantSummary, columns []column) doc.Columns {
	metrics := doc.Columns{Blocks: []doc.Block{sideEffects(r.ComparisonOf(v.Variant.ID))}}
	titles := []string{sectionOperations}
	for _, path := range stage.Paths {
		for _, subset := range stage.Subsets {
			titles = append(titles, phrase.StagesTitle(path, subset))
		}
	}
	titles = append(titles, sectionNodeMeans, sectionNodeTails, sectionMore, sectionResources)
	for _, title := range titles {
		list := doc.Properties{Title: title}
		for _, c := range columns {
			if value := c.cell(v); cmp.Or(c.section, sectionMore) == title && value.Text != "" {
				list.Items = append(list.Items,
					doc.Property{Name: c.Name, Hint: c.Title, Value: value.Text, Range: value.Range, Tone: value.Tone})
			}
		}
		metrics.Blocks = append(metrics.Blocks, list)
	}
	return metrics
}

// sideEffects lists the comparisons with the baseline that count beside the primary metric.
func sideEffects(c *answer.Comparison) doc.Properties {
	list := doc.Properties{Title: "Side effects vs baseline [" + phrase.CILabel + "]"}
	for _, effect := range c.SideEffects {
		change, interval := phrase.ChangeCells(&effect)
		list.Items = append(list.Items,
			doc.Property{Name: columnOf(effect.Metric).Name, Value: change, Range: interval, Tone: VerdictTones[effect.Verdict]})
	}
	return list
}

// describeFailure says why a variant failed or hit a limit, and what its metrics cover.
func describeFailure(v *answer.VariantSummary) doc.Paragraph {
	var p doc.Paragraph
	var covered string
	switch {
	case v.Limit != nil:
		p = doc.Paragraph{Text: v.Error}
		covered = "before that"
	case v.Failed:
		p = doc.Paragraph{Text: "Failed: " + v.Error, Tone: doc.Bad}
		covered = "that succeeded"
	}
	if covered != "" && v.Trials > 0 {
		p.Text += ". The metrics cover the trials " + covered + "."
	}
	return p
}

// storageDescriptions explains the values of storage, whose names are not self-explanatory.
var storageDescriptions = map[string]string{
	param.StorageWAL.Value:    "the Raft log is in a write-ahead log",
	param.StorageMemory.Value: "the Raft log is in memory",
}

// legend explains the values of target, calls and storage, for those that the run varies.
func legend(r *report.Report) []doc.Property {
	var legend []doc.Property
	add := func(s param.Setting[string], describe func(value string) string) {
		values := r.ValuesOf(s.Name)
		for _, value := range values {
			if description := describe(value); description != "" && len(values) > 1 {
				legend = append(legend, doc.Property{Name: s.With(value).Flag(), Value: description})
			}
		}
	}
	add(param.Target, func(value string) string {
		for _, v := range r.Run.Variants {
			if v.Target() == value {
				return v.TargetUsage
			}
		}
		return ""
	})
	add(param.Calls, func(value string) string { return phrase.Calls(value).Description })
	add(param.Storage, func(value string) string { return storageDescriptions[value] })
	return legend
}
