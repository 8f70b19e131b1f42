package report_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/testsupport/reporttest"
)

func TestLabelsNameOnlyWhatDiffers(t *testing.T) {
	r := reporttest.ReportOfVariants("op storage clients",
		"op=put storage=memory clients=16",
		"op=put storage=wal clients=16",
		"op=get storage=memory clients=16",
		"op=put storage=memory clients=1",
	)
	all := report.WorkingVariants(r)
	assert.Equal(t, []string{"16 clients", "storage=wal, 16 clients", "op=get, 16 clients", "1 client"}, r.Labels(all))
	assert.Equal(t, []string{"baseline", "storage=wal", "op=get"}, r.Labels(all[:3]))
	assert.Equal(t, []string{"storage=memory", "storage=wal"}, r.Labels(all[:2]))
	assert.Equal(t, []string{""}, r.Labels(all[:1]))
	assert.Equal(t, "16 clients", r.SharedLabel(all[:3]...))
	assert.Contains(t, reporttest.RenderHTML(t, r), "Unless labeled otherwise: op=put storage=memory<")
}

// A title needs only one of the settings that change together. A legend has all of them, or else it
// would attribute their effect to that one.
func TestLabelsOfSettingsThatChangeTogether(t *testing.T) {
	r := reporttest.ReportOfVariants("tls value-size", "tls=off value-size=256", "tls=on value-size=1KiB")
	all := report.WorkingVariants(r)
	assert.Equal(t, "tls=on", r.SharedLabel(all[1]))
	assert.Equal(t, []string{"tls=off, 256 B values", "tls=on, 1KiB values"}, r.Labels(all))
}

func TestLabelsKeepWhatTheBaselineLeavesUnset(t *testing.T) {
	r := reporttest.ReportOfVariants("batching linger", "", "batching=linger", "batching=linger linger=2ms")
	assert.Equal(t, []string{"baseline", "batching=linger", "batching=linger, linger=2ms"},
		r.Labels(report.WorkingVariants(r)))
	assert.Empty(t, r.UsualSettings())
}
