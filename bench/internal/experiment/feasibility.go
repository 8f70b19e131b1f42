package experiment

import (
	"fmt"
	"slices"
	"strconv"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/results"
	"raftlab/kv/node"
	"raftlab/transport"
)

// entryOverhead is an upper bound on the bytes that surround a value in a message between nodes:
// the index and term of the Raft entry, and the header, tags and key of the command.
const entryOverhead = 116

// infeasibleReason says why a cluster with these settings cannot exist or cannot carry out the
// events. It returns "" if the settings are feasible.
func (s *Settings) infeasibleReason() string {
	if reason := s.infeasibleTargetReason(); reason != "" {
		return reason
	}
	if reason := s.infeasibleOperationsReason(); reason != "" {
		return reason
	}
	if reason := s.infeasibleValuesReason(); reason != "" {
		return reason
	}
	if reason := s.Events.infeasibleReason(s); reason != "" && !s.isStateless() {
		return reason
	}
	if s.startsNodes() {
		return s.infeasibleNodeReason()
	}
	return ""
}

// infeasibleTargetReason checks that the target supports the topology and the type of calls.
func (s *Settings) infeasibleTargetReason() string {
	topology := s.Cluster.Topology
	switch {
	case s.Target == results.TargetDirect && !s.InProcess():
		return fmt.Sprintf("target=direct requires topology=in-process, not topology=%s", topology)
	case s.Target == results.TargetEcho && s.isExternal():
		return "target=echo has to start its own server, which topology=external does not allow"
	case s.Target == results.TargetTCP && !s.isLocal():
		return fmt.Sprintf("target=tcp requires topology=processes or topology=in-process, not topology=%s", topology)
	case s.Target == results.TargetTCP && s.LargeValueSize > 0:
		return fmt.Sprintf("target=tcp requires values of one size; remove large-value-size=%s", s.LargeValueSize)
	case s.Target == results.TargetTCP && !s.ValueSize.IsFixed():
		return fmt.Sprintf("target=tcp requires values of one size, not value-size=%s", s.ValueSize)
	case s.isOtherSystem() && topology != cluster.Processes && !s.isExternal():
		return fmt.Sprintf("target=%s requires topology=processes or --endpoints, not topology=%s", s.Target, topology)
	case !s.Driver().CanStart && !s.isExternal():
		return fmt.Sprintf("this program cannot start target=%s; start it yourself and pass --endpoints", s.Target)
	case s.Target == results.TargetEcho && s.Client.Calls != results.CallsUnaryRaw && s.Client.Calls != results.CallsUnary:
		return fmt.Sprintf("target=echo requires calls=unary-raw or calls=unary, not calls=%s", s.Client.Calls)
	}
	return ""
}

// infeasibleNodeReason checks that a node would accept the settings.
func (s *Settings) infeasibleNodeReason() string {
	// The ID and the data directory are placeholders. Each node gets its own when it starts.
	cfg := s.Node.Effective()
	cfg.ID = 1
	if cfg.Storage == node.StorageWAL {
		cfg.DataDir = "placeholder"
	}
	if err := cfg.Validate(); err != nil {
		return err.Error()
	}
	return ""
}

// MaxValueSize returns the size, in bytes, up to which the values of puts are certain to fit into
// the messages between nodes.
func (s *Settings) MaxValueSize() uint64 {
	maxFrameSize := transport.MaxFrameSize(s.Node.Compression, int(s.Node.MaxMessageSize))
	overhead := entryOverhead + uint64(s.extraKeySize())
	return max(transport.MaxEntrySize(s.Node.Chunking, maxFrameSize), overhead) - overhead
}

// HasOversizedValues reports whether the workload puts values above MaxValueSize into nodes that
// are started with these settings.
func (s *Settings) HasOversizedValues() bool {
	_, size := s.largestValue()
	isReadOnly := s.Op == "get" || s.Op == "scan"
	return s.startsNodes() && s.uses("chunking") && !isReadOnly && uint64(size) > s.MaxValueSize()
}

// oversizedValuesReason describes the settings of a variant that HasOversizedValues.
func (s *Settings) oversizedValuesReason() string {
	key, size := s.largestValue()
	return fmt.Sprintf("an entry with %s=%s does not fit into max-message-size=%s with chunking=%s",
		key, size, s.Node.MaxMessageSize, s.Node.Chunking)
}

// infeasibleReason says why a candidate is skipped, or returns "". Values that are too large are a
// reason, unless the experiment compares settings that decide whether they fit: then their
// rejection is one of its results.
func (m *Matrix) infeasibleReason(c candidate) string {
	if reason := c.settings.infeasibleReason(); reason != "" {
		return reason
	}
	comparesLimits := !m.experiment.OneAtATime && (c.fields.has("chunking") || c.fields.has("max-message-size"))
	if c.settings.HasOversizedValues() && !comparesLimits {
		return c.settings.oversizedValuesReason()
	}
	return ""
}

// infeasibleReason says why the plan cannot be carried out on a cluster with the given settings. It
// returns "" if it can.
func (p Plan) infeasibleReason(s *Settings) string {
	for _, step := range p {
		if reason := s.infeasibleStepReason(step); reason != "" {
			return reason
		}
	}
	return ""
}

// infeasibleStepReason checks that the topology and the target support one step of a plan.
func (s *Settings) infeasibleStepReason(step Step) string {
	topology := s.Cluster.Topology
	nodes := s.Cluster.Nodes
	nodeID, _ := strconv.Atoi(step.Node) // 0 for NodeLeader and NodeFollower
	isOneOf := func(actions ...string) bool { return slices.Contains(actions, step.Action) }

	switch {
	case s.isExternal():
		return "events require nodes that raftbench starts; remove --endpoints"
	case topology == cluster.Kubernetes && isOneOf(ActionKill, ActionPause, ActionJoin):
		// Kubernetes would replace a killed pod on its own.
		return fmt.Sprintf("topology=kubernetes supports only the events %s, %s and %s",
			ActionPartition, ActionSlow, ActionTransferLeadership)
	case s.isOtherSystem() && !isOneOf(ActionKill, ActionRestart, ActionPause):
		return fmt.Sprintf("target=%s supports only the events %s, %s and %s",
			s.Target, ActionKill, ActionRestart, ActionPause)
	case step.Action == ActionPause && topology != cluster.Processes:
		return fmt.Sprintf("pausing a node requires topology=processes, not topology=%s", topology)
	case step.Action == ActionKill && s.Target == results.TargetDirect:
		return "killing a node is not possible with target=direct, which keeps calling the nodes that it started with"
	case step.Action == ActionRestart && s.Node.Storage != node.StorageWAL && !s.isOtherSystem():
		return "restarting a node requires storage=wal; with storage=memory it would come back without its data"
	case nodeID > nodes:
		return fmt.Sprintf("event %q refers to node %d, but nodes=%d", step, nodeID, nodes)
	case nodes < 2 && (step.Node == NodeFollower || step.Action == ActionTransferLeadership):
		return fmt.Sprintf("event %q requires a follower, but nodes=%d", step, nodes)
	}
	return ""
}
