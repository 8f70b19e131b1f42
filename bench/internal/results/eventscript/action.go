package eventscript

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Action is the verb of a step. What an action means is declared once, in the table of this file. Other
// code asks for a property and does not compare actions, so that it also treats a new action correctly.
// An action that is not in the table, such as the empty one of a consequence, has none of the properties.
type Action string

// The actions of a Step. Their values are recorded in run.json.
const (
	ActionKill               Action = "kill"                // kill a node without a clean shutdown
	ActionRestart            Action = "restart"             // restart the node that was killed last
	ActionPause              Action = "pause"               // suspend a process; its connections stay open
	ActionPartition          Action = "partition"           // cut a node's links to its peers, or to one of them
	ActionSlow               Action = "slow"                // add a delay to a node's links
	ActionStallDisk          Action = "stall-disk"          // block a node's fsyncs
	ActionTransferLeadership Action = "transfer-leadership" // make another node the leader
	ActionJoin               Action = "join"                // add an empty node
	ActionReconnect          Action = "reconnect"           // heal a follower that has missed all writes
)

// declarations lists all actions, in the order of the help.
var declarations = mustValidate([]declaration{
	{
		action:    ActionKill,
		forms:     []string{"NODE at TIME"},
		resource:  Process,
		course:    LastsUntilRestart,
		impact:    Disables,
		gerund:    "killing a node",
		predicate: "was killed",
	},
	{
		action:   ActionRestart,
		forms:    []string{"killed at TIME"},
		resource: Process,
		course:   RestartsNode,
		impact:   Harmless,
		gerund:   "restarting a node",
	},
	{
		action:    ActionPause,
		forms:     []string{"NODE at TIME for TIME"},
		resource:  Process,
		course:    LastsForDuration,
		impact:    Disables,
		gerund:    "pausing a node",
		predicate: "was paused",
	},
	{
		action:    ActionPartition,
		forms:     []string{"NODE at TIME for TIME", "NODE from NODE at TIME for TIME"},
		resource:  Links,
		course:    LastsForDuration,
		impact:    Disables,
		gerund:    "partitioning a node",
		predicate: "was partitioned",
	},
	{
		action:    ActionSlow,
		forms:     []string{"NODE by TIME at TIME for TIME"},
		resource:  Links,
		course:    LastsForDuration,
		impact:    Slows,
		gerund:    "delaying a node's links",
		predicate: "had its link delay increased",
	},
	{
		action:    ActionStallDisk,
		forms:     []string{"NODE at TIME for TIME"},
		resource:  Disk,
		course:    LastsForDuration,
		impact:    Stalls,
		gerund:    "stalling a disk",
		predicate: "had its disk stalled",
	},
	{
		action:   ActionTransferLeadership,
		forms:    []string{"at TIME"},
		resource: Leadership,
		course:   MovesLeadership,
		impact:   Harmless,
		gerund:   "transferring leadership",
	},
	{
		action:   ActionJoin,
		forms:    []string{"at TIME"},
		resource: Process,
		course:   AddsNode,
		impact:   Harmless,
		gerund:   "adding a node",
	},
	{
		action:   ActionReconnect,
		forms:    []string{"at TIME"},
		resource: Links,
		course:   EndsInitialFault,
		impact:   Disables,
		gerund:   "reconnecting a follower",
	},
})

// declaration is all that the lab, the analysis and the reports know about an action.
type declaration struct {
	action Action
	// forms lists what may follow the action in a step. NODE is NodeLeader, NodeFollower or a node ID.
	forms    []string
	resource Resource
	course   Course
	impact   Impact
	// gerund is the subject of an error: "stalling a disk requires storage=wal".
	gerund string
	// predicate completes a clause about the node whose fault the action starts. Other actions have none.
	predicate string
}

// Resource is what an action changes. It decides which topology and storage the action requires, and which
// faults overlap. The zero value is invalid.
type Resource int

// The resources of an action.
const (
	// Process is a node's process, which only raftbench may start and stop.
	Process Resource = iota + 1
	// Links are the links between a node and its peers. Their faults outlast a restart.
	Links
	// Disk is the disk of a node's WAL. Its faults end with the node's process.
	Disk
	// Leadership is the role of the leader.
	Leadership
)

// Course says what happens at the time of a step, and when that ends. The zero value is invalid.
type Course int

// The courses of an action.
const (
	// LastsForDuration starts a fault that ends after the step's duration.
	LastsForDuration Course = iota + 1
	// LastsUntilRestart ends a node's process.
	LastsUntilRestart
	// EndsInitialFault ends a fault that a follower has had since before the keys were loaded.
	EndsInitialFault
	// RestartsNode starts the node whose process was ended last, with its data.
	RestartsNode
	// AddsNode starts an empty node.
	AddsNode
	// MovesLeadership asks the leader to make a follower the leader.
	MovesLeadership
)

// Impact is what a fault does to its node while it lasts. It decides whether a trial measures downtime, an
// election and a catch-up. The zero value is invalid.
type Impact int

// The impacts of an action, from the least to the most severe.
const (
	// Harmless is the impact of an action that is not a fault.
	Harmless Impact = iota + 1
	// Slows adds the step's delay to the resource. The node still has to keep up, so it has no catch-up.
	Slows
	// Stalls keeps the node from appending to its log, so it has to catch up afterward. It still responds to
	// its peers, so writes are only delayed.
	Stalls
	// Disables takes the node out of the cluster. If it is the leader or a part of the quorum, the
	// script is about downtime.
	Disables
)

// Actions returns all actions. The caller owns the slice.
func Actions() []Action {
	var actions []Action
	for _, d := range declarations {
		actions = append(actions, d.action)
	}
	return actions
}

// declaration returns the action's row of the table, or the zero value if there is none.
func (a Action) declaration() declaration {
	for _, d := range declarations {
		if d.action == a {
			return d
		}
	}
	return declaration{}
}

// Forms returns the syntax of the action's steps, such as "kill NODE at TIME". The caller owns the slice.
func (a Action) Forms() []string {
	var forms []string
	for _, form := range a.declaration().forms {
		forms = append(forms, string(a)+" "+form)
	}
	return forms
}

// Resource returns what the action changes.
func (a Action) Resource() Resource { return a.declaration().resource }

// Course returns what happens at the time of the action, and when that ends.
func (a Action) Course() Course { return a.declaration().course }

// Impact returns what the action's fault does to its node.
func (a Action) Impact() Impact { return a.declaration().impact }

// Gerund names the action as the subject of a sentence: "stalling a disk".
func (a Action) Gerund() string { return a.declaration().gerund }

// Predicate completes a clause about the node whose fault the action starts: "was killed". It returns "" if
// the action starts no fault.
func (a Action) Predicate() string { return a.declaration().predicate }

// HoldsBackNode reports whether a node cannot follow the leader while it has the action's fault.
func (a Action) HoldsBackNode() bool { return a.Impact() >= Stalls }

// TakesNodeOut reports whether the action starts a fault that holds its node back.
func (a Action) TakesNodeOut() bool { return a.Course().startsFault() && a.HoldsBackNode() }

// KillsNode reports whether the action ends a node's process.
func (a Action) KillsNode() bool { return a.Course() == LastsUntilRestart }

// SuspendsProcess reports whether the action keeps a node's process from running for a time.
func (a Action) SuspendsProcess() bool {
	return a.Resource() == Process && a.Course() == LastsForDuration
}

// StartsNode reports whether the action starts a node's process.
func (a Action) StartsNode() bool { return a.Course() == RestartsNode || a.Course() == AddsNode }

// NeedsRunningNodes reports whether the nodes themselves emulate the action's fault, so that it can neither
// start nor end while one of them is suspended.
func (a Action) NeedsRunningNodes() bool { return a.Resource() == Links || a.Resource() == Disk }

// CausesCatchUp reports whether the action may end with a node that has to catch up.
func (a Action) CausesCatchUp() bool { return a.StartsNode() || a.HoldsBackNode() && !a.KillsNode() }

// BringsEmptyNode reports whether the action brings in a node that has none of the keys.
func (a Action) BringsEmptyNode() bool {
	return a.Course() == AddsNode || a.Course() == EndsInitialFault
}

// MayChangeLeader reports whether another node may be the leader because of the action. An empty node cannot
// win an election, but even a delay can cause one.
func (a Action) MayChangeLeader() bool { return !a.BringsEmptyNode() }

func (c Course) startsFault() bool { return c == LastsForDuration || c == LastsUntilRestart }

// mustValidate panics if an action would run with a meaning that nobody has chosen, so that no program or
// test starts with such a table.
func mustValidate(table []declaration) []declaration {
	for i, d := range table {
		if err := d.validate(table[:i]); err != nil {
			panic(fmt.Sprintf("eventscript: action %q %v", d.action, err))
		}
	}
	return table
}

// validate checks that a declaration is complete, consistent with its syntax, and unlike the earlier ones.
func (d declaration) validate(earlier []declaration) error {
	switch {
	case d.resource == 0 || d.course == 0 || d.impact == 0:
		return errors.New("must declare its resource, its course and its impact")
	case d.action == "" || len(d.forms) == 0 || d.gerund == "":
		return errors.New("must declare its name, its forms and its gerund")
	case d.course.startsFault() != (d.predicate != ""):
		return errors.New("must have a predicate if and only if it starts a fault")
	case !d.isExecutable():
		return errors.New("combines its resource, course and impact in a way that package fault does not implement; " +
			"implement it there, and add it to isExecutable")
	}
	for _, form := range d.forms {
		switch {
		case strings.HasPrefix(form, "NODE") != d.course.startsFault():
			return errors.New("must take a NODE if and only if it starts a fault")
		case strings.Contains(form, "for TIME") != (d.course == LastsForDuration):
			return errors.New(`must take "for TIME" if and only if its course is LastsForDuration`)
		case strings.Contains(form, "by TIME") != (d.impact == Slows):
			return errors.New(`must take "by TIME" if and only if its impact is Slows`)
		case strings.Contains(form, "from NODE") && (d.resource != Links || d.impact != Disables):
			return errors.New(`must not take "from NODE" unless it cuts links`)
		}
	}
	isSame := func(other declaration) bool {
		actsAlike := other.resource == d.resource && other.course == d.course && other.impact == d.impact
		return other.action == d.action || actsAlike
	}
	if i := slices.IndexFunc(earlier, isSame); i >= 0 {
		return fmt.Errorf("has the name or the properties of %q, and would do the same; "+
			"add the resource, course or impact in which it differs", earlier[i].action)
	}
	return nil
}

// isExecutable reports whether package fault implements the combination of resource, course and impact.
func (d declaration) isExecutable() bool {
	switch d.course {
	case LastsForDuration:
		impacts := map[Resource][]Impact{Process: {Disables}, Links: {Slows, Disables}, Disk: {Slows, Stalls}}
		return slices.Contains(impacts[d.resource], d.impact)
	case LastsUntilRestart:
		return d.resource == Process && d.impact == Disables
	case EndsInitialFault:
		return d.resource == Links && d.impact == Disables
	case RestartsNode, AddsNode:
		return d.resource == Process && d.impact == Harmless
	case MovesLeadership:
		return d.resource == Leadership && d.impact == Harmless
	}
	return false
}
