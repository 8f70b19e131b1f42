package compare_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/bench/internal/testsupport/studytest"
)

func TestEveryKindOfReportLabelsWhatIsNotDurable(t *testing.T) {
	fast := runtest.Scaled(2, runtest.Quiet)
	for _, tt := range []struct {
		kind        results.RunKind
		throughputs runtest.Throughputs
		unsynced    []string // the IDs of the variants
		want        string   // a regular expression
	}{
		{
			throughputs: runtest.Throughputs{"a=1": runtest.Quiet, "a=2": fast}, unsynced: []string{"v02"},
			want: "a=2 is not durable, so its speed proves nothing",
		},
		{
			throughputs: runtest.Throughputs{"a=1": runtest.Quiet, "a=2": fast}, unsynced: []string{"v01", "v02"},
			want: "Inconclusive: every variant is excluded.",
		},
		{
			throughputs: runtest.Throughputs{"target=a": runtest.Quiet, "target=b": fast}, unsynced: []string{"v02"},
			want: `ms not durable|>not durable<`,
		},
		{
			kind: results.RunLoad, throughputs: runtest.Throughputs{"": fast}, unsynced: []string{"v01"},
			want: "The store is not durable, so its speed proves nothing.",
		},
	} {
		run := runtest.Comparison(tt.throughputs)
		if tt.kind != "" {
			runtest.Plan(run, design.Question{Kind: tt.kind})
		}
		for _, id := range tt.unsynced {
			runtest.TrialsOf(run, id)[0].Fsyncs = &results.FsyncCheck{Puts: 1000, Unsynced: 1}
		}
		for format, output := range reporttest.RenderBoth(t, studytest.Report(run)) {
			assert.Regexp(t, tt.want, strings.Join(strings.Fields(output), " "), format)
		}
	}
}
