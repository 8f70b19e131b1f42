package kv

import "bytes"

// A group is a run of adjacent records that share their allocations.
//
// The garbage collector pays for every object that it marks, usually with a cache miss. Small
// records are therefore carved out of large objects: an array of records, and a few byte slices for
// their keys and values. With three million keys, this makes a collection several times cheaper.
//
// A group stays in memory as long as any of its records is in use. To bound the waste, the store
// moves the remaining records out of a full group once they make up no more than half of its size.
// Apart from views, deleted and overwritten data therefore never outweighs the live data, except in
// the group that is being filled.
//
// Once a group is full, its count, size and keys are immutable, and several stores may share it.
type group struct {
	count   int // records handed out
	size    int // the sum of their groupedSize
	records [groupRecords]record
}

const (
	groupRecords = 127      // makes a group fit the Go allocator's size class of 8 KiB
	maxSlabSize  = 32 << 10 // bytes of keys and values per allocation
	recordSize   = 64       // bytes of a record without its key and value

	// maxGroupedSize is the maximum combined size of a key and its value in a group, in bytes.
	maxGroupedSize = 2 << 10
)

// groupedSize returns the bytes of memory that a record in a group takes up.
func (r *record) groupedSize() int { return recordSize + cap(r.inline) }

// An allocator creates records. The zero value is ready to use.
type allocator struct {
	group     *group // receives the next record; nil starts a new group
	freeBytes []byte // allocated but not yet handed out
}

// newGroupedRecord returns a record in the current group that holds copies of key and value. Their
// combined size must not exceed maxGroupedSize.
func (a *allocator) newGroupedRecord(key, value []byte) *record {
	size := len(key) + len(value)
	if a.group == nil {
		a.group = new(group)
	}
	if len(a.freeBytes) < size {
		a.freeBytes = a.group.newSlab(size)
	}

	g := a.group
	r := &g.records[g.count]
	r.group = g
	r.inline = a.freeBytes[:len(key):size]
	a.freeBytes = a.freeBytes[size:]
	g.count++
	g.size += r.groupedSize()
	if g.count == groupRecords {
		*a = allocator{} // a slab that two groups shared would keep the data of both alive
	}

	copy(r.inline, key)
	copy(r.value(), value)
	return r
}

// emptySlab is cloned to get a slab whose capacity is its whole size class. slices.Grow would do the
// same, but allocates twice with the race detector.
var emptySlab [maxSlabSize]byte

// newSlab allocates memory for the keys and values of the group's remaining records, the first of
// which needs size bytes. It assumes that they resemble the earlier ones, but grows slabs gradually
// in case they do not.
func (g *group) newSlab(size int) []byte {
	const maxGrowth = 4
	bytesSoFar := g.size - g.count*recordSize + size
	estimate := size + (groupRecords-g.count-1)*bytesSoFar/(g.count+1)
	slab := bytes.Clone(emptySlab[:min(estimate, maxGrowth*bytesSoFar, maxSlabSize)])
	return slab[:cap(slab)]
}

// openRecords returns the records of the current group, which is not yet full.
func (a *allocator) openRecords() []record {
	if a.group == nil {
		return nil
	}
	return a.group.records[:a.group.count]
}

// copyRecord returns a copy of a grouped record in the current group.
func (a *allocator) copyRecord(r *record) *record {
	moved := a.newGroupedRecord(r.inline, r.value())
	moved.createRevision = r.createRevision
	moved.modRevision = r.modRevision
	moved.version = r.version
	return moved
}

// groupUsage tracks how much of each group the store still uses, and the size of all its records.
type groupUsage struct {
	bytes  int64          // the sum of snapshotSize, which includes the records without a group
	live   map[*group]int // the sum of groupedSize; a group without live records has no entry
	sparse []*group       // candidates for compactGroups, possibly repeated
}

// add counts a record that was added to the store.
func (u *groupUsage) add(r *record) {
	u.bytes += r.snapshotSize()
	if r.group != nil {
		u.update(r.group, r.groupedSize())
	}
}

// remove counts a record that was removed from the store. It does nothing if r is nil.
func (u *groupUsage) remove(r *record) {
	if r == nil {
		return
	}
	u.bytes -= r.snapshotSize()
	if r.group != nil {
		u.update(r.group, -r.groupedSize())
	}
}

func (u *groupUsage) update(g *group, delta int) {
	live := u.live[g] + delta
	if live == 0 {
		delete(u.live, g)
		return
	}
	u.live[g] = live
	if g.isSparse(live) {
		u.sparse = append(u.sparse, g)
	}
}

// isSparse reports whether a group should be compacted if live bytes of it are in use.
func (g *group) isSparse(live int) bool {
	return g.count == groupRecords && live > 0 && 2*live <= g.size
}

// compactGroups moves the remaining records out of sparse groups so that those can be garbage
// collected. The amortized cost is at most one moved byte per removed byte.
func (s *Store) compactGroups() {
	for len(s.usage.sparse) > 0 {
		last := len(s.usage.sparse) - 1
		g := s.usage.sparse[last]
		s.usage.sparse[last] = nil
		s.usage.sparse = s.usage.sparse[:last]
		if !g.isSparse(s.usage.live[g]) {
			continue // already compacted, or refilled by a rollback
		}

		for i := range g.records {
			if r := &g.records[i]; s.find(r.inline) == r {
				s.set(s.allocator.copyRecord(r))
			}
		}
	}
}
