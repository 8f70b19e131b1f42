package runner

import (
	"context"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/target"
)

// connectionNotes returns what the client of the store at --endpoints has to say once it has
// connected, for example that two endpoints claim to lead. The report repeats these notes, but by
// then it is too late to stop a load that goes to the wrong place.
func connectionNotes(ctx context.Context, m *experiment.Matrix, endpoints []string) []string {
	s := &m.Variants[0].Settings
	system := s.Driver()
	if system.ConnectionNotes == nil || s.Cluster.Topology != cluster.External {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, defaultStartTimeout)
	defer cancel()
	connection := target.Connection{Endpoints: endpoints, Settings: s.SystemSettings(), External: true}
	return system.ConnectionNotes(ctx, connection)
}
