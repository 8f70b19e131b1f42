package eventscript

// property is a set of facts about an action. Each Resource, Course and Impact is defined as the properties
// that it implies, and an action has those of all three. Whoever adds a value therefore decides every
// question about it here, in its definition.
//
// Other code asks the methods of this file, and never compares these values, because the linter cannot see
// that a comparison lacks a new one. Only package fault tells them apart, in switches without a default.
type property uint

const (
	changesProcess property = 1 << iota
	changesLinks
	changesDisk
	needsRunningNodes
	needsFollower

	startsFault
	isTimed // the fault ends after the step's duration
	endsProcess
	endsInitialFault
	restartsNode
	addsNode
	movesLeadership

	addsDelay
	holdsBackNode
	disablesNode
	crashesNode
)

// Resource is what an action changes. It decides which topology and storage the action requires, and which
// faults overlap. The zero value is invalid.
type Resource property

// The resources of an action.
const (
	// Process is a node's process, which only raftbench may start and stop.
	Process = Resource(changesProcess)
	// Links are the links between a node and its peers. Their faults outlast a restart.
	Links = Resource(changesLinks | needsRunningNodes)
	// Disk is the disk of a node's WAL. Its faults end with the node's process.
	Disk = Resource(changesDisk | needsRunningNodes)
	// Leadership is the role of the leader.
	Leadership = Resource(needsFollower)
)

// Course says what happens at the time of a step, and when that ends. The zero value is invalid.
type Course property

// The courses of an action.
const (
	// LastsForDuration starts a fault that ends after the step's duration.
	LastsForDuration = Course(startsFault | isTimed)
	// LastsUntilRestart ends a node's process. The impact says whether that is a crash.
	LastsUntilRestart = Course(startsFault | endsProcess)
	// EndsInitialFault ends a fault that a follower has had since before the keys were loaded.
	EndsInitialFault = Course(endsInitialFault)
	// RestartsNode starts the node whose process was ended last, with its data.
	RestartsNode = Course(restartsNode)
	// AddsNode starts an empty node.
	AddsNode = Course(addsNode)
	// MovesLeadership asks the leader to make a follower the leader.
	MovesLeadership = Course(movesLeadership)
)

// Impact is what a fault does to its node while it lasts. It decides whether a trial measures downtime, an
// election and a catch-up.
type Impact property

// The impacts of an action, from the least to the most severe.
const (
	// Harmless is the impact of an action that is not a fault.
	Harmless = Impact(0)
	// Slows adds the step's delay to the resource. The node still has to keep up, so it has no catch-up.
	Slows = Impact(addsDelay)
	// Stalls keeps the node from appending to its log, so it has to catch up afterward. It still responds to
	// its peers, so writes are only delayed.
	Stalls = Impact(holdsBackNode)
	// Disables takes the node out of the cluster. If it is the leader or a part of the quorum, the
	// script is about downtime.
	Disables = Impact(holdsBackNode | disablesNode)
	// Crashes disables the node without a clean shutdown.
	Crashes = Impact(holdsBackNode | disablesNode | crashesNode)
)

// has reports whether the declaration has all the given properties.
func (d declaration) has(p property) bool {
	return (property(d.resource)|property(d.course)|property(d.impact))&p == p
}

func (a Action) has(p property) bool { return a.declaration().has(p) }

// ChangesProcess reports whether the action starts, suspends or ends a node's process.
func (a Action) ChangesProcess() bool { return a.has(changesProcess) }

// ChangesLinks reports whether the action changes the links between a node and its peers.
func (a Action) ChangesLinks() bool { return a.has(changesLinks) }

// ChangesDisk reports whether the action changes the disk of a node's WAL.
func (a Action) ChangesDisk() bool { return a.has(changesDisk) }

// NeedsRunningNodes reports whether the nodes themselves emulate the action's fault, so that it can neither
// start nor end while one of them is suspended.
func (a Action) NeedsRunningNodes() bool { return a.has(needsRunningNodes) }

// EndsProcess reports whether the action ends a node's process, by a crash or otherwise.
func (a Action) EndsProcess() bool { return a.has(endsProcess) }

// CrashesNode reports whether the action ends a node's process without a clean shutdown.
func (a Action) CrashesNode() bool { return a.has(crashesNode) }

// SuspendsProcess reports whether the action keeps a node's process from running for a time.
func (a Action) SuspendsProcess() bool { return a.has(changesProcess | isTimed) }

// EndsInitialFault reports whether the action needs a follower that has been partitioned from the start.
func (a Action) EndsInitialFault() bool { return a.has(endsInitialFault) }

// RestartsNode reports whether the action starts the node whose process was ended last.
func (a Action) RestartsNode() bool { return a.has(restartsNode) }

// AddsNode reports whether the action adds a node to the cluster.
func (a Action) AddsNode() bool { return a.has(addsNode) }

// MovesLeadership reports whether the purpose of the action is to make another node the leader.
func (a Action) MovesLeadership() bool { return a.has(movesLeadership) }

// HoldsBackNode reports whether a node cannot follow the leader while it has the action's fault.
func (a Action) HoldsBackNode() bool { return a.has(holdsBackNode) }

// TakesNodeOut reports whether the action starts a fault that holds its node back.
func (a Action) TakesNodeOut() bool { return a.has(startsFault | holdsBackNode) }

// StartsNode reports whether the action starts a node's process.
func (a Action) StartsNode() bool { return a.RestartsNode() || a.AddsNode() }

// CausesCatchUp reports whether the action may end with a node that has to catch up.
func (a Action) CausesCatchUp() bool { return a.StartsNode() || a.HoldsBackNode() && !a.EndsProcess() }

// BringsEmptyNode reports whether the action brings in a node that has none of the keys.
func (a Action) BringsEmptyNode() bool { return a.AddsNode() || a.EndsInitialFault() }

// MayChangeLeader reports whether another node may be the leader because of the action. An empty node cannot
// win an election, but even a delay can cause one.
func (a Action) MayChangeLeader() bool { return !a.BringsEmptyNode() }
