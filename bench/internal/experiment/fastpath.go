package experiment

import (
	"slices"

	"raftlab/kv/node"
)

const fastPathKey = "peer-fast-path"

// holdFastPath gives peer-fast-path=auto the same meaning in all variants. If each node decided for itself, a
// comparison of compression or transport would also compare the fast path with grpc-go. So the fast path is off
// everywhere if one variant can't use it, unless the fast path itself is being compared.
func (m *Matrix) holdFastPath(points []point) {
	needsGRPC := func(p point) bool {
		s := &p.settings
		return s.Node.PeerFastPath == node.FastPathAuto && s.Node.AutoFastPath() == node.FastPathOff &&
			s.uses(fastPathKey) && s.infeasibleReason() == ""
	}
	compared := slices.Contains(m.Axes, fastPathKey)
	m.fastPath = node.FastPathOn
	if !compared && slices.ContainsFunc(points, needsGRPC) {
		m.fastPath = node.FastPathOff
	}
	for i := range points {
		m.resolveFastPath(&points[i].settings)
	}
}

// resolveFastPath replaces peer-fast-path=auto with its meaning in this experiment.
func (m *Matrix) resolveFastPath(s *Settings) {
	if s.Node.PeerFastPath == node.FastPathAuto && s.uses(fastPathKey) {
		s.Node.PeerFastPath = m.fastPath
	}
}
