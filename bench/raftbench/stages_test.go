package raftbench

import (
	"slices"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/results"
)

// checkStages wants a trial to tell the stages of its writes, in every topology that
// has raftlab's nodes.
func checkStages(errorf errorf, name string, trial *results.Trial, v results.Variant) {
	s := trial.Stages
	external := v.Config["topology"] == cluster.External // its debug ports are not known
	if v.Role == results.RoleEcho || external {
		if s != nil && len(s.OnLeader) > 0 {
			errorf("%s has stages: %+v", name, s)
		}
		return
	}
	if s == nil || s.InvalidReason == "" && len(s.OnLeader) == 0 {
		errorf("%s: stages %+v", name, s)
		return
	}
	const enough = 100 // one write in eight is measured
	if writes := trial.Response["put"].Count; s.InvalidReason == "" && writes >= enough {
		if s.Writes == nil || s.Writes.Count == 0 || !slices.Equal(s.Writes.Stages, []string{"queue", "commit", "apply", "respond"}) ||
			s.Writes.Mean[1] <= 0 || len(s.Writes.P50) != 4 || len(s.Writes.P99) != 4 || s.OnLeader["commands_per_entry"].Count == 0 {
			errorf("%s: of %d writes %+v", name, writes, s.Writes)
		}
		if s.OnFollowers["stage_durable_nanos"].Count == 0 {
			errorf("%s: followers tell %+v", name, s.OnFollowers)
		}
	}
}
