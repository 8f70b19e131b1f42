package overview

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/request"
)

func TestEachPartNamesWhatItsPresetsSkip(t *testing.T) {
	o := saveOverview(t, t.TempDir(), ThroughputID, BatchingID)
	for id, key := range map[string]string{ThroughputID: "cores", BatchingID: "sync"} {
		p := results.Preset{Preset: request.Preset{Name: "mine", Description: "Our hosts"}}
		p.Settings = map[string]string{key: "x"}
		p.Skip(key, "no effect")
		o.Runs[id].Run.Presets = []results.Preset{p}
	}
	for _, text := range []string{o.Digest().Text(), renderPage(t, o)} {
		for _, want := range []string{"Our hosts", "All parts with cores=x", "Skipped cores=x", "Skipped sync=x"} {
			assert.Equal(t, 1, strings.Count(text, want), want)
		}
	}
}

func TestLongHeaderIsWrapped(t *testing.T) {
	o := saveOverview(t, t.TempDir(), ThroughputID)
	long := strings.Repeat("word ", 30)
	o.Runs[ThroughputID].Run.Presets = []results.Preset{{Preset: request.Preset{Name: "mine", Description: long + "end"}}}
	assert.NotContains(t, o.Digest().Text(), long)
}
