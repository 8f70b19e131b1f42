package kv

import (
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Item is a key together with its value and revisions. Key and Value may share memory with the
// store. They remain valid after later writes, but the caller must not modify them.
type Item struct {
	// Key is the item's key.
	Key []byte
	// Value is the item's value.
	Value []byte
	// Version is the number of writes to the key since it was created.
	Version uint64
	// CreateRevision is the revision at which the key was created.
	CreateRevision uint64
	// ModRevision is the revision of the last write to the key.
	ModRevision uint64
}

// State describes the log position and the size of a store.
type State struct {
	// Revision is 1 plus the number of commands that have modified the store.
	Revision uint64
	// Index is the Raft index of the last applied entry.
	Index uint64
	// Term is the Raft term of the entry at Index.
	Term uint64
	// Keys is the number of keys in the store.
	Keys uint64
	// Unloaded reports that the items are not in memory, so that a key that is not found may exist
	// nevertheless. See [Store.Unload] and [SnapshotDecoder.DiscardItems].
	Unloaded bool
}

// initialRevision is the revision of an empty store.
const initialRevision = 1

// Store is the state machine: an ordered map from keys to values. Create one with [NewStore].
//
// Only one goroutine at a time may call Apply, SetMembership, Unload and Restore, and it must do so
// in log order. All other methods are safe for concurrent use, also while an entry is being applied,
// and never observe a partially applied entry.
type Store struct {
	hasher hasher       // immutable
	size   atomic.Int64 // maxSnapshotSizeLocked as of the last complete entry

	mu             sync.RWMutex
	tree           *tree      // records by key
	index          hashIndex  // the same records by hash
	usage          groupUsage // live bytes in each group
	viewRevision   uint64     // revision of the latest view; no view refers to a newer record
	revision       uint64
	appliedIndex   uint64
	appliedTerm    uint64
	membership     *kvv1.Membership // replaced as a whole, never modified
	membershipSize int              // of its encoding, in bytes
	sessions       sessionTable
	unfinished     unfinishedCommands
	view           *View // cached view of the current state, or nil
	allocator      allocator
	unloaded       bool

	// The fields below are used by the goroutine that applies entries.
	decoder      entryDecoder
	undo         []change // undo log of the current batch
	prefetchSink int      // never read; keeps the compiler from optimizing hashIndex.prefetch away
}

// NewStore returns an empty store at revision 1 and index 0.
func NewStore() *Store { return newStore(newHasher()) }

func newStore(h hasher) *Store {
	s := &Store{
		hasher:     h,
		tree:       newTree(),
		revision:   initialRevision,
		membership: &kvv1.Membership{},
	}
	s.index, s.usage = buildIndex(h, s.tree)
	s.size.Store(s.maxSnapshotSizeLocked())
	return s
}

// SetMembership applies the configuration change entry with the given index and term, after which
// the cluster's membership is m. The store retains m, so the caller must not modify it afterward.
func (s *Store) SetMembership(index, term uint64, m *kvv1.Membership) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.view = nil
	s.enterTerm(term)
	s.appliedIndex = index
	s.appliedTerm = term
	s.membership = m
	s.membershipSize = proto.Size(m)
	s.size.Store(s.maxSnapshotSizeLocked())
}

// Membership returns the current cluster membership. The result is never nil and must not be
// modified.
func (s *Store) Membership() *kvv1.Membership {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.membership
}

// State returns the current log position and size of the store.
func (s *Store) State() State {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.stateLocked()
}

func (s *Store) stateLocked() State {
	return State{
		Revision: s.revision,
		Index:    s.appliedIndex,
		Term:     s.appliedTerm,
		Keys:     uint64(s.tree.size()),
		Unloaded: s.unloaded,
	}
}

// Size returns an upper bound on the size in bytes of a snapshot of the store. It is too high by at most
// 0.4%, and by about 100 bytes for each session, cached result and unfinished command, and a few hundred
// for the snapshot as a whole. Size never waits for an entry that is being applied.
func (s *Store) Size() int64 { return s.size.Load() }

// IsBusy reports whether [Store.Apply] would have to wait for another goroutine right now. It does
// not block, and the result may be out of date at once.
func (s *Store) IsBusy() bool {
	if !s.mu.TryLock() {
		return true
	}
	s.mu.Unlock()
	return false
}

// Get returns the item for key, the state of the store at the moment of the read, and whether the
// key exists. The caller may retain the item's slices but must not modify them.
//
// Get reads only this node's state. For a linearizable read, the caller must first wait until the
// store has applied a read index that the leader has confirmed. If the returned state is Unloaded,
// the store cannot tell whether the key exists.
func (s *Store) Get(key []byte) (Item, State, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	rec := s.find(key)
	if rec == nil {
		return Item{}, s.stateLocked(), false
	}
	item := rec.item()
	item.Value = rec.stableValue()
	return item, s.stateLocked(), true
}

// ValueSize returns the size in bytes of the value for key, or 0 if the key does not exist. Unlike
// Get, it never copies the value.
func (s *Store) ValueSize(key []byte) int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if rec := s.find(key); rec != nil {
		return len(rec.value())
	}
	return 0
}

// View returns an immutable copy of the current state in constant time. The cost is deferred: the
// next write to each key has to allocate a new record and copy the key's path in the tree.
func (s *Store) View() *View {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.view == nil {
		s.view = &View{
			tree:        s.tree.clone(),
			sessions:    s.sessions.clone(),
			unfinished:  s.unfinished.clone(),
			state:       s.stateLocked(),
			membership:  s.membership,
			openRecords: s.allocator.openRecords(),
		}
		s.viewRevision = s.revision
	}
	return s.view
}

// Restore replaces the state of the store with that of v, which may come from another store or from
// a [SnapshotDecoder]. Both v and all earlier views remain valid.
//
// Restore takes time proportional to the number of keys, but it blocks readers only briefly at the
// end.
func (s *Store) Restore(v *View) {
	tree, sessions := v.clone()
	sessions.countResultBytes()
	// Only the allocator that started a group may fill it, so its records move to a group of this store.
	var fresh allocator
	for i := range v.openRecords {
		if r := &v.openRecords[i]; tree.get(r.inline) == r {
			tree.set(fresh.copyRecord(r))
		}
	}
	index, usage := buildIndex(s.hasher, tree)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.tree = tree
	s.index = index
	s.usage = usage
	s.viewRevision = v.state.Revision
	s.revision = v.state.Revision
	s.appliedIndex = v.state.Index
	s.appliedTerm = v.state.Term
	s.membership = v.membership
	s.membershipSize = proto.Size(v.membership)
	s.sessions = sessions
	s.unfinished = v.unfinished.clone()
	s.view = nil
	s.allocator = fresh
	s.unloaded = v.state.Unloaded
	s.size.Store(s.maxSnapshotSizeLocked())
}

// Unload drops all items and sessions, so that their memory is free for the snapshot that is about
// to replace them. The store keeps its log position and its membership, and its state is Unloaded
// until the next call of Restore. No entry may be applied in between. Earlier views remain valid.
func (s *Store) Unload() {
	state := s.State()
	state.Keys = 0
	state.Unloaded = true
	s.Restore(&View{tree: newTree(), state: state, membership: s.Membership()})
}

// find returns the record for key, or nil.
func (s *Store) find(key []byte) *record { return s.index.get(key) }

// set adds a record, replacing any record with the same key.
func (s *Store) set(r *record) {
	s.usage.add(r)
	s.usage.remove(s.tree.set(r))
	s.index.set(r)
}

func (s *Store) remove(key []byte) {
	s.usage.remove(s.tree.remove(key))
	s.index.remove(key)
}
