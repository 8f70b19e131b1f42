package results

// CheckResult says whether the store has kept its promises.
type CheckResult struct {
	// VerifiedKeys is the number of keys that were read back after the window.
	VerifiedKeys int `json:"verified_keys"`
	// LostKeys is the number of these keys that lacked their last acknowledged write.
	LostKeys int `json:"lost_keys,omitempty"`
	// Unverified says why other keys could not be read back.
	Unverified string `json:"unverified,omitempty"`
	// Histories is the result of the linearizability check (--verify).
	Histories *HistoryCheck `json:"histories,omitempty"`
	// Replicas is the result of comparing the replicas (--verify). It is nil if there was nothing to
	// compare, because the cluster has a single node or the target has no state hash.
	Replicas *ReplicaCheck `json:"replicas,omitempty"`
	// Fsyncs is the result of checking that puts are durable. It is nil unless the load writes to hosted nodes
	// with an emulated disk.
	Fsyncs *FsyncCheck `json:"fsyncs,omitempty"`
	// Violations lists the consistency violations that any of these checks found.
	Violations []string `json:"violations,omitempty"`
}

// FsyncCheck is the result of comparing the puts of hosted nodes with their calls of Sync.
type FsyncCheck struct {
	// Puts is the number of acknowledged puts, including those of the preload and the warm-up.
	Puts uint64 `json:"puts"`
	// Unsynced is the number of these for which no quorum had begun and completed a Sync since their call.
	Unsynced uint64 `json:"unsynced,omitempty"`
}

// HasFailed reports whether any put was acknowledged before it was durable. c may be nil.
func (c *FsyncCheck) HasFailed() bool { return c != nil && c.Unsynced > 0 }

// ReplicaCheck is the result of comparing the state hashes of the running nodes (--verify).
type ReplicaCheck struct {
	// Index is the applied index at which the nodes were compared, or 0 if no two were.
	Index uint64 `json:"index,omitempty"`
	// Compared holds the IDs of those nodes. It has either none or at least two.
	Compared []uint64 `json:"compared,omitempty"`
	// NotCompared holds the IDs of the other running nodes.
	NotCompared []uint64 `json:"not_compared,omitempty"`
	// Diverged reports that the hashes differ, or the positions that they belong to.
	Diverged bool `json:"diverged,omitempty"`
}

// IsInconclusive reports whether the trial had replicas, but no two were compared. c may be nil.
func (c *ReplicaCheck) IsInconclusive() bool { return c != nil && len(c.Compared) == 0 }

// HistoryCheck is the result of checking histories for linearizability (--verify).
type HistoryCheck struct {
	// Keys is the number of keys whose history was recorded.
	Keys int `json:"keys"`
	// Operations is the number of operations in these histories.
	Operations int `json:"operations"`
	// Indeterminate is the number of these operations whose outcome is unknown.
	Indeterminate int `json:"indeterminate"`
	// Inconclusive is the number of histories for which the checker ran out of time or memory.
	Inconclusive int `json:"inconclusive,omitempty"`
	// Nonlinearizable is the number of histories that are not linearizable.
	Nonlinearizable int `json:"nonlinearizable,omitempty"`
	// Files lists the files in the run directory that hold the non-linearizable histories and their
	// visualizations.
	Files []string `json:"files,omitempty"`
}

// IsMostlyIndeterminate reports whether most operations have an unknown outcome. Such an operation
// fits into any order, so that passing the check means little. h may be nil.
func (h *HistoryCheck) IsMostlyIndeterminate() bool {
	return h != nil && 2*h.Indeterminate > h.Operations
}
