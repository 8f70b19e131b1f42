package experiment

import (
	"errors"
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

func TestParsePlan(t *testing.T) {
	for text, want := range map[string]Plan{
		"none":               nil,
		"kill leader at 1s":  {{Action: ActionKill, Node: NodeLeader, At: time.Second}},
		"  join   at 500ms ": {{Action: ActionJoin, At: 500 * time.Millisecond}},
		"partition 1 at 0s for 1s; slow 2 by 1ms at 1s for 1s": { // one ends as the other begins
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
		got, err := ParsePlan(text)
		assert.NoError(t, err, "%s", text)
		diff := cmp.Diff(want, got, cmpopts.IgnoreFields(Step{}, "Text"))
		assert.Equal(t, "", diff, "%s (-want +got):\n%s", text, diff)
	}
}

// Each fault in a plan is told, and is a usage error.
func TestPlanFaults(t *testing.T) {
	const form = "which is not of the form: "
	for text, want := range map[string]string{
		"kil leader at 1s":                     `events="kil leader at 1s" has an unknown event "kil leader at 1s"; there are: ` + strings.Join(stepSyntax, "; "),
		"kill leader at 1s;":                   `events="kill leader at 1s;" has an unknown event ""; there are: ` + strings.Join(stepSyntax, "; "),
		"kill":                                 `events="kill" says "kill", ` + form + "kill NODE at TIME",
		"kill leader":                          `events="kill leader" says "kill leader", ` + form + "kill NODE at TIME",
		"kill leader at 1s for 1s":             `events="kill leader at 1s for 1s" says "kill leader at 1s for 1s", ` + form + "kill NODE at TIME",
		"pause leader at 1s at 1s":             `events="pause leader at 1s at 1s" says "pause leader at 1s at 1s", ` + form + "pause NODE at TIME for TIME",
		"kill king at 1s":                      `events="kill king at 1s" cannot kill "king", which is not leader, follower or a node's number`,
		"kill 0 at 1s":                         `events="kill 0 at 1s" cannot kill "0", which is not leader, follower or a node's number`,
		"kill leader at 1s; restart 1 at 2s":   `events="kill leader at 1s; restart 1 at 2s" says "restart 1 at 2s", ` + form + "restart killed at TIME",
		"kill leader at soon":                  `events="kill leader at soon" says "kill leader at soon": at "soon" is not a duration such as 500ms or 2s`,
		"kill leader at -1s":                   `events="kill leader at -1s" says "kill leader at -1s": at "-1s" is not a duration such as 500ms or 2s`,
		"pause leader at 1s for 0s":            `events="pause leader at 1s for 0s" says "pause leader at 1s for 0s": for "0s" is not a duration such as 500ms or 2s`,
		"restart killed at 1s":                 `events="restart killed at 1s" restarts a node at 1s, but none is killed before`,
		"restart killed at 1s; kill 1 at 1.5s": `events="restart killed at 1s; kill 1 at 1.5s" restarts a node at 1s, but none is killed before`,
		"kill leader at 2s":                    `events "kill leader at 2s" goes on beyond the window of 2s`,
		"pause leader at 1s for 1001ms":        `events "pause leader at 1s for 1001ms" goes on beyond the window of 2s`,
		"slow 1 by 5ms at 0s for 2s; partition 2 at 1s for 1s": `events="slow 1 by 5ms at 0s for 2s; partition 2 at 1s for 1s" begins "partition 2 at 1s for 1s" before "slow 1 by 5ms at 0s for 2s" is over, but only one slow or partition at a time is possible`,
		"kill 4 at 1s": `no variant is possible: events "kill 4 at 1s" names node 4, but nodes is 3`,
		"kill leader at 1s; restart killed at 1500ms": "no variant is possible: events restarts a node, which needs storage wal: a node of storage memory comes back without its data",
	} {
		e, err := Parse([]byte("name: x\nfixed:\n  nodes: 3\n  events: "+text+"\n"), "x.yaml")
		if err == nil {
			_, err = Expand(e)
		}
		_, ok := errors.AsType[*results.UsageError](err)
		require.True(t, ok, "%s\ngot  %v\nwant %s", text, err, want)
		require.Equal(t, want, strings.TrimPrefix(err.Error(), "x.yaml: line 4: "), "%s\ngot  %v\nwant %s", text, err, want)
	}
}

// TestPlanAfterOverrides: plans are checked after --set and --duration, and variants that can't
// have one are skipped.
func TestPlanAfterOverrides(t *testing.T) {
	e := parse(t, "name: x\nfixed: {events: kill leader at 1s}\n")
	e.Measure.Duration = time.Second
	if _, err := Expand(e); err == nil || err.Error() != `events "kill leader at 1s" goes on beyond the window of 1s` {
		t.Errorf("shorter window: %v", err)
	}
	m, err := Expand(parse(t, `
name: x
ceiling: none
fixed: {op: put}
vary:
  topology: [in-process, processes]
  storage: [memory, wal]
  events: [none, kill leader at 1s; restart killed at 1500ms, pause leader at 1s for 500ms, partition follower at 0s for 1s]
`))
	require.NoError(t, err)
	reasons := map[string]int{}
	for _, s := range m.Skipped {
		reasons[strings.Fields(s.Reason)[1]]++
	}
	// Restarts need wal, in either topology; pauses processes, with either storage.
	if want := map[string]int{"restarts": 2, "pauses": 2}; !cmp.Equal(want, reasons) || len(m.Variants) != 12 {
		t.Errorf("skipped %v of %d variants", reasons, len(m.Variants))
	}
	for source, want := range map[string]string{
		"fixed: {topology: external, events: kill leader at 1s}":                   "no variant is possible: events are for nodes that raftbench starts: leave out --endpoints",
		"fixed: {topology: external}\nvary: {events: [none, kill 1 at 1s]}":        "no event is possible: events are for nodes that raftbench starts: leave out --endpoints",
		"fixed: {topology: in-process, target: direct, events: kill leader at 1s}": "no variant is possible: events kills a node, but target direct",
		"fixed: {topology: kubernetes, events: kill leader at 1s}":                 "no variant is possible: topology kubernetes has only the events partition, slow",
		"fixed: {topology: kubernetes, events: partition leader at 1s for 1s}":     "",
		"vary: {nodes: [1, 3], events: [kill 3 at 1s]}":                            "",
		"fixed: {nodes: 1, events: transfer-leadership at 1s}":                     `no variant is possible: events "transfer-leadership at 1s" needs a follower, but nodes is 1`,
	} {
		e, err := Parse([]byte("name: x\n"+source+"\n"), "test.yaml")
		if err == nil {
			_, err = Expand(e)
		}
		if want == "" && err != nil || want != "" && (err == nil || !strings.HasPrefix(err.Error(), want)) {
			t.Errorf("%s: %v, want %q", source, err, want)
		}
	}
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

// TestPlanProperties: a plan reads back its own text, steps are ordered, and each step with a
// duration is undone once.
func TestPlanProperties(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		plan := strings.Join(rapid.SliceOfN(rapid.Custom(drawStep), 1, 6).Draw(t, "plan"), "; ")
		read, err := ParsePlan(plan)
		if err != nil {
			require.Regexp(t, "restart|slow|partition", plan, err) // before any kill; two at a time
			return
		}
		again, err := ParsePlan(read.String())
		require.NoError(t, err, "%s was read as %s", plan, again)
		require.True(t, cmp.Equal(read, again), "%s was read as %s, %v", plan, again, err)
		begun, undone, last := map[int]bool{}, map[int]bool{}, time.Duration(0)
		for _, m := range read.Timeline() {
			if m.At < last || m.Undo && !begun[m.Step] || m.Undo && undone[m.Step] {
				t.Fatalf("%s: %+v comes at the wrong time", read, m)
			}
			last = m.At
			if m.Undo {
				undone[m.Step] = true
			} else {
				begun[m.Step] = true
			}
		}
		for i, s := range read {
			if !begun[i] || undone[i] != (s.Duration > 0) {
				t.Fatalf("%s: step %d begun %v, undone %v", read, i, begun[i], undone[i])
			}
		}
	})
}
