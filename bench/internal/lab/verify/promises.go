package verify

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab/fault"
	"raftlab/bench/internal/results"
	"raftlab/kv/node"
)

// This file derives from a variant's settings what its store promises, and what a run can check.

// LossExcuse says why a variant's store is allowed to lose acknowledged writes. It returns "" if the
// store promises to keep them, so that a loss is a consistency violation.
func LossExcuse(s *experiment.Settings) string {
	system := s.Driver()
	if system.AsyncReplication && len(s.Events) > 0 && s.Cluster.Nodes > 1 {
		return s.Target + " replicates asynchronously"
	}
	// A majority of the nodes has each write, unless a node comes back without its data.
	killed, down := fault.Kills(s)
	majorityRemembers := killed == down && !fault.LosesQuorum(s)
	if killed == 0 || majorityRemembers || system.PreventsAmnesia || s.Node.Storage == node.StorageWAL {
		return ""
	}
	return "nodes were killed with storage=memory"
}

// staleReadsReason explains why nothing that a target with System.StaleReads returns can be checked.
func staleReadsReason(targetName string) string {
	return fmt.Sprintf("target %s has no get that is sure to return the latest value", targetName)
}

// UncheckedWrites returns a notice for each reason why a run will not read acknowledged writes back.
func UncheckedWrites(m *experiment.Matrix) []string {
	var notices []string
	for i := range m.Variants {
		s := &m.Variants[i].Settings
		system := s.Driver()
		var notice string
		switch {
		case system.StaleReads:
			notice = staleReadsReason(s.Target) + ", so its acknowledged writes are not checked"
		case fault.LosesQuorum(s) && system.PreventsAmnesia && s.Node.Storage != node.StorageWAL:
			notice = fmt.Sprintf("events=%q leaves no quorum with storage=memory, so acknowledged writes cannot be "+
				"read back; use storage=wal to check them", s.Events)
		}
		if notice != "" && !slices.Contains(notices, notice) {
			notices = append(notices, notice)
		}
	}
	return notices
}

// Possible returns a *results.UsageError if the histories of none of the variants can be checked.
func Possible(m *experiment.Matrix) error {
	var reason string
	for _, v := range m.Variants {
		switch system := v.Settings.Driver(); {
		case v.IsCeiling():
		case system.Stateless:
			reason = fmt.Sprintf("target %s stores nothing", system.Name)
		case system.StaleReads:
			reason = staleReadsReason(system.Name)
		default:
			return nil
		}
	}
	return results.Usagef("--verify cannot check anything, because %s: omit it", reason)
}
