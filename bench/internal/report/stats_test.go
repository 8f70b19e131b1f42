package report

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
)

// The file testdata/stats.txt of each study has the large numbers of its other outcomes.
func TestNoLargeNumberForAWithheldGain(t *testing.T) {
	for name, withhold := range map[string]func(*analysis.Summary){
		"contradicted": func(s *analysis.Summary) {
			s.Sustained = []analysis.Sustained{{Outcome: analysis.Contradicted}}
		},
		"revised": func(s *analysis.Summary) {
			s.Sustained = []analysis.Sustained{{
				Outcome:  analysis.Held,
				Variant:  "v02",
				Ratio:    stats.Estimate{Center: 1.2, Lo: 1.1, Hi: 1.3, N: 1, Confidence: stats.Confidence},
				Expected: s.Variant("v02").Ratio,
			}}
		},
		"another variant may be the best": func(s *analysis.Summary) {
			result := &s.Results[0]
			result.Kind = analysis.Inconclusive
			result.Comparisons = append(result.Comparisons, analysis.Comparison{Warning: &results.Warning{}})
		},
	} {
		r := newReport(runtest.Comparison(runtest.Throughputs{
			"codec=a": runtest.Quiet, "codec=b": runtest.Scaled(2, runtest.Quiet),
		}))
		require.Len(t, ChangeStats(r, &r.Summary.Results[0]), 1)
		withhold(&r.Summary)
		assert.Empty(t, ChangeStats(r, &r.Summary.Results[0]), name)
	}
}
