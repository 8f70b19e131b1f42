package kv

import (
	"bytes"
	"fmt"
	"slices"
)

// A change holds the record of a key before and after an operation, where nil means that the key
// does not exist. The zero value stands for an operation that modified nothing.
type change struct{ before, after *record }

func (c change) modified() bool { return c.before != nil || c.after != nil }

// Apply applies the normal entry with the given index and term. It appends one [Result] per command
// to results and returns the extended slice. An entry without data, such as the one that a new
// leader appends, only advances the applied index. A [Chunk] has a result only if it is the last of
// its command.
//
// The store may retain parts of data, so the caller must not modify it afterward.
//
// Apply fails if the entry is malformed or has already been applied. Some of its commands may have
// taken effect by then, so the store must not be used after an error. A compare-and-swap mismatch
// or a rejected command is not an error; it is reported in the command's Result.
func (s *Store) Apply(index, term uint64, data []byte, results []Result) ([]Result, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.view = nil

	if len(data) == 0 {
		if index > s.appliedIndex {
			s.enterTerm(term)
			s.appliedIndex = index
			s.appliedTerm = term
			s.size.Store(s.maxSnapshotSizeLocked())
		}
		return results, nil
	}
	if index <= s.appliedIndex {
		return results, fmt.Errorf("entry %d was already applied: the store is at index %d", index, s.appliedIndex)
	}

	defer s.decoder.release()
	if err := s.decoder.reset(data); err != nil {
		return results, fmt.Errorf("entry %d: %w", index, err)
	}
	s.sessions.advanceClock(s.decoder.elapsed)
	s.enterTerm(term)
	if s.decoder.hasChunk {
		if err := s.applyChunk(); err != nil {
			return results, fmt.Errorf("entry %d: %w", index, err)
		}
	}

	var keys [prefetchWindow][]byte
	for i := 0; ; i++ {
		if i%prefetchWindow == 0 {
			s.prefetchSink += s.index.prefetch(s.decoder.peekKeys(keys[:0]))
		}
		c, err := s.decoder.next()
		if err != nil {
			return results, fmt.Errorf("entry %d: %w", index, err)
		}
		if c == nil {
			break
		}

		results = append(results, Result{})
		r := &results[len(results)-1]
		if c.SessionID != 0 || c.Kind >= KindOpenSession {
			s.applyInSession(c, index, r)
		} else {
			s.applyCommand(c, index, r)
		}
	}

	s.compactGroups()
	s.size.Store(s.maxSnapshotSizeLocked())
	s.appliedIndex = index
	s.appliedTerm = term
	return results, nil
}

// applyCommand applies a command and increments the revision if the command modified the store.
func (s *Store) applyCommand(c *Command, index uint64, r *Result) {
	if c.Kind == KindBatch {
		s.applyBatch(c, index, r)
		return
	}
	if ch := s.applyStep(c, s.revision+1, r, false); ch.modified() {
		s.revision++
	}
	r.Revision = s.revision
	r.Index = index
}

// applyBatch applies all steps in order, or none of them if a compare-and-swap fails.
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
	clear(s.undo) // let the replaced records be garbage collected

	r.Revision = s.revision
	r.Index = index
	for i := range r.Steps {
		r.Steps[i].Revision = s.revision
		r.Steps[i].Index = index
	}
}

// rollback undoes the writes of a failed batch in reverse order and clears their results. It
// preserves the results of the reads and of the failed compare-and-swap.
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

// applyStep applies a single-key operation, which is either a command or a step of a batch. A write
// gets the given revision. If undoable is true, the old record is left intact for a rollback.
func (s *Store) applyStep(c *Command, revision uint64, r *Result, undoable bool) change {
	before := s.find(c.Key)
	switch c.Kind {
	case KindPut:
		return s.put(c, revision, r, before, undoable)
	case KindDelete:
		r.Found = before != nil
		r.Succeeded = true
		if before != nil {
			s.remove(c.Key)
		}
		return change{before: before}
	case KindCompareAndSwap:
		if !matchesExpectation(c, before) {
			r.setItem(before)
			return change{}
		}
		return s.put(c, revision, r, before, undoable)
	case KindGet:
		r.setItem(before)
		r.Succeeded = true
		return change{}
	case KindBatch, KindOpenSession, KindRenewSession, KindCloseSession:
	}
	panic(fmt.Sprintf("kv: the decoder accepted a step of invalid kind %d", c.Kind))
}

// matchesExpectation reports whether the compare-and-swap c succeeds for the key's current record,
// which is nil if the key does not exist.
func matchesExpectation(c *Command, current *record) bool {
	if current == nil {
		return c.ExpectAbsent
	}
	return !c.ExpectAbsent && bytes.Equal(current.value(), c.Expect)
}

// put writes c.Value to c.Key. before is the key's current record, or nil.
func (s *Store) put(c *Command, revision uint64, r *Result, before *record, undoable bool) change {
	after := before
	isMutable := before != nil && before.modRevision > s.viewRevision && !undoable
	if isMutable && before.tryOverwrite(c.Value) {
		s.usage.bytes -= after.snapshotSize()
		after.version++
		after.modRevision = revision
		s.usage.bytes += after.snapshotSize()
	} else {
		after = s.allocator.newRecord(c.Key, c.Value, s.decoder.entrySize)
		after.createRevision = revision
		after.modRevision = revision
		after.version = 1
		if before != nil {
			after.createRevision = before.createRevision
			after.version = before.version + 1
		}
		s.set(after)
	}

	r.CreateRevision = after.createRevision
	r.ModRevision = after.modRevision
	r.Version = after.version
	r.Succeeded = true
	return change{before: before, after: after}
}

// setItem fills in the result from a record that was read. It does nothing if rec is nil.
func (r *Result) setItem(rec *record) {
	if rec == nil {
		return
	}
	r.Found = true
	r.Value = rec.stableValue()
	r.Version = rec.version
	r.CreateRevision = rec.createRevision
	r.ModRevision = rec.modRevision
}
