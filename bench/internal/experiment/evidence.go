package experiment

import (
	"slices"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/kv/node"
	"raftlab/kv/setting"
)

// raftkvSettings returns the settings of raftkv's nodes, clusters and clients that an experiment can
// vary.
func raftkvSettings() []setting.Setting {
	all := slices.Concat(setting.List(&node.Config{}), setting.List(&cluster.Config{}), setting.List(&driver.Options{}))
	return slices.DeleteFunc(all, func(s setting.Setting) bool { return s.IsIdentity })
}

// Evidence returns the value of results.ExperimentInfo.Evidence. The caller owns the map, but not the
// slices in it.
func Evidence() map[string][]string {
	evidence := map[string][]string{}
	for _, s := range raftkvSettings() {
		if !slices.Contains(s.Evidence, setting.Always) {
			evidence[s.Name] = s.Evidence
		}
	}
	return evidence
}
