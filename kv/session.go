package kv

import (
	"cmp"
	"iter"
	"slices"

	"github.com/tidwall/btree"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Rejection says why the store did not apply a command of a session.
type Rejection uint8

// RejectedSessionFull guarantees that the command was never applied. After the other refusals,
// an earlier attempt may have been.
const (
	// RejectedSessionExpired means that the session has ended and its answers are gone.
	RejectedSessionExpired Rejection = iota + 1
	// RejectedAcknowledged means that the client has already acknowledged the answer.
	RejectedAcknowledged
	// RejectedSessionFull means that the unacknowledged answers are too many or too large.
	RejectedSessionFull
)

// Session limits. They are part of the state machine, so all nodes must agree on them.
const (
	// maxSessions is the maximum number of open sessions.
	maxSessions = 10000
	// MaxSessionResponses is the maximum number of unacknowledged answers in a session.
	MaxSessionResponses = 1024
	// maxSessionBytes limits the unacknowledged answers of a session, measured by
	// storedBytes. The last answer may exceed it, by up to 7 MiB for a batch of 65,536
	// steps. A session must fit into one snapshot record.
	maxSessionBytes = 32 << 20
	// maxTotalSessionBytes limits the answers of all sessions together.
	maxTotalSessionBytes = 128 << 20
	// resultOverhead is the memory that a result takes without its value. Its snapshot is
	// smaller.
	resultOverhead = 112
	// maxCachedValueBytes limits the values in a kept answer. A larger answer is repeated
	// without its values.
	maxCachedValueBytes = 4 << 10
	// maxSessionTTL, 146 years, keeps the sum of a clock and a time to live from
	// overflowing.
	maxSessionTTL = 1 << 62
)

// sessionTable make repeated commands take effect once (Raft thesis, section 6.3). They keep
// each answer until the client acknowledges it. Entries say how much time has passed, so a
// session expires at the same entry on every node. Leaders measure that time while they
// lead. So no clock that is set can end a session, and time without a leader doesn't count.
// The zero value is ready to use.
type sessionTable struct {
	byID  btree.Map[uint64, *session]
	last  uint64 // highest id
	clock int64  // sum of the times in entries, in nanoseconds
	owner *byte  // marks the sessions that no copy shares

	resultBytes int // of all answers; copies lack it until index
}

// A session is mutable only for the sessions with the same owner. Others copy it first.
type session struct {
	owner        *byte
	id           uint64
	ttl, active  int64
	acknowledged uint64
	answers      []answer // by ascending sequence
	resultBytes  int      // of the answers
}

type answer struct {
	sequence uint64
	bytes    int
	result   *kvv1.StoredResult // immutable
}

func (s *sessionTable) size() int { return s.byID.Len() }

// all iterates over the sessions by ascending id.
func (s *sessionTable) all() iter.Seq[*session] {
	return func(yield func(*session) bool) {
		s.byID.Scan(func(_ uint64, v *session) bool { return yield(v) })
	}
}

// copy takes constant time. Afterwards the original and the copy both copy a session before
// they change it.
func (s *sessionTable) copy() sessionTable {
	s.owner = new(byte)
	return sessionTable{byID: *s.byID.Copy(), last: s.last, clock: s.clock, owner: new(byte)}
}

// index prepares a copy for changes.
func (s *sessionTable) index() {
	for v := range s.all() {
		s.resultBytes += v.resultBytes
	}
}

// expiryInterval is the time between two searches for expired sessions, in nanoseconds.
const expiryInterval = 1e9

// advance adds the time of an entry and ends expired sessions.
func (s *sessionTable) advance(elapsed int64) {
	before := s.clock
	s.clock += elapsed
	if before/expiryInterval != s.clock/expiryInterval {
		for _, v := range slices.Collect(s.all()) {
			if v.active+v.ttl < s.clock {
				s.remove(v)
			}
		}
	}
}

// own returns v if it is mutable, and otherwise replaces it with a mutable copy.
func (s *sessionTable) own(v *session) *session {
	if v.owner == s.owner {
		return v
	}
	c := *v
	c.owner, c.answers = s.owner, slices.Clone(v.answers)
	s.byID.Set(c.id, &c)
	return &c
}

// remove ends a session.
func (s *sessionTable) remove(v *session) {
	s.byID.Delete(v.id)
	s.resultBytes -= v.resultBytes
}

// open starts a session and returns its id. If there are too many, the longest unused one makes
// room.
func (s *sessionTable) open(ttl int64) uint64 {
	if s.size() >= maxSessions {
		var unused *session
		for v := range s.all() {
			if unused == nil || v.active < unused.active {
				unused = v
			}
		}
		s.remove(unused)
	}
	s.last++
	v := &session{owner: s.owner, id: s.last, ttl: min(max(ttl, 0), maxSessionTTL), active: s.clock, acknowledged: 1}
	s.byID.Set(v.id, v)
	return v.id
}

// full reports whether there is no room for another answer in v.
func (s *sessionTable) full(v *session) bool {
	return len(v.answers) >= MaxSessionResponses || v.resultBytes >= maxSessionBytes || s.resultBytes >= maxTotalSessionBytes
}

// use renews a session and returns it for changes, or nil if it has ended.
func (s *sessionTable) use(id uint64) *session {
	v, ok := s.byID.Get(id)
	if !ok {
		return nil
	}
	v = s.own(v)
	v.active = s.clock
	return v
}

// applyInSession applies a command of a session at most once.
func (s *Store) applyInSession(c *Command, index uint64, r *Result) {
	r.Revision, r.Index, r.Succeeded = s.revision, index, true
	if c.Kind == KindOpenSession {
		r.SessionID = s.sessions.open(c.SessionTTL)
		return
	}
	v := s.sessions.use(c.SessionID)
	if v == nil {
		// Closing an ended session succeeds.
		if c.Kind != KindCloseSession {
			r.refuse(RejectedSessionExpired)
		}
		return
	}
	switch c.Kind {
	case KindCloseSession:
		s.sessions.remove(v)
	case KindRenewSession:
		s.sessions.forget(v, c.SessionAcknowledged)
	case KindPut, KindDelete, KindCompareAndSwap, KindBatch, KindGet, KindOpenSession:
		s.sessions.forget(v, c.SessionAcknowledged)
		s.once(v, c, index, r)
	}
}

// once applies a new command, or repeats the answer to a known one.
func (s *Store) once(v *session, c *Command, index uint64, r *Result) {
	at, known := slices.BinarySearchFunc(v.answers, c.SessionSequence, func(a answer, sequence uint64) int {
		return cmp.Compare(a.sequence, sequence)
	})
	switch {
	case known:
		*r = resultFromProto(v.answers[at].result)
	case c.SessionSequence < v.acknowledged:
		r.refuse(RejectedAcknowledged)
	case s.sessions.full(v):
		r.refuse(RejectedSessionFull)
	default:
		*r = Result{}
		s.applyCommand(c, index, r)
		s.sessions.keep(v, at, c.SessionSequence, r.stored())
	}
}

func (r *Result) refuse(why Rejection) { r.Rejection, r.Succeeded = why, false }

// keep stores the answer to a command at position at.
func (s *sessionTable) keep(v *session, at int, sequence uint64, r *kvv1.StoredResult) {
	n := storedBytes(r)
	v.answers = slices.Insert(v.answers, at, answer{sequence, n, r})
	s.count(v, n)
}

// count adds n to the bytes of the answers in v.
func (s *sessionTable) count(v *session, n int) {
	v.resultBytes += n
	s.resultBytes += n
}

// forget drops the acknowledged answers.
func (s *sessionTable) forget(v *session, acknowledged uint64) {
	if acknowledged <= v.acknowledged {
		return
	}
	v.acknowledged = acknowledged
	n, freed := 0, 0
	for n < len(v.answers) && v.answers[n].sequence < acknowledged {
		freed += v.answers[n].bytes
		n++
	}
	v.answers = slices.Delete(v.answers, 0, n)
	s.count(v, -freed)
}

// stored returns a copy to keep in a session. It omits large values and shares no memory
// with the store, which may overwrite it.
func (r *Result) stored() *kvv1.StoredResult {
	size := len(r.Value)
	for i := range r.Steps {
		size += len(r.Steps[i].Value)
	}
	return r.proto(size <= maxCachedValueBytes)
}

func (r *Result) proto(values bool) *kvv1.StoredResult {
	m := &kvv1.StoredResult{
		Revision: r.Revision, Index: r.Index,
		Version: r.Version, CreateRevision: r.CreateRevision, ModRevision: r.ModRevision,
		Found: r.Found, Succeeded: r.Succeeded, ValueOmitted: r.ValueOmitted,
	}
	if values {
		m.Value = slices.Clone(r.Value)
	} else if r.Value != nil {
		m.ValueOmitted = true
	}
	for i := range r.Steps {
		m.Steps = append(m.Steps, r.Steps[i].proto(values))
	}
	return m
}

// storedBytes returns the accounted size of an answer. It is the same on every node, even
// after a snapshot.
func storedBytes(m *kvv1.StoredResult) int {
	n := resultOverhead + len(m.GetValue())
	for _, step := range m.GetSteps() {
		n += storedBytes(step)
	}
	return n
}

// toProto encodes the session for a snapshot.
func (v *session) toProto() *kvv1.Session {
	m := &kvv1.Session{
		Id: v.id, TtlNanos: uint64(v.ttl), ActiveNanos: uint64(v.active), Acknowledged: v.acknowledged,
	}
	for i := range v.answers {
		m.Responses = append(m.Responses, &kvv1.SessionResponse{
			Sequence: v.answers[i].sequence, Result: v.answers[i].result,
		})
	}
	return m
}

func sessionFromProto(m *kvv1.Session) *session {
	v := &session{
		id: m.GetId(), ttl: int64(m.GetTtlNanos()), active: int64(m.GetActiveNanos()), acknowledged: m.GetAcknowledged(),
	}
	for _, a := range m.GetResponses() {
		n := storedBytes(a.GetResult())
		v.answers = append(v.answers, answer{a.GetSequence(), n, a.GetResult()})
		v.resultBytes += n
	}
	return v
}

func resultFromProto(m *kvv1.StoredResult) Result {
	r := Result{
		Revision: m.GetRevision(), Index: m.GetIndex(),
		Version: m.GetVersion(), CreateRevision: m.GetCreateRevision(), ModRevision: m.GetModRevision(),
		Value: m.GetValue(), Found: m.GetFound(), Succeeded: m.GetSucceeded(), ValueOmitted: m.GetValueOmitted(),
	}
	if steps := m.GetSteps(); len(steps) > 0 {
		r.Steps = make([]Result, len(steps))
		for i := range steps {
			r.Steps[i] = resultFromProto(steps[i])
		}
	}
	return r
}
