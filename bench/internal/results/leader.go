package results

import (
	"fmt"
	"slices"

	"raftlab/internal/humanize"
)

// Phase is a part of a trial.
type Phase string

// The phases of a trial, in order.
const (
	PhaseSetup  Phase = "setup" // from the start of the cluster to the end of the preload
	PhaseWarmup Phase = "warmup"
	PhaseWindow Phase = "window"
)

// LeaderChange is a move of the leadership from one node to another.
type LeaderChange struct {
	From  uint64 `json:"from"`  // ID of the previous leader
	To    uint64 `json:"to"`    // ID of the new leader
	Phase Phase  `json:"phase"` // in which the new leader was first seen
	// OffsetS is when that was, in seconds under load since the start of the window. It is 0 in the
	// earlier phases.
	OffsetS float64 `json:"offset_s,omitempty"`
}

// String completes the sentence "The leader changed".
func (c LeaderChange) String() string {
	when := fmt.Sprintf("about %.1f s into the measurement", c.OffsetS)
	switch c.Phase {
	case PhaseSetup:
		when = "before the warm-up"
	case PhaseWarmup:
		when = "during the warm-up"
	case PhaseWindow:
	}
	return fmt.Sprintf("from node %d to node %d %s", c.From, c.To, when)
}

// DescribeLeaderChanges lists the trial's first few leader changes, and counts the others.
func (t *Trial) DescribeLeaderChanges() string {
	const maxListed = 3
	var changes []string
	for _, c := range t.LeaderChanges[:min(len(t.LeaderChanges), maxListed)] {
		changes = append(changes, c.String())
	}
	if more := len(t.LeaderChanges) - maxListed; more > 0 {
		changes = append(changes, humanize.Plural(more, "more time"))
	}
	return humanize.List(changes)
}

// LeaderChangedInWindow reports whether a leader change was seen during the measurement window.
func (t *Trial) LeaderChangedInWindow() bool {
	return slices.ContainsFunc(t.LeaderChanges, func(c LeaderChange) bool { return c.Phase == PhaseWindow })
}

// LeaderChangedUnprovoked reports whether the leader changed before any event could have caused that.
func (t *Trial) LeaderChangedUnprovoked() bool {
	if len(t.LeaderChanges) == 0 {
		return false
	}
	first := t.LeaderChanges[0]
	precedes := func(e Event) bool { return e.OffsetS <= first.OffsetS }
	return first.Phase != PhaseWindow || !slices.ContainsFunc(t.Events, precedes)
}
