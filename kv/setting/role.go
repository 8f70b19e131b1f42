package setting

// Role says what a setting changes, and therefore whether its value may be chosen by speed alone.
type Role string

// The values of the role tag.
const (
	// RoleTuning changes only the performance of a store, so the fastest value is the best.
	RoleTuning Role = "tuning"
	// RoleDesign is like RoleTuning, but stands for a choice that the authors of a store make, and not its users.
	RoleDesign Role = "design"
	// RoleGuarantee changes what a store promises, such as durability, consistency or the time to detect
	// a failure. Its value must not be chosen by speed alone.
	RoleGuarantee Role = "guarantee"
	// RoleLoad describes the operations that clients send.
	RoleLoad Role = "load"
	// RoleHardware emulates a CPU, a disk or a network. In real time, it is off by default.
	RoleHardware Role = "hardware"
	// RoleScenario determines where a cluster runs, or which faults it faces.
	RoleScenario Role = "scenario"
	// RoleSystem selects the store or the build under test.
	RoleSystem Role = "system"
	// RoleIdentity identifies a node, as its ID and addresses do. Experiments cannot vary it.
	RoleIdentity Role = "identity"
)

var roles = []Role{
	RoleTuning, RoleDesign, RoleGuarantee, RoleLoad, RoleHardware, RoleScenario, RoleSystem, RoleIdentity,
}
