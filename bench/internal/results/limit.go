package results

// This file describes what happens when the load exceeds the limit on messages between nodes.

// Limit says how a variant's replication broke down, usually at the message-size limit. Unlike
// other failures, that is a property of its settings, and therefore a result of the experiment.
type Limit struct {
	// Kind is what happened.
	Kind LimitKind `json:"kind"`
	// Bytes is the size that was exceeded. Each kind documents its meaning.
	Bytes uint64 `json:"bytes"`
	// AppendSize is a value of append-size that avoids a limit of the kind LimitStalls, if one is known.
	AppendSize uint64 `json:"append_size,omitempty"`
}

// LimitKind is the type of a [Limit].
type LimitKind string

// Kinds of limits.
const (
	// LimitStalls means that replication stopped, because the leader keeps building an append that
	// exceeds the follower's receive limit of Bytes.
	LimitStalls LimitKind = "stalls"
	// LimitFollowerStalls means that a follower was behind and not advancing when the trial ended, for
	// a reason that only the servers know. Bytes is 0, and the trial's Problem has the details.
	LimitFollowerStalls LimitKind = "follower-stalls"
	// LimitFollowerFallsBehind is like LimitFollowerStalls for a follower that advances, but whose lag
	// keeps growing, or that needs one snapshot after another.
	LimitFollowerFallsBehind LimitKind = "follower-falls-behind"
	// LimitNoCatchUp is LimitFollowerFallsBehind for a node that has joined or returned, and has not
	// caught up since.
	LimitNoCatchUp LimitKind = "no-catch-up"
	// LimitRejectsValues means that the leader rejected the puts, because values of more than about
	// Bytes do not fit into one message.
	LimitRejectsValues LimitKind = "rejects-values"
)

// IsAboutFollower reports whether a follower did not keep up while the quorum carried on. l may be nil.
func (l *Limit) IsAboutFollower() bool {
	return l != nil && (l.Kind == LimitFollowerStalls || l.Kind == LimitFollowerFallsBehind || l.Kind == LimitNoCatchUp)
}

// LimitOf returns the Limit that a measured trial of a variant ran into, or nil.
func (r *Run) LimitOf(variantID string) *Limit {
	for _, t := range r.AttemptsOf(variantID, TrialMeasured) {
		if t.Limit != nil {
			return t.Limit
		}
	}
	return nil
}
