package tables_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/tables"
)

func TestStageTimeIsNeverRoundedToZero(t *testing.T) {
	for _, tt := range []struct {
		ns, totalNs float64
		want        string
	}{
		{ns: 0, totalNs: 2e6, want: doc.Missing},
		{ns: 4e3, totalNs: 2e6, want: "< 0.01 ms"},
		{ns: 5e3, totalNs: 2e6, want: "0.01 ms"},
		{ns: 400, totalNs: 5e5, want: "< 0.001 ms"},
		{ns: 500, totalNs: 5e5, want: "0.001 ms"},
		{ns: 4e3, totalNs: 5e5, want: "0.004 ms"},
	} {
		assert.Equal(t, tt.want, tables.FormatStageTime(tt.ns, tt.totalNs))
	}
}
