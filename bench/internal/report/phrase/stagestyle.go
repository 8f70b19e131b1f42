package phrase

import (
	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/report/doc/chart"
)

// stageColors gives a stage the same color in every chart and sequence diagram, whichever other stages it has.
var stageColors = map[stage.Stage]int{
	stage.Queue:        0,
	stage.Confirm:      0,
	stage.Replication:  1,
	stage.Disk:         2,
	stage.Apply:        3,
	stage.CatchUp:      3,
	stage.Respond:      4,
	stage.WriteUnsent:  5,
	stage.GetUnsent:    5,
	stage.FlowControl:  7,
	stage.Hardware:     9,
	stage.Chunks:       10,
	stage.BehindChunks: 11,
	stage.Queueing:     8,
	stage.Code:         6,
}

// StageStyle returns the color that accompanies the name of a stage.
func StageStyle(s stage.Stage) chart.Style {
	if s.IsRemainder() {
		return chart.Rest
	}
	return chart.Fill(stageColors[s])
}
