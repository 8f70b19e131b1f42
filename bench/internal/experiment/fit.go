package experiment

import (
	"slices"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

const (
	// dataSize limits the data of a node in bytes, where many clusters share the machine.
	dataSize = 16 << 20
	// underWay limits the bytes of values that clients send at a time, unless the user sets clients. More only
	// wait in queues.
	underWay = 8 << 20
)

// fit chooses the settings that follow from the size of values, unless they were asked for: another size needs
// other numbers of clients and keys. In rankings, whose clusters are up together, the nodes keep as much log as their
// load needs.
func (m *Matrix) fit(p *point) {
	e, l := m.experiment, &p.settings.Load
	given := func(key string) bool { return e.IsExplicit(key) || p.fields.has(key) || e.Fixed.has(key) }
	size := max(1, int(p.settings.ValueSize))
	resized := e.IsExplicit("value-size")
	if resized && !e.IsExplicit("clients") {
		l.Clients = min(l.Clients, max(2, underWay/size))
	}
	if resized && !e.IsExplicit("keys") || e.OneAtATime && !given("keys") {
		l.Keys = min(l.Keys, max(dataSize/size, l.Clients))
	}
	if e.OneAtATime && !given("log-retention") {
		p.settings.Node.LogRetention = max(16<<20, 4*p.settings.bytesInFlight())
	}
}

// MaxSearchClients returns the number of clients up to which a search for a rate may raise those of a variant. An
// experiment that varies clients compares these very numbers, so they stay.
func (m *Matrix) MaxSearchClients(v *Variant) int {
	const maxClients, maxBytesInFlight = 4096, 64 << 20
	clients := v.Settings.Load.Clients
	differs := func(other Variant) bool { return other.Params["clients"] != v.Params["clients"] }
	if slices.ContainsFunc(m.Variants, differs) {
		return clients
	}
	return max(clients, min(maxClients, maxBytesInFlight/max(1, int(v.Settings.ValueSize))))
}

// SetClients changes the number of clients of a variant, and the connections that follow from it.
func (v *Variant) SetClients(clients int) {
	asked := v.asked.settings
	asked.Load.Clients = clients
	v.Settings.Load.Clients = clients
	v.Settings.Client.Conns = asked.normalized().Client.Conns
	for _, key := range []string{"clients", "conns"} {
		if _, shown := v.Config[key]; shown {
			v.Config[key] = v.Settings.Get(key)
		}
	}
}

// bytesInFlight returns the bytes of values that all clients send at a time.
func (s *Settings) bytesInFlight() setting.Size {
	return setting.Size(s.Load.Clients) * s.ValueSize
}

// nodeMemory returns about how much memory a node needs for its load: itself, its keys, its log, and copies of what
// is under way.
func (s *Settings) nodeMemory() setting.Size {
	const process, key = 80 << 20, 200
	return process + setting.Size(s.Load.Keys)*(s.ValueSize+key) + s.Node.LogRetention + 4*s.bytesInFlight()
}

// StableMemoryLimit returns the memory limit of a node at which figures vary least. With less it collects garbage all the
// time, with much more it always touches new memory.
func (s *Settings) StableMemoryLimit() setting.Size { return s.nodeMemory() + 8*s.bytesInFlight() }

// LocalNodes returns how many nodes a variant starts on this machine, and the memory that each needs.
func (s *Settings) LocalNodes() (nodes int, memory setting.Size) {
	local := s.Cluster.Topology == cluster.Processes || s.InProcess()
	switch {
	case !local || driver.LookupSystem(s.Target) != nil:
		return 0, 0
	case s.Target == results.TargetEcho:
		return 1, 64<<20 + 4*s.bytesInFlight()
	case s.Node.MemoryLimit > 0:
		return s.Cluster.Nodes, s.Node.MemoryLimit
	}
	return s.Cluster.Nodes, s.nodeMemory()
}
