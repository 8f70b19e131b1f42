package tables

import (
	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
)

// nodeHistograms lists those of the nodes' histograms that the page shows.
var nodeHistograms = []struct {
	histogram answer.NodeHistogram
	name      string
	unit      results.Unit
}{
	{histogram: answer.LeaderHistogram("commands_per_entry"), name: "commands per entry", unit: results.UnitCount},
	{histogram: answer.LeaderHistogram("commands_per_proposal"), name: "commands per proposal", unit: results.UnitCount},
	{histogram: answer.LeaderHistogram("entries_per_message"), name: "entries per message", unit: results.UnitCount},
	{histogram: answer.LeaderHistogram("frame_bytes"), name: "frame size", unit: results.UnitBytes},
	{histogram: answer.FollowerHistogram("reassembly_nanos"), name: "reassembly", unit: results.UnitNanoseconds},
	{histogram: answer.LeaderHistogram("wal_fsync_duration_nanos"), name: "WAL fsync", unit: results.UnitNanoseconds},
	{
		histogram: answer.LeaderHistogram("apply_lag_entries"),
		name:      "leader apply lag (entries)",
		unit:      results.UnitCount,
	},
	{
		histogram: answer.FollowerHistogram("apply_lag_entries"),
		name:      "follower apply lag (entries)",
		unit:      results.UnitCount,
	},
}

// nodeColumns returns a column for the mean and one for the p99 of each of nodeHistograms.
func nodeColumns() []column {
	var columns []column
	for _, h := range nodeHistograms {
		mean := results.Metric{Key: h.histogram.MeanKey(), Name: h.name, Unit: h.unit}
		p99 := results.Metric{Key: h.histogram.P99Key(), Name: h.name, Unit: h.unit}
		columns = append(columns,
			column{Metric: mean, section: sectionNodeMeans},
			column{Metric: p99, section: sectionNodeTails},
		)
	}
	return columns
}
