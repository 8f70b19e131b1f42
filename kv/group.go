package kv

// A group is a run of adjacent records that share their allocations.
//
// The garbage collector pays for every object that it marks, usually with a cache miss. Small
// records are therefore carved out of two large objects: an array of records, and a byte slice for
// their keys and values. With three million keys, this makes a collection several times cheaper.
//
// A group stays in memory as long as any of its records is in use. To bound the waste, the store
// moves the remaining records to new groups when half of a group's records have been removed.
//
// A group is immutable once a view may refer to one of its records.
type group struct{ records []record }

const (
	groupRecords = 128      // records per allocation
	groupBytes   = 32 << 10 // bytes of keys and values per allocation

	// maxGroupedSize is the maximum combined size of a key and its value in a group, in bytes.
	maxGroupedSize = 2 << 10
)

// An allocator creates records. The zero value is ready to use.
type allocator struct {
	group       *group   // receives the next record; nil starts a new group
	freeRecords []record // allocated but not yet handed out
	freeBytes   []byte   // likewise
}

// newGroupedRecord returns a record in the current group that holds copies of key and value. Their
// combined size must not exceed maxGroupedSize.
func (a *allocator) newGroupedRecord(key, value []byte) *record {
	size := len(key) + len(value)
	if len(a.freeRecords) == 0 {
		a.freeRecords = make([]record, groupRecords)
		a.group = nil
	}
	if len(a.freeBytes) < size {
		a.freeBytes = make([]byte, groupBytes)
	}
	if a.group == nil {
		a.group = &group{records: a.freeRecords[:0]}
	}

	r := &a.freeRecords[0]
	r.group = a.group
	r.inline = a.freeBytes[:len(key):size]
	a.group.records = a.group.records[:len(a.group.records)+1]
	a.freeRecords = a.freeRecords[1:]
	a.freeBytes = a.freeBytes[size:]

	copy(r.inline, key)
	copy(r.value(), value)
	return r
}

// groupUsage counts how many records of each group the store still uses.
type groupUsage struct {
	live   map[*group]int
	sparse []*group // groups that are half empty and wait for compactGroups
}

// add counts a record that was added to the store.
func (u *groupUsage) add(r *record) {
	if r.group != nil {
		u.live[r.group]++
	}
}

// remove counts a record that was removed from the store. It does nothing if r is nil.
func (u *groupUsage) remove(r *record) {
	if r == nil || r.group == nil {
		return
	}
	g := r.group
	live := u.live[g] - 1
	u.live[g] = live
	switch live {
	case 0:
		delete(u.live, g)
	case len(g.records) / 2:
		u.sparse = append(u.sparse, g)
	}
}

// compactGroups moves the remaining records out of sparse groups so that those can be garbage
// collected. The amortized cost is at most one move per removed record.
func (s *Store) compactGroups() {
	for len(s.usage.sparse) > 0 {
		last := len(s.usage.sparse) - 1
		g := s.usage.sparse[last]
		s.usage.sparse[last] = nil
		s.usage.sparse = s.usage.sparse[:last]

		if s.allocator.group == g {
			s.allocator.group = nil
		}
		for i := range g.records {
			r := &g.records[i]
			if s.find(r.inline) != r {
				continue // deleted or replaced
			}
			moved := s.allocator.newGroupedRecord(r.inline, r.value())
			moved.createRevision = r.createRevision
			moved.modRevision = r.modRevision
			moved.version = r.version
			s.set(moved)
		}
	}
}
