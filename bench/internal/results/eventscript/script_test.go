package eventscript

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
)

func TestParse(t *testing.T) {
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
		got, err := Parse(text)
		assert.NoError(t, err, text)
		assert.Empty(t, cmp.Diff(want, got, cmpopts.IgnoreFields(Step{}, "Text")), "%s (-want +got)", text)
	}
}

func TestParseErrors(t *testing.T) {
	unknown := func(event string) string {
		return fmt.Sprintf("has an unknown event %q; the valid events are: %s", event, Syntax())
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

		"reconnect at 1s; reconnect at 2s": "has a second reconnect at 2s, " +
			"but only one follower is partitioned from the start",
		"partition 2 from 2 at 1s for 1s": `partitions a node from itself in "partition 2 from 2 at 1s for 1s"; ` +
			"name two different nodes",
		"partition 1 from 2 at 1s": malformed("partition 1 from 2 at 1s", "partition NODE at TIME for TIME") +
			` or "partition NODE from NODE at TIME for TIME"`,
	} {
		_, err := Parse(text)
		assert.EqualError(t, err, want, text)
	}
}

func drawStep(t *rapid.T) string {
	words := strings.Fields(rapid.SampledFrom(strings.Split(Syntax(), "; ")).Draw(t, "form"))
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
		script, err := Parse(text)
		if err != nil {
			// Only a restart before a kill, a node partitioned from itself and a second reconnect are invalid.
			require.Regexp(t, "restart|from|reconnect", text, err)
			return
		}
		reparsed, err := Parse(script.String())
		require.NoError(t, err)
		require.Equal(t, script, reparsed)
	})
}
