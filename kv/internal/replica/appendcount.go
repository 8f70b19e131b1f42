package replica

import (
	"cmp"
	"math"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// Raft limits an append only by its size, so the core enforces Config.AppendCount at the three places
// from which Raft fills one:
//
//   - A follower that has room gets each MsgProp as an append, so stepProposal divides a proposal.
//   - A follower that has acknowledged an append gets the next from storage; see countLimitedStorage.
//   - A probe is cut by truncateProbe.
//
// The second needs a loop that waits. Otherwise Raft would add the entries that are not durable yet, which
// it keeps itself.

// maxAppendCount returns the maximum number of entries in an append.
func (c *Config) maxAppendCount() int { return cmp.Or(c.AppendCount, math.MaxInt) }

// countLimitedStorage returns at most limit entries at a time, which Raft takes for the effect of its
// limit on their size.
type countLimitedStorage struct {
	raft.Storage
	limit int
}

// Entries implements raft.Storage.
func (s *countLimitedStorage) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	return s.Storage.Entries(lo, lo+min(hi-lo, uint64(s.limit)), maxSize)
}

// takeReady returns Raft's next Ready. Raft reads the entries to apply during that call, and no others.
func (c *core) takeReady() raft.Ready {
	c.storage.limit = math.MaxInt
	rd := c.rn.Ready()
	c.storage.limit = c.cfg.maxAppendCount()
	return rd
}
