package results

import (
	"slices"

	"raftlab/kv/setting"
)

// declaration holds the tags of a setting that are needed to interpret a run. This package must not link
// a node, so "make settings-reference" copies them into settings_generated.go.
type declaration struct {
	name  string
	role  setting.Role
	limit []string // see setting.Setting.Limit
}

// SettingsWithRole returns the names of the settings that have one of the roles, in the order of their
// declarations. It leaves out a node's identity, and the settings that other stores declare.
func SettingsWithRole(roles ...setting.Role) []string {
	var names []string
	for _, d := range declarations {
		if slices.Contains(roles, d.role) {
			names = append(names, d.name)
		}
	}
	return names
}

// HardwareSettings are the settings with [setting.RoleHardware].
var HardwareSettings = SettingsWithRole(setting.RoleHardware)

// workloadSettings includes nodes, which determines the amount of hardware as well as a guarantee.
var workloadSettings = append(SettingsWithRole(setting.RoleLoad, setting.RoleHardware), "nodes")

// IsWorkloadSetting reports whether a setting describes the workload or the hardware, as
// opposed to something that an operator would tune.
func IsWorkloadSetting(name string) bool {
	return slices.Contains(workloadSettings, setting.NameOf(name))
}

var limitByCounter = func() map[string]string {
	limits := map[string]string{
		"congestion_window_reached": "congestion window", // it has no setting
		"client_window_reached":     "client window",     // it depends on both grpc-window and memory-limit
	}
	for _, d := range declarations {
		for _, counter := range d.limit {
			limits[counter] = d.name
		}
	}
	return limits
}()

// LimitCountedBy returns the name of the limit that one of [Trial.Counters] counts, or "". Most limits
// are named after their setting.
func LimitCountedBy(counter string) string { return limitByCounter[counter] }
