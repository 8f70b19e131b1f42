package kv

// The garbage collector pays for each object that it marks, mostly with a cache miss. So
// records are allocated in groups of two objects: one for the records, one for their keys
// and small values. With three million keys, a collection becomes several times cheaper.
//
// A group stays in memory as long as one of its records is in use. When half of its
// records have left the store, the remaining ones move to new groups.

// group is a set of adjacent records. It is immutable once a view may show one of them.
type group struct{ records []record }

const (
	groupRecords = 128
	groupBytes   = 32 << 10
	// maxGroupedSize is the maximum size of a key with its value in a group.
	maxGroupedSize = 2 << 10
)

type allocator struct {
	group   *group   // of the next record; nil starts a new one
	records []record // allocated, but not yet in use
	bytes   []byte
}

// grouped allocates a record for a small key and value.
func (a *allocator) grouped(key, value []byte) *record {
	size := len(key) + len(value)
	if len(a.records) == 0 {
		a.records, a.group = make([]record, groupRecords), nil
	}
	if len(a.bytes) < size {
		a.bytes = make([]byte, groupBytes)
	}
	if a.group == nil {
		a.group = &group{a.records[:0]}
	}
	r := &a.records[0]
	r.group, r.inline = a.group, a.bytes[:len(key):size]
	a.group.records = a.group.records[:len(a.group.records)+1]
	a.records, a.bytes = a.records[1:], a.bytes[size:]
	copy(r.inline, key)
	copy(r.value(), value)
	return r
}

// groupUsage counts the records of each group that the store still uses.
type groupUsage struct {
	live   map[*group]int
	sparse []*group // to be dissolved
}

func (u *groupUsage) add(r *record) {
	if r.group != nil {
		u.live[r.group]++
	}
}

// drop removes a record; nil is allowed.
func (u *groupUsage) drop(r *record) {
	if r == nil || r.group == nil {
		return
	}
	g := r.group
	n := u.live[g] - 1
	u.live[g] = n
	switch n {
	case 0:
		delete(u.live, g)
	case len(g.records) / 2:
		u.sparse = append(u.sparse, g)
	}
}

// regroup moves the remaining records out of sparse groups. Each removed record causes
// one move at most.
func (s *Store) regroup() {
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
			if s.find(r.inline) == r {
				moved := s.allocator.grouped(r.inline, r.value())
				moved.createRevision, moved.modRevision, moved.version = r.createRevision, r.modRevision, r.version
				s.set(moved)
			}
		}
	}
}
