package kv

import (
	"bytes"
	"fmt"
	"slices"
	"sync"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Item is a key with its value and revisions. Its slices may alias the store. They stay
// valid and are read-only.
type Item struct {
	Key, Value     []byte
	Version        uint64 // writes of the key since it was created
	CreateRevision uint64
	ModRevision    uint64
}

// State is the log position and size of a store.
type State struct {
	Revision uint64 // 1 plus the number of commands that changed the store
	Index    uint64 // last applied log index
	Term     uint64 // of the entry at Index
	Keys     uint64
}

// firstRevision is the revision of the empty store.
const firstRevision = 1

// Store is the state machine: an ordered map from keys to values. One goroutine at a time
// may apply entries, in log order. Reads are safe for concurrent use.
type Store struct {
	hasher hasher // immutable

	mu         sync.RWMutex
	tree       tree       // records by key
	index      hashIndex  // records by hash
	usage      groupUsage // records in use, by group
	shown      uint64     // revision of the last view, which shows no newer records
	revision   uint64
	applied    uint64           // index of the last entry
	term       uint64           // of the last entry
	membership *kvv1.Membership // replaced, never modified
	sessions   sessionTable
	view       *View // of the current state; nil if not yet taken

	// The fields below belong to the applying goroutine.
	allocator  allocator
	decoder    entryDecoder
	undo       []change
	prefetched int // sum of index.prefetch, never read
}

// change holds the records of a key before and after a step; nil means no key.
type change struct{ before, after *record }

func (c change) modified() bool { return c.before != nil || c.after != nil }

// NewStore returns an empty store at revision 1 and index 0.
func NewStore() *Store { return newStore(newHasher()) }

func newStore(h hasher) *Store {
	s := &Store{hasher: h, tree: newTree(), revision: firstRevision, membership: &kvv1.Membership{}}
	s.index, s.usage = newIndex(h, s.tree)
	return s
}

// Apply applies a normal entry and appends one result per command. An entry without data
// only advances the index. The store keeps data, which must not change afterwards. Apply
// fails if the entry is malformed or already applied. Part of it may then be in the
// store, which must not be used any more.
func (s *Store) Apply(index, term uint64, data []byte, results []Result) ([]Result, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.view = nil
	if len(data) == 0 {
		if index > s.applied {
			s.applied, s.term = index, term
		}
		return results, nil
	}
	if index <= s.applied {
		return results, fmt.Errorf("entry %d: already applied, the store is at %d", index, s.applied)
	}
	defer s.decoder.release()
	if err := s.decoder.reset(data); err != nil {
		return results, fmt.Errorf("entry %d: %w", index, err)
	}
	s.sessions.advance(s.decoder.elapsed)
	var keys [prefetchWindow][]byte
	for n := 0; ; n++ {
		if n%prefetchWindow == 0 {
			s.prefetched += s.index.prefetch(s.decoder.peekKeys(keys[:0]))
		}
		c, err := s.decoder.next()
		if err != nil {
			return results, fmt.Errorf("entry %d: %w", index, err)
		}
		if c == nil {
			s.regroup()
			s.applied, s.term = index, term
			return results, nil
		}
		results = append(results, Result{})
		r := &results[len(results)-1]
		if c.SessionID != 0 || c.Kind >= KindOpenSession {
			s.applyInSession(c, index, r)
		} else {
			s.applyCommand(c, index, r)
		}
	}
}

// applyCommand applies a command. If it changes the store, it gets the next revision.
func (s *Store) applyCommand(c *Command, index uint64, r *Result) {
	if c.Kind == KindBatch {
		s.applyBatch(c, index, r)
		return
	}
	if ch := s.applyStep(c, s.revision+1, r, false); ch.modified() {
		s.revision++
	}
	r.Revision, r.Index = s.revision, index
}

// applyBatch applies all steps in order, or none if a compare-and-swap fails.
func (s *Store) applyBatch(c *Command, index uint64, r *Result) {
	r.Succeeded = true
	r.Steps = make([]Result, 0, len(c.Steps))
	s.undo = s.undo[:0]
	for i := range c.Steps {
		r.Steps = append(r.Steps, Result{})
		step := &r.Steps[i]
		if ch := s.applyStep(&c.Steps[i], s.revision+1, step, true); ch.modified() {
			s.undo = append(s.undo, ch)
		}
		if !step.Succeeded {
			r.Succeeded = false
			break
		}
	}
	switch {
	case !r.Succeeded:
		s.rollback(c, r)
	case len(s.undo) > 0:
		s.revision++
	}
	clear(s.undo) // release the records
	r.Revision, r.Index = s.revision, index
	for i := range r.Steps {
		r.Steps[i].Revision, r.Steps[i].Index = s.revision, index
	}
}

// rollback undoes the writes of a batch, latest first, and clears their results. It keeps
// the results of reads and of the failed compare-and-swap.
func (s *Store) rollback(c *Command, r *Result) {
	for _, ch := range slices.Backward(s.undo) {
		if ch.before != nil {
			s.set(ch.before)
		} else {
			s.remove(ch.after.inline)
		}
	}
	for i := range r.Steps[:len(r.Steps)-1] {
		if c.Steps[i].Kind != KindGet {
			r.Steps[i] = Result{Found: r.Steps[i].Found}
		}
	}
}

// find returns the record of a key, or nil.
func (s *Store) find(key []byte) *record {
	r := s.index.get(key)
	if r == collisionMarker {
		return s.tree.get(key)
	}
	return r
}

func (s *Store) set(r *record) {
	s.usage.add(r)
	s.usage.drop(s.tree.set(r))
	s.index.set(r)
}

func (s *Store) remove(key []byte) {
	s.usage.drop(s.tree.remove(key))
	s.index.remove(key)
}

// applyStep applies one operation, by itself or of a batch. Writes get the given revision. If
// undoable, it does not overwrite the old record in place.
func (s *Store) applyStep(c *Command, revision uint64, r *Result, undoable bool) change {
	before := s.find(c.Key)
	switch c.Kind {
	case KindPut:
		return s.put(c, revision, r, before, undoable)
	case KindDelete:
		r.Found, r.Succeeded = before != nil, true
		if before != nil {
			s.remove(c.Key)
		}
		return change{before: before}
	case KindCompareAndSwap:
		if before == nil != c.ExpectAbsent || before != nil && !bytes.Equal(before.value(), c.Expect) {
			r.show(before)
			return change{}
		}
		return s.put(c, revision, r, before, undoable)
	case KindGet:
		r.show(before)
		r.Succeeded = true
		return change{}
	case KindBatch, KindOpenSession, KindRenewSession, KindCloseSession:
	}
	panic(fmt.Sprintf("kv: step of kind %d passed the decoder", c.Kind))
}

// put writes a key. The old record, before, may be nil.
func (s *Store) put(c *Command, revision uint64, r *Result, before *record, undoable bool) change {
	after := before
	if before != nil && before.modRevision > s.shown && !undoable && before.overwrite(c.Value) {
		after.version++
	} else {
		after = s.allocator.record(c.Key, c.Value, s.decoder.size)
		after.createRevision, after.version = revision, 1
		if before != nil {
			after.createRevision, after.version = before.createRevision, before.version+1
		}
		s.set(after)
	}
	after.modRevision = revision
	r.CreateRevision, r.ModRevision, r.Version = after.createRevision, after.modRevision, after.version
	r.Succeeded = true
	return change{before: before, after: after}
}

// show copies a record that was read into the result; rec may be nil.
func (r *Result) show(rec *record) {
	if rec == nil {
		return
	}
	r.Found, r.Value = true, rec.stableValue()
	r.Version, r.CreateRevision, r.ModRevision = rec.version, rec.createRevision, rec.modRevision
}

// SetMembership applies the configuration change at index. The store keeps m, which must
// not change afterwards.
func (s *Store) SetMembership(index, term uint64, m *kvv1.Membership) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.view = nil
	s.applied, s.term, s.membership = index, term, m
}

// Membership returns the current membership. It is never nil and read-only.
func (s *Store) Membership() *kvv1.Membership {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.membership
}

// State returns the store's position and size.
func (s *Store) State() State {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.state()
}

func (s *Store) state() State {
	return State{Revision: s.revision, Index: s.applied, Term: s.term, Keys: uint64(s.tree.size())}
}

// Get returns the item of a key, the state it belongs to, and whether the key exists.
func (s *Store) Get(key []byte) (Item, State, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	rec := s.find(key)
	if rec == nil {
		return Item{}, s.state(), false
	}
	item := rec.item()
	item.Value = rec.stableValue()
	return item, s.state(), true
}

// ValueSize returns the size in bytes of a key's value, or 0 if the key does not exist.
func (s *Store) ValueSize(key []byte) int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if rec := s.find(key); rec != nil {
		return len(rec.value())
	}
	return 0
}

// View returns an immutable copy of the current state in constant time. Afterwards, the
// first write to each key allocates a new record and copies its path in the tree.
func (s *Store) View() *View {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.view == nil {
		s.view = &View{tree: s.tree.copy(), state: s.state(), membership: s.membership, sessions: s.sessions.copy()}
		s.shown, s.allocator.group = s.revision, nil
	}
	return s.view
}

// Restore replaces the state with that of v. It takes time in proportion to the number of
// keys, but holds the lock only for a moment. Earlier views stay valid.
func (s *Store) Restore(v *View) {
	tree, sessions := v.copy()
	sessions.index()
	index, usage := newIndex(s.hasher, tree)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tree, s.index, s.usage, s.allocator, s.shown = tree, index, usage, allocator{}, v.state.Revision
	s.view, s.membership = nil, v.membership
	s.sessions = sessions
	s.revision, s.applied, s.term = v.state.Revision, v.state.Index, v.state.Term
}
