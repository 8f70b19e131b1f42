package arithmetic

import (
	"math"
	"slices"

	"raftlab/bench/internal/experiment/variant"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/kv/setting"
)

// These stand for a limit that a store lacks.
const (
	noSizeLimit  = 1 << 40
	noCountLimit = math.MaxInt32
)

// asRaftkv returns the variant of raftkv to which the same formulas apply as to a store that describes its design.
// It returns any other variant as it is.
func asRaftkv(s *variant.Spec) *variant.Spec {
	if s.Design == nil {
		return s
	}
	like := *s
	cfg := &like.Cluster.Node
	for _, size := range []*setting.Size{
		&cfg.BatchSize, &cfg.AppendSize, &cfg.InflightBytes, &cfg.MaxMessageSize, &cfg.MaxRequestSize, &cfg.ChunkSize,
		&cfg.LogRetention, &cfg.SnapshotThresholdSize,
	} {
		*size = noSizeLimit
	}
	for _, count := range []*int{&cfg.BatchCount, &cfg.InflightMessages, &cfg.InflightReadRounds} {
		*count = noCountLimit
	}
	cfg.GRPCWindow = 0
	cfg.LogRetentionEntries = max(1, s.Design.RetainedEntries) // 0 would be derived from the size
	for name, value := range s.Design.Raftkv {
		if name == param.Read.Name {
			like.Client.Read = value
		} else {
			_ = cfg.Set(name, value) // a value that raftkv cannot have leaves no limit
		}
	}
	return &like
}

// withStoreNames gives each ceiling the name of the store's own setting. It drops the ceilings
// of the limits that the store lacks.
func withStoreNames(s *variant.Spec, all ceilingList) ceilingList {
	if s.Design == nil {
		return all
	}
	all = slices.DeleteFunc(all, func(c results.Ceiling) bool {
		_, isDeclared := s.Design.Raftkv[c.Setting]
		isCondition := param.IsWorkload(c.Setting) || setting.NameOf(c.Setting) == param.TCPBuffer.Name
		return !isDeclared && !isCondition && c.Setting != s.Design.ApplySetting
	})
	for i, c := range all {
		if s.Client.SystemSettings == nil {
			break
		}
		if own, ok := setting.Lookup(s.Client.SystemSettings, c.Setting); ok {
			all[i].Setting = own.Name
		}
	}
	return all
}

// applyCeilings returns the ceiling of a leader that applies only so many entries before it waits for its next fsync.
func (m *model) applyCeilings() (l ceilingList) {
	if m.Design == nil || m.Design.ApplySize == 0 || m.leader.DiskDelay == 0 {
		return nil
	}
	writes := m.writesWithin(m.Design.ApplySize, m.Design.ApplySetting).writes
	fsync := m.leader.fsync(writes * m.writeSize)
	m.addWrites(&l, m.Design.ApplySetting, writes/fsync,
		formatCount(writes, "write")+" applied per fsync of "+formatTime(fsync))
	return l
}

// ReadsSkipRoundTrip reports whether a store claims linearizable gets, but can serve them in less than the round trip
// of its links.
func ReadsSkipRoundTrip(s *variant.Spec) bool {
	return s.Load.Reads() && WritePath(s).LinkDelay > 0 && ReadsAskQuorum(s) && !ReadsAskQuorum(asRaftkv(s))
}

// MaxRequestSize returns the size from which the leader is known to reject a put, or 0.
func MaxRequestSize(s *variant.Spec) setting.Size {
	if !s.HasKnownLimits() {
		return 0
	}
	return WritePath(asRaftkv(s)).MaxRequestSize
}
