package report

import (
	"strings"

	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/doc/chart"
)

// timelinesSection shows how the throughput or the latency changed during typical trials.
func timelinesSection(r *Report) doc.Section {
	charts := figures(r.timelineCharts())
	return doc.Section{ID: "timelines", Title: "Timelines", Detail: doc.Full, Blocks: []doc.Block{charts}}
}

// latencySection shows the distribution of the latency, its stages, and how it depends on the load.
func latencySection(r *Report) doc.Section {
	title := "Latency"
	if r.Findings.Chart != nil {
		title = "Load and latency"
	}
	charts := figures(r.leadingCharts())
	if stages := r.stageChart(); stages != nil {
		charts = append(charts, stages)
	}
	return doc.Section{ID: LatencyID, Title: title, Detail: doc.Full, Blocks: []doc.Block{charts}}
}

// curveCharts shows the charts of a curve's most important metrics, and the others on demand.
func curveCharts(charts []*chart.Chart) []doc.Block {
	const numMainCharts = 2
	main := charts[:min(len(charts), numMainCharts)]
	more := charts[len(main):]
	var titles []string
	for _, c := range more {
		titles = append(titles, c.Title)
	}
	return []doc.Block{
		figures(main),
		doc.Fold{Title: "More charts: " + strings.Join(titles, "; "), Blocks: []doc.Block{figures(more)}},
	}
}

func figures(charts []*chart.Chart) doc.Charts {
	var list doc.Charts
	for _, c := range charts {
		list = append(list, c)
	}
	return list
}
