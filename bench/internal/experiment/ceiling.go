package experiment

import (
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/kv/node"
)

// minTCPValueSize is the smallest value size for which plain TCP is a ceiling. It takes a system call
// per value and server, so with smaller values a store that batches them can beat it.
const minTCPValueSize = 64 << 10

// addCeilings adds a variant that shows what the machine can do for each closed-loop workload of
// raftkv, as far as the experiment asks for one.
func (m *Matrix) addCeilings() {
	axes := m.Axes
	defer func() { m.Axes = axes }()
	if !slices.Contains(axes, "target") {
		// Make add include the target in the name of each ceiling.
		m.Axes = slices.Concat([]string{"target"}, axes)
	}

	for i := range len(m.Variants) {
		s := m.Variants[i].Settings
		hasLargeValues := s.ValueSize.IsFixed() && s.ValueSize.Max() >= minTCPValueSize && s.LargeValueSize == 0
		switch {
		case s.Load.Rate > 0 || s.isExternal():
			// At a fixed rate, throughput says nothing about the capacity of a server.
		case !s.Driver().CallsNodesOverGRPC():
		case s.hasScans() || s.LoadConfig().RMWRatio > 0:
			// A ceiling moves one value in one request per operation.
		case m.experiment.MeasureTCP && hasLargeValues && s.isLocal() && !hasSimulatedLinks(&s.Node):
			s.Target = results.TargetTCP
			if j := m.addCeiling(s, results.RoleTCP); j >= 0 {
				m.Variants[i].TCPID = m.Variants[j].ID
			}
		case m.experiment.MeasureEcho && s.Client.Calls != results.CallsBatched:
			// Gets share the echo server of puts, because they exchange the same messages in the
			// opposite direction.
			s.Target = results.TargetEcho
			s.Op = "put"
			s.Client.Conns = 0
			if j := m.addCeiling(s, results.RoleEcho, "op", "conns"); j >= 0 {
				m.Variants[i].EchoIDs = []string{m.Variants[j].ID}
			}
		}
	}
}

// addCeiling is like add for a ceiling with the settings s. Its name has the axes that affect it,
// except the omitted ones.
func (m *Matrix) addCeiling(s Settings, role string, omitted ...string) int {
	c := candidate{settings: s}
	for _, key := range m.Axes {
		if !slices.Contains(omitted, key) && s.Uses(key) {
			c.fields = append(c.fields, Field{Key: key, Value: s.Get(key)})
		}
	}
	return m.add(c, role)
}

// hasSimulatedLinks reports whether the links between the nodes delay, throttle or drop messages.
func hasSimulatedLinks(cfg *node.Config) bool {
	return cfg.LinkDelay > 0 || cfg.LinkJitter > 0 || cfg.LinkBandwidth > 0 || cfg.LinkDrop > 0
}
