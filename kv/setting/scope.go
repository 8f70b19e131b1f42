package setting

// Scope says where in a cluster a setting applies, and therefore what it means to set it for only some
// nodes, as in link-delay@3.
type Scope string

// The values of the scope tag.
const (
	// ScopeNode applies to a node, whether it leads or follows.
	ScopeNode Scope = "node"
	// ScopeLeader has an effect on a node only while it leads.
	ScopeLeader Scope = "leader"
	// ScopeUniform must be the same on all nodes; see [Setting.UniformReason].
	ScopeUniform Scope = "uniform"
	// ScopeLink applies to the link between two nodes.
	ScopeLink Scope = "link"
	// ScopeProcess configures the Go runtime, which the nodes of one process share.
	ScopeProcess Scope = "process"
	// ScopeHost describes the host of a node. The node itself does not know the setting.
	ScopeHost Scope = "host"
)

var scopes = []Scope{ScopeNode, ScopeLeader, ScopeUniform, ScopeLink, ScopeProcess, ScopeHost}
