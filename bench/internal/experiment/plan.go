package experiment

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/results"
	"raftlab/kv/node"
)

// Plan is a list of faults and changes during a window, ordered by time. It is written as
// sentences, or "none":
//
//	kill leader at 1s; restart killed at 2s
//	slow follower by 50ms at 1s for 2s
//
// It contains no comma, so that --vary can list plans.
type Plan []Step

// Step is one planned event.
type Step struct {
	Action   string        // the first word of one of forms
	Node     string        // leader, follower or an id; "" where the event has none
	Delay    time.Duration // link delay of slow
	At       time.Duration // from the window's beginning
	Duration time.Duration // until it is undone; 0 where it stays
	Text     string        // the sentence
}

// Events.
const (
	ActionKill               = "kill"
	ActionRestart            = "restart"
	ActionPause              = "pause"
	ActionPartition          = "partition"
	ActionSlow               = "slow"
	ActionTransferLeadership = "transfer-leadership"
	ActionJoin               = "join"
)

// forms lists the sentences. NODE is leader, follower or an id.
var forms = []string{
	"kill NODE at TIME",
	"restart killed at TIME", // the one killed last
	"pause NODE at TIME for TIME",
	"partition NODE at TIME for TIME",
	"slow NODE by TIME at TIME for TIME",
	"transfer-leadership at TIME",
	"join at TIME",
}

// Names for nodes in a plan, in addition to ids.
const (
	NodeLeader   = "leader"
	NodeFollower = "follower" // the one with the lowest id
)

const noPlan = "none"

// ParsePlan reads a plan. Steps come in any order.
func ParsePlan(text string) (Plan, error) {
	if text == noPlan {
		return nil, nil
	}
	var plan Plan
	for sentence := range strings.SplitSeq(text, ";") {
		step, err := parseStep(strings.TrimSpace(sentence))
		if err != nil {
			return nil, err
		}
		plan = append(plan, step)
	}
	slices.SortStableFunc(plan, func(a, b Step) int { return int(a.At - b.At) })
	killed := 0
	var last Step // that changed links
	for _, s := range plan {
		switch s.Action {
		case ActionKill:
			killed++
		case ActionRestart:
			if killed--; killed < 0 {
				return nil, fmt.Errorf("restarts a node at %v, but none is killed before", s.At)
			}
		case ActionSlow, ActionPartition:
			// Nodes share links, and the end of one change would undo the other.
			if s.At < last.At+last.Duration {
				return nil, fmt.Errorf("begins %q before %q is over, but only one %s or %s at a time is possible",
					s, last, ActionSlow, ActionPartition)
			}
			last = s
		}
	}
	return plan, nil
}

// parseStep compares a sentence with its form, word by word.
func parseStep(sentence string) (s Step, err error) {
	words := strings.Fields(sentence)
	i := -1
	if len(words) > 0 {
		i = slices.IndexFunc(forms, func(form string) bool { return strings.HasPrefix(form, words[0]+" ") })
	}
	if i < 0 {
		return s, fmt.Errorf("has an unknown event %q; there are: %s", sentence, strings.Join(forms, "; "))
	}
	form := strings.Fields(forms[i])
	wrong := fmt.Errorf("says %q, which is not of the form: %s", sentence, forms[i])
	if len(words) != len(form) {
		return s, wrong
	}
	s.Action, s.Text = words[0], strings.Join(words, " ")
	for i, word := range words {
		switch form[i] {
		case "NODE":
			s.Node = word
			if id, err := strconv.Atoi(word); word != NodeLeader && word != NodeFollower && (err != nil || id < 1) {
				return s, fmt.Errorf("cannot %s %q, which is not leader, follower or a node's number", s.Action, word)
			}
		case "TIME":
			d, err := time.ParseDuration(word)
			if err != nil || d < 0 || d == 0 && words[i-1] != "at" {
				return s, fmt.Errorf("says %q: %s %q is not a duration such as 500ms or 2s", sentence, words[i-1], word)
			}
			*map[string]*time.Duration{"by": &s.Delay, "at": &s.At, "for": &s.Duration}[words[i-1]] = d
		case word:
		default:
			return s, wrong
		}
	}
	return s, nil
}

// String writes the plan as ParsePlan reads it.
func (p Plan) String() string {
	if len(p) == 0 {
		return noPlan
	}
	var sentences []string
	for _, s := range p {
		sentences = append(sentences, s.String())
	}
	return strings.Join(sentences, "; ")
}

// String returns the step's sentence.
func (s Step) String() string { return s.Text }

// Type names the form of the setting's values.
func (Plan) Type() string { return "EVENT;..." }

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *Plan) UnmarshalText(text []byte) error {
	parsed, err := ParsePlan(string(text))
	if err == nil {
		*p = parsed
	}
	return err
}

// HasAction reports whether any step is one of these actions.
func (p Plan) HasAction(actions ...string) bool {
	return slices.ContainsFunc(p, func(s Step) bool { return slices.Contains(actions, s.Action) })
}

// validateWindow refuses steps beyond the end of a window.
func (p Plan) validateWindow(window time.Duration) error {
	for _, s := range p {
		if s.At >= window || s.At+s.Duration > window {
			return fmt.Errorf("events %q goes on beyond the window of %v", s, window)
		}
	}
	return nil
}

// infeasibleReason returns the reason if such a cluster can't have the plan, else "".
func (p Plan) infeasibleReason(s *Settings) string {
	topology, nodes := s.Cluster.Topology, s.Cluster.Nodes
	for _, step := range p {
		id, _ := strconv.Atoi(step.Node) // 0 for a role
		switch {
		case topology == cluster.External:
			return "events are for nodes that raftbench starts: leave out --endpoints"
		case topology == cluster.Kubernetes && slices.Contains([]string{ActionKill, ActionPause, ActionJoin}, step.Action):
			// It replaces killed pods by itself.
			return fmt.Sprintf("topology kubernetes has only the events %s, %s and %s", ActionPartition, ActionSlow, ActionTransferLeadership)
		case driver.LookupSystem(s.Target) != nil && !slices.Contains([]string{ActionKill, ActionRestart, ActionPause}, step.Action):
			return fmt.Sprintf("target %s has only the events %s, %s and %s", s.Target, ActionKill, ActionRestart, ActionPause)
		case step.Action == ActionPause && topology != cluster.Processes:
			return fmt.Sprintf("events pauses a process, but topology %s has the nodes in this one", topology)
		case step.Action == ActionKill && s.Target == results.TargetDirect:
			return "events kills a node, but target direct holds on to the nodes it began with"
		case step.Action == ActionRestart && s.Node.Storage != node.StorageWAL && driver.LookupSystem(s.Target) == nil:
			return "events restarts a node, which needs storage wal: a node of storage memory comes back without its data"
		case id > nodes:
			return fmt.Sprintf("events %q names node %d, but nodes is %d", step, id, nodes)
		case nodes < 2 && (step.Node == NodeFollower || step.Action == ActionTransferLeadership):
			return fmt.Sprintf("events %q needs a follower, but nodes is %d", step, nodes)
		}
	}
	return ""
}

// HasEvents reports whether any variant has a plan.
func (m *Matrix) HasEvents() bool {
	return slices.ContainsFunc(m.Variants, func(v Variant) bool { return len(v.Settings.Events) > 0 })
}

// Transition is the begin or the end of a step.
type Transition struct {
	At   time.Duration
	Step int
	Undo bool
}

// Timeline lists the plan's moments in the order of time; at one time, undoing comes first.
func (p Plan) Timeline() []Transition {
	var all []Transition
	for i, s := range p {
		if s.Duration > 0 {
			all = append(all, Transition{s.At + s.Duration, i, true})
		}
	}
	for i, s := range p {
		all = append(all, Transition{s.At, i, false})
	}
	slices.SortStableFunc(all, func(a, b Transition) int { return int(a.At - b.At) })
	return all
}
