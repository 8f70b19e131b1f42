package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
)

// reportOfVariants returns a report with one variant for each list of settings. The first is a
// baseline.
func reportOfVariants(axes string, variants ...string) *Report {
	b := runtest.NewBuilder(1, results.ExperimentInfo{Axes: strings.Fields(axes), Repetitions: 4, DurationS: 1})
	for i, settings := range variants {
		b.AddMeasured(10e3, 1e6, strings.Fields(settings)...).Baseline = i == 0
	}
	b.AddTrials()
	return newReport(b.Run)
}

func TestLabelsNameOnlyWhatDiffers(t *testing.T) {
	r := reportOfVariants("op storage clients",
		"op=put storage=memory clients=16",
		"op=put storage=wal clients=16",
		"op=get storage=memory clients=16",
		"op=put storage=memory clients=1",
	)
	all := WorkingVariants(r)
	assert.Equal(t, []string{"16 clients", "storage=wal, 16 clients", "op=get, 16 clients", "1 client"}, r.Labels(all))
	assert.Equal(t, []string{"baseline", "storage=wal", "op=get"}, r.Labels(all[:3]))
	assert.Equal(t, []string{"storage=memory", "storage=wal"}, r.Labels(all[:2]))
	assert.Equal(t, []string{""}, r.Labels(all[:1]))
	assert.Equal(t, "16 clients", r.sharedLabel(all[:3]...))
	assert.Contains(t, renderHTML(t, r), "Unless labeled otherwise: op=put storage=memory<")
}

// A title needs only one of the settings that change together. A legend has all of them, or else it
// would attribute their effect to that one.
func TestLabelsOfSettingsThatChangeTogether(t *testing.T) {
	r := reportOfVariants("tls value-size", "tls=off value-size=256", "tls=on value-size=1KiB")
	all := WorkingVariants(r)
	assert.Equal(t, "tls=on", r.sharedLabel(all[1]))
	assert.Equal(t, []string{"tls=off, 256 B values", "tls=on, 1KiB values"}, r.Labels(all))
}

func TestLabelsKeepWhatTheBaselineLeavesUnset(t *testing.T) {
	r := reportOfVariants("batching linger", "", "batching=linger", "batching=linger linger=2ms")
	assert.Equal(t, []string{"baseline", "batching=linger", "batching=linger, linger=2ms"}, r.Labels(WorkingVariants(r)))
	assert.Empty(t, usualSettings(r).Text)
}
