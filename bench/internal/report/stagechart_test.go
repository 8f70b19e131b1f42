package report

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report/doc/chart"
)

func TestStagesKeepTheirColors(t *testing.T) {
	all := stageStyles([]analysis.Stage{
		analysis.StageWriteUnsent, analysis.StageQueue, analysis.StageDisk, analysis.StageNetwork,
		analysis.StageApply, analysis.StageRespond, analysis.StageWriteOutside,
	})
	some := stageStyles([]analysis.Stage{
		analysis.StageQueue, analysis.StageNetwork, analysis.StageCommit, analysis.StageWriteOutside,
	})
	assert.Equal(t, all[analysis.StageQueue], some[analysis.StageQueue])
	assert.Equal(t, all[analysis.StageNetwork], some[analysis.StageNetwork])
	assert.Equal(t, chart.Rest, some[analysis.StageWriteOutside])
	for _, styles := range []map[analysis.Stage]chart.Style{all, some} {
		distinct := map[chart.Style]bool{}
		for _, style := range styles {
			distinct[style] = true
		}
		assert.Len(t, distinct, len(styles))
	}
}
