// Package eventscript parses the value of the events setting, and says what its events mean for a
// cluster. The table in action.go declares each [Action], property.go says what follows from
// that, and package fault executes the actions.
package eventscript

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"raftlab/kv/setting"
)

// Script is the schedule of faults and other events during a measurement window, ordered by time. Its
// text form is "none" or a list of steps separated by semicolons:
//
//	kill leader at 1s; restart killed at 2s
//	slow follower by 50ms at 1s for 2s
//
// The syntax has no commas, so that --vary can take a list of plans.
type Script []Step

// Step is one event of a Script.
type Step struct {
	// Action is what the step does.
	Action Action
	// Node is NodeLeader, NodeFollower or a node ID. It is empty if the action takes no node.
	Node string
	// Peer is the other end of the only link that a partial partition cuts, in the same form as Node.
	// It is empty for all other steps.
	Peer string
	// Delay is what an action with the impact Slows adds to its resource; see [Step.DelayOf].
	Delay time.Duration
	// At is the time of the event, relative to the start of the window.
	At time.Duration
	// Duration is how long the fault lasts before it is undone, or 0 if it is permanent.
	Duration time.Duration
	// Text is the step as it was written.
	Text string
}

// WithoutTimes returns the step as it was written, up to its time: "kill leader".
func (s Step) WithoutTimes() string {
	text, _, _ := strings.Cut(s.Text, " at ")
	return text
}

// DelayOf returns the delay that the step adds to a resource, or 0 if it adds none.
func (s Step) DelayOf(r Resource) time.Duration {
	if !s.Action.has(property(r)) {
		return 0
	}
	return s.Delay
}

// The names that a Step can use instead of a node ID.
const (
	NodeLeader   = "leader"   // the leader at the time of the event
	NodeFollower = "follower" // the follower with the lowest ID, preferably one without a fault
)

// Syntax lists the forms of all steps, separated by semicolons.
func Syntax() string {
	var forms []string
	for _, action := range Actions() {
		forms = append(forms, action.Forms()...)
	}
	return strings.Join(forms, "; ")
}

const emptyScript = "none"

// Parse parses the text form of a script, whose steps may be in any order. As package setting
// requires, the text of an error continues a sentence that starts with the script.
func Parse(text string) (Script, error) {
	if text == emptyScript {
		return nil, nil
	}
	var script Script
	for stepText := range strings.SplitSeq(text, ";") {
		step, err := parseStep(strings.TrimSpace(stepText))
		if err != nil {
			return nil, err
		}
		script = append(script, step)
	}
	slices.SortStableFunc(script, func(a, b Step) int { return cmp.Compare(a.At, b.At) })
	if err := script.validateOrder(); err != nil {
		return nil, err
	}
	return script, nil
}

// parseStep matches a step against the syntax of its action, word by word.
func parseStep(text string) (Step, error) {
	words := splitWords(text)
	var action Action
	if len(words) > 0 {
		action = Action(words[0])
	}
	var forms, syntax []string
	for _, form := range action.Forms() {
		forms = append(forms, strconv.Quote(form))
		if fields := strings.Fields(form); len(fields) == len(words) {
			syntax = fields
		}
	}
	if forms == nil {
		return Step{}, fmt.Errorf("has an unknown event %q; the valid events are: %s", text, Syntax())
	}
	errMalformed := fmt.Errorf("has a malformed event %q; expected %s", text, strings.Join(forms, " or "))
	if syntax == nil {
		return Step{}, errMalformed
	}

	step := Step{Action: action, Text: strings.Join(words, " ")}
	for i, word := range words {
		var err error
		switch syntax[i] {
		case "NODE":
			err = step.setNode(words[i-1], word)
		case "TIME":
			err = step.setTime(words[i-1], word)
		case word:
			// The keyword matches.
		default:
			err = errMalformed
		}
		if err != nil {
			return Step{}, err
		}
	}
	return step, nil
}

// splitWords splits a step at its spaces, but makes one word of a duration such as "10 ms".
func splitWords(text string) []string {
	var words []string
	for word := range strings.FieldsSeq(text) {
		if last := len(words) - 1; last >= 0 {
			if _, err := setting.ParseDuration(words[last] + " " + word); err == nil {
				words[last] += word
				continue
			}
		}
		words = append(words, word)
	}
	return words
}

// setNode parses the node that follows the action or the keyword "from".
func (s *Step) setNode(keyword, word string) error {
	id, err := strconv.Atoi(word)
	isID := err == nil && id >= 1
	if !isID && word != NodeLeader && word != NodeFollower {
		return fmt.Errorf("has an invalid node %q; expected leader, follower or a node ID", word)
	}
	if isID {
		word = strconv.Itoa(id) // so that 02 and +2 are the same node as 2
	}
	switch {
	case keyword != "from":
		s.Node = word
	case word == s.Node && word != NodeFollower:
		return fmt.Errorf("partitions a node from itself in %q; name two different nodes", s.Text)
	default:
		s.Peer = word
	}
	return nil
}

// setTime parses the duration that follows the keyword "at", "by" or "for". Only "at" allows 0.
func (s *Step) setTime(keyword, word string) error {
	d, err := setting.ParseDuration(word)
	inRange := d > 0 || d == 0 && keyword == "at"
	if err != nil || !inRange {
		return fmt.Errorf("has an invalid duration %q after %q; expected a value such as 500ms or 2s", word, keyword)
	}
	switch keyword {
	case "at":
		s.At = d
	case "by":
		s.Delay = d
	case "for":
		s.Duration = d
	}
	return nil
}

// validateOrder checks that every restart follows a kill, and that there is at most one reconnect.
func (sc Script) validateOrder() error {
	for i, step := range sc {
		switch earlier := sc[:i]; {
		case step.Action.RestartsNode() && len(earlier.Outages()) == 0:
			return fmt.Errorf("restarts a node at %v, when no node has been killed", step.At)
		case step.Action.EndsInitialFault() && earlier.Has(Action.EndsInitialFault):
			return fmt.Errorf("has a second reconnect at %v, but only one follower is partitioned from the start", step.At)
		}
	}
	return nil
}

// Outages returns the steps whose nodes are still down at the end of the script.
func (sc Script) Outages() []Step {
	var outages []Step
	for _, step := range sc {
		if step.Action.EndsProcess() {
			outages = append(outages, step)
		} else if step.Action.RestartsNode() { // a valid script has an outage for each restart
			outages = outages[:len(outages)-1]
		}
	}
	return outages
}

// MissingNodeReason names the first step that needs a node which does not exist or has been killed, in a
// cluster that starts with the given number of nodes. It returns "" if there is none. Only the trial can
// tell which node a role stands for, so a kill of the leader or a follower merely leaves one node fewer.
func (sc Script) MissingNodeReason(nodes int) string {
	joined := 0
	for position, step := range sc {
		kills := sc[:position].Outages()
		for _, name := range []string{step.Node, step.Peer} {
			id, err := strconv.Atoi(name)
			if err != nil {
				continue
			}
			if id > nodes {
				return fmt.Sprintf("event %q refers to node %d, but nodes=%d", step, id, nodes)
			}
			if i := slices.IndexFunc(kills, func(kill Step) bool { return kill.Node == name }); i >= 0 {
				return fmt.Sprintf("event %q requires node %d, which is down after %q; "+
					"restart it first, or name another node", step, id, kills[i])
			}
		}
		if running := nodes + joined - len(kills); len(kills) > 0 && running < step.minRunningNodes() {
			return fmt.Sprintf("event %q requires more running nodes than the %d of nodes=%d that are left after %q; "+
				"restart one first, or raise nodes", step, running, nodes, kills[len(kills)-1])
		}
		if step.Action.AddsNode() {
			joined++
		}
	}
	return ""
}

// minRunningNodes returns the number of nodes that take part in the step, and must already be running.
func (s Step) minRunningNodes() int {
	switch {
	case s.Action.RestartsNode():
		return 0
	case s.Peer != "", s.Action.has(needsFollower):
		return 2
	}
	return 1
}

// BlockedByPauseReason names a step that changes a link or a disk of raftkv during a pause, or
// returns "". The nodes simulate both themselves, so they have to be running.
func (sc Script) BlockedByPauseReason() string {
	for i, step := range sc {
		if !step.Action.NeedsRunningNodes() {
			continue
		}
		for j, pause := range sc {
			end, resumesAt := step.At+step.Duration, pause.At+pause.Duration
			startsDuring := j < i && step.At < resumesAt
			endsDuring := step.Duration > 0 && pause.At < end && end <= resumesAt
			if pause.Action.SuspendsProcess() && (startsDuring || endsDuring) {
				return fmt.Sprintf("event %q must not start or end during %q, "+
					"because a paused node cannot change its links or its disk", step, pause)
			}
		}
	}
	return ""
}

// ValidateWindow checks that every step starts and ends within the measurement window.
func (sc Script) ValidateWindow(window time.Duration) error {
	for _, step := range sc {
		if step.At >= window || step.At+step.Duration > window {
			return fmt.Errorf("event %q does not fit into the measurement window of %v; raise --duration", step, window)
		}
	}
	return nil
}

// String returns the script in the form that Parse accepts.
func (sc Script) String() string {
	if len(sc) == 0 {
		return emptyScript
	}
	var steps []string
	for _, step := range sc {
		steps = append(steps, step.String())
	}
	return strings.Join(steps, "; ")
}

// String returns the step as it was written.
func (s Step) String() string { return s.Text }

// Type returns the placeholder for a script in help texts.
func (Script) Type() string { return "EVENT;..." }

// MarshalText implements encoding.TextMarshaler.
func (sc Script) MarshalText() ([]byte, error) { return []byte(sc.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (sc *Script) UnmarshalText(text []byte) error {
	script, err := Parse(string(text))
	if err != nil {
		return err
	}
	*sc = script
	return nil
}

// HasCatchUp reports whether any step may end with a node that has to catch up.
func (sc Script) HasCatchUp() bool { return sc.Has(Action.CausesCatchUp) }

// SendsAllKeys reports whether any step brings in a node that has none of the keys.
func (sc Script) SendsAllKeys() bool { return sc.Has(Action.BringsEmptyNode) }

// MayChangeLeader reports whether any step may make another node the leader.
func (sc Script) MayChangeLeader() bool { return sc.Has(Action.MayChangeLeader) }

// MayNeedSnapshot reports whether any step may leave a follower so far behind that it needs a snapshot. Even a
// fault that only slows it can.
func (sc Script) MayNeedSnapshot() bool {
	return sc.Has(func(a Action) bool { return a.CausesCatchUp() || a.has(addsDelay) })
}

// Has reports whether the action of any step has a property, such as [Action.AddsNode].
func (sc Script) Has(holds func(Action) bool) bool {
	return slices.ContainsFunc(sc, func(s Step) bool { return holds(s.Action) })
}
