package results

// Focus says whether the trials of a variant are about their load, or about a node that catches up.
type Focus string

const (
	// FocusLoad means that the resource usage covers all nodes and the whole window.
	FocusLoad Focus = ""
	// FocusCatchUpUsage means that the trials also record a [CatchUpUsage].
	FocusCatchUpUsage Focus = "catch-up-usage"
	// FocusCatchUpTime means that, in addition, the catch-up time is the primary metric. The load is
	// then only the background.
	FocusCatchUpTime Focus = "catch-up-time"
)

// CatchUpSource says from what a node has caught up.
type CatchUpSource string

// The sources of a catch-up.
const (
	FromLog      CatchUpSource = "log"      // the leader sent only entries
	FromSnapshot CatchUpSource = "snapshot" // it sent a snapshot, and then the entries after it
	NotBehind    CatchUpSource = "nothing"  // it had missed nothing, so there is no catch-up time
)

// CatchUpUsage is what a node used from its join or return until it had caught up.
type CatchUpUsage struct {
	// Node is the ID of the node.
	Node uint64 `json:"node"`
	// Utilization has the busiest resource of each kind, among those that the catch-up needs.
	Utilization Utilizations `json:"utilization,omitempty"`
	// RSSBytes is the node's peak RSS at the end, or 0 if that is unknown.
	RSSBytes uint64 `json:"rss_bytes,omitempty"`
}

// ServesCatchUp reports whether a resource is on the way from a leader to a node that catches up.
func (r Resource) ServesCatchUp(leader, node uint64) bool {
	sends := r.Kind == ResourceNIC || r.Kind == ResourceNodeCPU
	return r.Node == node || r.Peer == node || r.Node == leader && sends
}
