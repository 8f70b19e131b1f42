package param

import (
	"fmt"
	"slices"

	"raftlab/kv/setting"
)

// declaration holds the tags of a setting that are needed to interpret a run. This package must not link
// a node, so "make settings-reference" copies them into declarations_generated.go.
type declaration struct {
	name   string
	role   setting.Role
	limit  []string // see setting.Setting.Limit
	mapsTo string   // the first of setting.Setting.SourceNames
}

// Names returns its arguments, after checking that each is the name of a setting. It is for lists of
// settings that are only named, and so need no [Setting]. It panics on an unknown name.
func Names(names ...string) []string {
	for _, name := range names {
		if !IsSetting(name) {
			panic(fmt.Sprintf("param: no setting has the name %q", name))
		}
	}
	return names
}

// IsSetting reports whether raftkv or raftbench has a setting with the given name.
func IsSetting(name string) bool {
	return slices.ContainsFunc(declarations, func(d declaration) bool { return d.name == name })
}

// WithRole returns the names of the settings that have one of the roles, in the order of their
// declarations. It leaves out a node's identity, and the settings that other stores declare.
func WithRole(roles ...setting.Role) []string {
	var names []string
	for _, d := range declarations {
		if slices.Contains(roles, d.role) {
			names = append(names, d.name)
		}
	}
	return names
}

// MapsTo returns the name of the option of Raft, gRPC or the Go runtime that the setting with the given key
// controls, such as MaxInflightMsgs, or "".
func MapsTo(key string) string {
	for _, d := range declarations {
		if d.name == setting.NameOf(key) {
			return d.mapsTo
		}
	}
	return ""
}

// Hardware names the settings with [setting.RoleHardware].
var Hardware = WithRole(setting.RoleHardware)

// workloadSettings includes nodes, which determines the amount of hardware as well as a guarantee.
var workloadSettings = append(WithRole(setting.RoleLoad, setting.RoleHardware), Nodes.Name)

// IsWorkload reports whether a setting describes the workload or the hardware, as
// opposed to something that an operator would tune.
func IsWorkload(name string) bool {
	return slices.Contains(workloadSettings, setting.NameOf(name))
}

// IsElectionTicks reports whether a setting is an election timeout in ticks: raftkv's, or that of etcd's library.
func IsElectionTicks(name string) bool { return name == ElectionTicks.Name || name == "ElectionTick" }

// ProposalLimits names the settings that shape proposals, which Raft merges again into appends of up to
// append-size.
var ProposalLimits = []string{Batching.Name, Linger.Name, BatchCount.Name, BatchSize.Name}

// AppendLimits names the settings that limit an append.
var AppendLimits = []string{AppendSize.Name, AppendCount.Name}

var limitByCounter = func() map[string]string {
	limits := map[string]string{
		// These have no setting.
		"congestion_window_reached": "congestion window",
		"disk_space_reached":        "disk space",
		"quorum_capacity_reached":   "no quorum with room",
		"admission_count_reached":   "operations in flight",
		// This one depends on both grpc-window and memory-limit.
		"client_window_reached": "client window",
	}
	for _, d := range declarations {
		for _, counter := range d.limit {
			limits[counter] = d.name
		}
	}
	return limits
}()

// LimitCountedBy returns the name of the limit that one of a trial's counters counts, or "". Most limits
// are named after their setting.
func LimitCountedBy(counter string) string { return limitByCounter[counter] }
