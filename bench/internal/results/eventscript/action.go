package eventscript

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
var declarations = []declaration{
	{
		action:    ActionKill,
		forms:     []string{"NODE at TIME"},
		resource:  Process,
		course:    LastsUntilRestart,
		impact:    Crashes,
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
}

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

// Resource returns what the action changes. It is only for an exhaustive switch.
func (a Action) Resource() Resource { return a.declaration().resource }

// Course returns what happens at the time of the action, and when that ends. It is only for an
// exhaustive switch.
func (a Action) Course() Course { return a.declaration().course }

// Gerund names the action as the subject of a sentence: "stalling a disk".
func (a Action) Gerund() string { return a.declaration().gerund }

// Predicate completes a clause about the node whose fault the action starts: "was killed". It returns "" if
// the action starts no fault.
func (a Action) Predicate() string { return a.declaration().predicate }
