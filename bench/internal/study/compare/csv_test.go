package compare_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/export"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/bench/internal/testsupport/studytest"
)

// The verdict on the throughput alone would hide a tail that is twice as long.
func TestCSVHasTheAdvice(t *testing.T) {
	for speed, want := range map[float64]string{1: `(?s),use,.*,equivalent,avoid,`, 2: `,better,trade-off,`} {
		run := runtest.Comparison(runtest.Throughputs{"a=x": runtest.Quiet, "a=y": runtest.Scaled(speed, runtest.Quiet)})
		runtest.WithTails(run, runtest.Quiet, runtest.Scaled(2, runtest.Quiet))
		var table strings.Builder
		require.NoError(t, export.WriteCSV(&table, []*report.Report{studytest.Report(run)}))
		assert.Regexp(t, want, table.String())
	}
}
