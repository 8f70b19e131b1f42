package eventscript

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Every form of every action can be parsed, and is documented.
func TestActionConformance(t *testing.T) {
	docs, err := os.ReadFile("../../../../docs/benchmarks.md")
	require.NoError(t, err)
	example := strings.NewReplacer("NODE", NodeFollower, "TIME", "1s")
	for _, action := range Actions() {
		for _, form := range action.Forms() {
			step, err := parseStep(example.Replace(form))
			require.NoError(t, err)
			assert.Equal(t, action, step.Action)
			isDocumented := strings.Contains(string(docs), "| `"+form+"` |")
			assert.True(t, isDocumented, "add %q to the table of events in docs/benchmarks.md", form)
		}
	}
}

// The impact of a fault decides what a script is about.
func TestImpactDecidesPurpose(t *testing.T) {
	for text, want := range map[string]struct{ downtime, catchUp bool }{
		"kill leader at 1s":               {downtime: true},
		"pause leader at 1s for 1s":       {downtime: true, catchUp: true},
		"partition leader at 1s for 1s":   {downtime: true, catchUp: true},
		"stall-disk leader at 1s for 1s":  {catchUp: true},
		"slow leader by 1ms at 1s for 1s": {},
		"transfer-leadership at 1s":       {},
		"join at 1s":                      {catchUp: true},
		"reconnect at 1s":                 {catchUp: true},
	} {
		script, err := Parse(text)
		require.NoError(t, err)
		assert.Equal(t, want.downtime, script.IsAboutDowntime(3), text)
		assert.Equal(t, want.catchUp, script.HasCatchUp(), text)
	}
}

// A new way to end a process is an outage that a restart ends, as a kill is, but it is not a crash.
func TestEndingProcessWithoutCrash(t *testing.T) {
	stop := ActionKill.declaration()
	stop.action = "stop"
	stop.impact = Disables
	original := declarations
	t.Cleanup(func() { declarations = original })
	declarations = append([]declaration{stop}, original...)

	script, err := Parse("stop 2 at 500ms; restart killed at 1s; stop 3 at 2s")
	require.NoError(t, err)
	assert.False(t, script.Has(Action.CrashesNode))
	assert.Equal(t, []Step{script[2]}, script.Outages())
	assert.True(t, script.IsAboutCatchUp(3))
}
