package experiment

import (
	"slices"

	"raftlab/kv/node"
)

const fastPathKey = "peer-fast-path"

// pinFastPath gives peer-fast-path=auto the same meaning in all variants.
//
// If each node decided for itself, a comparison of compression or peer-transport would be
// confounded with a comparison of the fast path and grpc-go. The fast path is therefore off in all
// variants if one of them cannot use it, unless the experiment compares the fast path itself.
func (m *Matrix) pinFastPath(candidates []candidate) {
	needsGRPCGo := func(c candidate) bool {
		s := &c.settings
		resolvesToOff := s.Node.PeerFastPath == node.FastPathAuto && s.Node.AutoFastPath() == node.FastPathOff
		return resolvesToOff && s.Uses(fastPathKey) && s.infeasibleReason() == ""
	}
	m.fastPath = node.FastPathOn
	if !slices.Contains(m.Axes, fastPathKey) && slices.ContainsFunc(candidates, needsGRPCGo) {
		m.fastPath = node.FastPathOff
	}
	for i := range candidates {
		m.resolveFastPath(&candidates[i].settings)
	}
}

// resolveFastPath replaces peer-fast-path=auto with its meaning in this experiment.
func (m *Matrix) resolveFastPath(s *Settings) {
	if s.Node.PeerFastPath == node.FastPathAuto && s.Uses(fastPathKey) {
		s.Node.PeerFastPath = m.fastPath
	}
}
