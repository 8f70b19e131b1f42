package results

import "raftlab/bench/internal/results/warning"

// LagResult says which node led, and how far the others were behind it.
type LagResult struct {
	// FollowerLags has a time series for each follower. It is nil at --endpoints, and if the nodes
	// report no applied index.
	FollowerLags []FollowerLag `json:"follower_lags,omitempty"`
	// LeaderChanges lists the changes up to the end of the window. They are unknown in the same cases.
	LeaderChanges []LeaderChange `json:"leader_changes,omitempty"`
}

// FollowerLag is the time series of how far one node was behind the leader.
type FollowerLag struct {
	// Node is the ID of the node.
	Node uint64 `json:"node"`
	// OffsetsS holds the time of each sample, in seconds under load since the start of the window.
	OffsetsS []float64 `json:"offsets_s"`
	// LagsS holds, for each sample, the seconds since the leader had applied the first entry that the
	// node had not.
	LagsS []float64 `json:"lags_s"`
}

// LeftFollowerBehind reports whether a follower did not keep up with the trial's load, or may not have.
func (t *Trial) LeftFollowerBehind() bool {
	return t.Limit.IsAboutFollower() || t.FollowerDoubt() != nil
}

// FollowerDoubt returns the warning that leaves it open whether all followers can keep up with the
// trial's load, or nil.
func (t *Trial) FollowerDoubt() *warning.Warning {
	for i, w := range t.Warnings {
		// A node that is still receiving its first snapshot may never catch up. One that returns from a
		// fault had kept up before, and may have had no time under load since.
		isStillJoining := w.Kind == warning.NotCaughtUp && t.Censored(MetricJoinKeys)
		if w.Kind == warning.FollowerBehind || w.Kind == warning.FollowerStalled || isStillJoining {
			return &t.Warnings[i]
		}
	}
	return nil
}
