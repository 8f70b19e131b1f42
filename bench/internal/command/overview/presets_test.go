package overview

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/request"
)

func TestEachPartNamesWhatItsPresetsSkip(t *testing.T) {
	o := saveOverview(t, t.TempDir(), throughputID, batchingID)
	for id, key := range map[string]string{throughputID: "cores", batchingID: "sync"} {
		p := results.Preset{Preset: request.Preset{Name: "mine", Description: "Our hosts"}}
		p.Settings = map[string]string{key: "x"}
		p.Skip(key, "no effect")
		o.Runs[id].Run.Presets = []results.Preset{p}
	}
	assert.Contains(t, o.Digest().Text(), " · preset mine\n")
	for _, want := range []string{"Skipped cores=x", "Skipped sync=x"} {
		assert.Equal(t, 1, strings.Count(renderPage(t, o), want), want)
	}
}

func TestLongHeaderIsWrapped(t *testing.T) {
	o := saveOverview(t, t.TempDir(), throughputID)
	long := strings.Repeat("word ", 30)
	o.Runs[throughputID].Run.Presets = []results.Preset{{Preset: request.Preset{Name: "mine", Description: long + "end"}}}
	assert.NotContains(t, o.Digest().Text(), long)
}
