package report

import "raftlab/bench/internal/doc/chart"

// details is what the page shows when a variant's row is expanded.
type details struct {
	Sections     []detailSection
	TimeSeries   []*chart.Chart
	PprofCommand string
}

// detailSection is a titled list of metrics.
type detailSection struct {
	Title   string
	Entries []detailEntry
}

// detailEntry is the value of one metric, with its name and description.
type detailEntry struct {
	Name        string
	Description string
	cell
}

func (l variantList) details(row variantRow) details {
	entries := map[string][]detailEntry{}
	for _, c := range l.detailColumns {
		if value := c.cell(row.VariantSummary); value.Text != "" {
			entries[c.section] = append(entries[c.section], detailEntry{Name: c.Name, Description: c.Title, cell: value})
		}
	}
	id := row.Variant.ID
	d := details{TimeSeries: l.Report.timeSeriesCharts(id), PprofCommand: l.Report.pprofCommand(id)}
	order := []string{sectionOperations, sectionStageMeans, sectionStageTails, sectionMore, sectionResources}
	for _, title := range order {
		if len(entries[title]) > 0 {
			d.Sections = append(d.Sections, detailSection{Title: title, Entries: entries[title]})
		}
	}
	return d
}
