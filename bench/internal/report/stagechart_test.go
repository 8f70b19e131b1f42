package report

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report/doc/chart"
)

func TestEachStageHasItsOwnColorAndWording(t *testing.T) {
	for _, path := range analysis.Paths {
		styles := map[chart.Style]bool{}
		for _, stage := range path.Stages() {
			styles[stageStyle(stage)] = true
			assert.Contains(t, stageInfos, stage)
		}
		assert.Len(t, styles, len(path.Stages()), path)
	}
	assert.Equal(t, chart.Rest, stageStyle(analysis.StageWriteClient))
}
