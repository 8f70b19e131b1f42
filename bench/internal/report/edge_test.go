package report

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/testsupport/runtest"
)

func TestBestValueAtTheEdge(t *testing.T) {
	edgeSentence := regexp.MustCompile(`\S+ is the \w+ \S+ value tried`)
	for _, tt := range []struct {
		setting string
		values  string
		speeds  []float64
		want    string
	}{
		{setting: "chunk-size", values: "1KiB 2KiB 4KiB", speeds: []float64{1, 2, 3}, want: "4KiB is the largest"},
		{setting: "chunk-size", values: "1KiB 2KiB 4KiB", speeds: []float64{3, 2, 1}, want: "1KiB is the smallest"},
		{setting: "chunk-size", values: "1KiB 2KiB", speeds: []float64{1, 2}, want: "2KiB is the largest"},
		{setting: "chunk-size", values: "1KiB 2KiB", speeds: []float64{2, 1}, want: "1KiB is the smallest"},

		// The best value is in the middle, or the metric has leveled off.
		{setting: "chunk-size", values: "1KiB 2KiB 4KiB", speeds: []float64{1, 3, 2}},
		{setting: "chunk-size", values: "1KiB 2KiB 4KiB", speeds: []float64{1, 3, 3.01}},
		{setting: "chunk-size", values: "1KiB 2KiB", speeds: []float64{1, 1}},
		// There is no value beyond the best one.
		{setting: "chunk-size", values: "512 1KiB 2KiB", speeds: []float64{3, 2, 1}},
		{setting: "max-request-size", values: "1MiB 64MiB", speeds: []float64{1, 2}},
		{setting: "linger", values: "0s 1ms", speeds: []float64{2, 1}},
		{setting: "attempt-timeout", values: "0s 1ms", speeds: []float64{1, 2}}, // off or on
		{setting: "gomaxprocs", values: "1 2", speeds: []float64{2, 1}},
		{setting: "snapshot-rate", values: "0 1MB/s 2MB/s", speeds: []float64{1, 2, 3}}, // 0 is unlimited
		// The setting has no order, or describes the load.
		{setting: "codec", values: "a b", speeds: []float64{1, 2}},
		{setting: "clients", values: "2 4 8", speeds: []float64{1, 2, 3}},
	} {
		byName := runtest.Throughputs{}
		for i, value := range strings.Fields(tt.values) {
			byName[tt.setting+"="+value] = runtest.Scaled(tt.speeds[i], runtest.Quiet)
		}
		var want []string
		if tt.want != "" {
			want = []string{tt.want + " " + tt.setting + " value tried"}
		}
		r := newReport(runtest.Comparison(byName))
		assert.Equal(t, want, edgeSentence.FindAllString(unwrap(renderText(t, r)), -1), "%+v", tt)
	}
}

func TestInconclusiveResultHasNoBestInJSON(t *testing.T) {
	for want, variant := range map[string][]float64{"": runtest.MayGain, "v01": runtest.Quiet} {
		r := newReport(runtest.Comparison(runtest.Throughputs{"codec=a": runtest.Quiet, "codec=b": variant}))
		var decoded struct{ Results []analysis.Result }
		require.NoError(t, json.Unmarshal([]byte(renderJSON(t, r)), &decoded))
		require.Len(t, decoded.Results, 1)
		assert.Equal(t, want, decoded.Results[0].Best)
	}
}
