package experiment

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"raftlab/bench/internal/results"
)

func TestParseScript(t *testing.T) {
	for text, want := range map[string]Script{
		"none":               nil,
		"kill leader at 1s":  {{Action: ActionKill, Node: NodeLeader, At: time.Second}},
		"  join   at 500ms ": {{Action: ActionJoin, At: 500 * time.Millisecond}},
		"partition 1 at 0s for 1s; slow 2 by 1ms at 1s for 1s": { // one ends as the other starts
			{Action: ActionPartition, Node: "1", Duration: time.Second},
			{Action: ActionSlow, Node: "2", Delay: time.Millisecond, At: time.Second, Duration: time.Second},
		},
		"pause 2 at 0s for 1s; transfer-leadership at 1ms": {
			{Action: ActionPause, Node: "2", Duration: time.Second},
			{Action: ActionTransferLeadership, At: time.Millisecond},
		},
		"restart killed at 2s;slow follower by 50ms at 1s for 3s;kill follower at 1s": {
			{Action: ActionSlow, Node: NodeFollower, Delay: 50 * time.Millisecond, At: time.Second, Duration: 3 * time.Second},
			{Action: ActionKill, Node: NodeFollower, At: time.Second},
			{Action: ActionRestart, At: 2 * time.Second},
		},
	} {
		got, err := ParseScript(text)
		assert.NoError(t, err, text)
		assert.Empty(t, cmp.Diff(want, got, cmpopts.IgnoreFields(Step{}, "Text")), "%s (-want +got)", text)
	}
}

func TestParseScriptErrors(t *testing.T) {
	unknown := func(event string) string {
		return fmt.Sprintf("has an unknown event %q; the valid events are: %s", event, strings.Join(stepSyntax, "; "))
	}
	malformed := func(event, syntax string) string {
		return fmt.Sprintf("has a malformed event %q; expected %q", event, syntax)
	}
	const (
		expectedNode     = "; expected leader, follower or a node ID"
		expectedDuration = "; expected a value such as 500ms or 2s"
	)
	for text, want := range map[string]string{
		"kil leader at 1s":                     unknown("kil leader at 1s"),
		"kill leader at 1s;":                   unknown(""),
		"kill":                                 malformed("kill", "kill NODE at TIME"),
		"kill leader":                          malformed("kill leader", "kill NODE at TIME"),
		"kill leader at 1s for 1s":             malformed("kill leader at 1s for 1s", "kill NODE at TIME"),
		"pause leader at 1s at 1s":             malformed("pause leader at 1s at 1s", "pause NODE at TIME for TIME"),
		"kill leader at 1s; restart 1 at 2s":   malformed("restart 1 at 2s", "restart killed at TIME"),
		"kill king at 1s":                      `has an invalid node "king"` + expectedNode,
		"kill 0 at 1s":                         `has an invalid node "0"` + expectedNode,
		"kill leader at soon":                  `has an invalid duration "soon" after "at"` + expectedDuration,
		"kill leader at -1s":                   `has an invalid duration "-1s" after "at"` + expectedDuration,
		"pause leader at 1s for 0s":            `has an invalid duration "0s" after "for"` + expectedDuration,
		"restart killed at 1s":                 "restarts a node at 1s, when no node has been killed",
		"restart killed at 1s; kill 1 at 1.5s": "restarts a node at 1s, when no node has been killed",
		"slow 1 by 5ms at 0s for 2s; partition 2 at 1s for 1s": `starts "partition 2 at 1s for 1s" ` +
			`before "slow 1 by 5ms at 0s for 2s" has ended; slow and partition events must not overlap`,
	} {
		_, err := Parse([]byte("name: x\nfixed:\n  events: "+text+"\n"), "x.yaml", targets)
		assert.ErrorAs(t, err, new(*results.UsageError), text)
		assert.EqualError(t, err, fmt.Sprintf("x.yaml: line 3: events=%q %s", text, want))
	}
}

func TestInfeasiblePlans(t *testing.T) {
	const (
		beyondWindow = " does not fit into the measurement window of 2s; raise --duration"
		noVariant    = "no variant is feasible: "
		external     = "events require nodes that raftbench starts; remove --endpoints"
	)
	for _, tt := range []struct{ source, want string }{
		{source: "fixed: {events: kill leader at 2s}", want: `event "kill leader at 2s"` + beyondWindow},
		{
			source: "fixed: {events: pause leader at 1s for 1001ms}",
			want:   `event "pause leader at 1s for 1001ms"` + beyondWindow,
		},
		{
			source: "fixed: {nodes: 3, events: kill 4 at 1s}",
			want:   noVariant + `event "kill 4 at 1s" refers to node 4, but nodes=3`,
		},
		{
			source: "fixed: {events: kill leader at 1s; restart killed at 1500ms}",
			want: noVariant + "restarting a node requires storage=wal; " +
				"with storage=memory it would come back without its data",
		},
		{source: "fixed: {topology: external, events: kill leader at 1s}", want: noVariant + external},
		{
			source: "fixed: {topology: external}\nvary: {events: [none, kill 1 at 1s]}",
			want:   "no event is feasible: " + external,
		},
		{
			source: "fixed: {topology: kubernetes, events: kill leader at 1s}",
			want: noVariant + "topology=kubernetes supports only the events " +
				"partition, slow, stall-disk, reconnect and transfer-leadership",
		},
		{
			source: "fixed: {nodes: 1, events: transfer-leadership at 1s}",
			want:   noVariant + `event "transfer-leadership at 1s" requires a follower, but nodes=1`,
		},
		{
			source: "fixed: {events: stall-disk leader at 1s for 1s}",
			want:   noVariant + "stalling a disk requires storage=wal; with storage=memory a node writes nothing to disk",
		},
		// These have at least one feasible variant.
		{source: "fixed: {topology: kubernetes, storage: wal, events: stall-disk leader at 1s for 1s}"},
		{source: "fixed: {topology: kubernetes, events: partition leader at 1s for 1s}"},
		{source: "vary: {nodes: [1, 3], events: [kill 3 at 1s]}"},
	} {
		e, err := Parse([]byte("name: x\n"+tt.source), "x.yaml", targets)
		require.NoError(t, err, tt.source)
		_, err = Expand(e)
		if tt.want == "" {
			assert.NoError(t, err, tt.source)
			continue
		}
		assert.ErrorAs(t, err, new(*results.UsageError), tt.source)
		assert.EqualError(t, err, tt.want)
	}
}

// A script is checked against the window after --duration has been applied.
func TestPlanMustFitOverriddenWindow(t *testing.T) {
	e := parse(t, "name: x\nfixed: {events: kill leader at 1s}\n")
	e.Measure.Duration = time.Second
	_, err := Expand(e)
	assert.ErrorContains(t, err, `event "kill leader at 1s" does not fit into the measurement window of 1s`)
}

func TestVariantsWithInfeasiblePlansAreSkipped(t *testing.T) {
	m := mustExpand(t, parse(t, `
name: x
fixed: {op: put}
vary:
  topology: [in-process, multi-process]
  storage: [memory, wal]
  events:
    - none
    - kill leader at 1s; restart killed at 1500ms
    - pause leader at 1s for 500ms
    - partition follower at 0s for 1s
`))
	// Restarting needs storage=wal in either topology. Pausing needs topology=multi-process with either
	// storage.
	skipped := map[string]int{}
	for _, s := range m.Skipped {
		skipped[strings.Fields(s.Reason)[0]]++
	}
	assert.Equal(t, map[string]int{"restarting": 2, "pausing": 2}, skipped)
	assert.Len(t, m.Variants, 12)
}

func drawStep(t *rapid.T) string {
	words := strings.Fields(rapid.SampledFrom(stepSyntax).Draw(t, "form"))
	for i, word := range words {
		switch word {
		case "NODE":
			words[i] = rapid.SampledFrom([]string{NodeLeader, NodeFollower, "1", "3"}).Draw(t, "node")
		case "TIME":
			words[i] = fmt.Sprintf("%dms", rapid.IntRange(1, 5000).Draw(t, words[i-1]))
		}
	}
	return strings.Join(words, " ")
}

// A script survives formatting and parsing.
func TestPlanProperties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := strings.Join(rapid.SliceOfN(rapid.Custom(drawStep), 1, 6).Draw(t, "script"), "; ")
		script, err := ParseScript(text)
		if err != nil {
			// Only a restart before a kill and overlapping link faults can be invalid.
			require.Regexp(t, "restart|slow|partition|reconnect", text, err)
			return
		}
		reparsed, err := ParseScript(script.String())
		require.NoError(t, err)
		require.Equal(t, script, reparsed)
	})
}

func TestLinksAndDisksCannotChangeDuringAPause(t *testing.T) {
	for script, isBlocked := range map[string]bool{
		"stall-disk 3 at 0s for 2s; pause 3 at 1s for 2s":  true,
		"pause 3 at 0s for 2s; partition 2 at 1s for 2s":   true,
		"pause 3 at 0s for 2s; slow 2 by 1ms at 1s for 2s": true,
		"pause 3 at 0s for 2s; kill 2 at 1s":               false,
		"partition 2 at 0s for 3s; pause 3 at 1s for 1s":   false,
		"stall-disk 3 at 0s for 1s; pause 3 at 1s for 2s":  false,
		"pause 3 at 0s for 1s; stall-disk 3 at 1s for 2s":  false,
	} {
		events := strings.ReplaceAll(script, "; ", ";") // expandLines would begin a new line
		_, err := expandLines("fixed: {topology: multi-process, storage: wal, events: " + events + "}; " +
			"measure: {duration: 5s}")
		if isBlocked {
			assert.ErrorContains(t, err, "a paused node cannot change", script)
		} else {
			assert.NoError(t, err, script)
		}
	}
}
