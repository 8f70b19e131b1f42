package kv

import (
	"cmp"
	"iter"
	"slices"

	"github.com/tidwall/btree"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Session limits. They affect the results of commands, so all nodes must use the same values.
const (
	// maxSessions is the maximum number of open sessions.
	maxSessions = 10000

	// maxSessionResults is the maximum number of unacknowledged results in a session.
	maxSessionResults = 1024

	// maxSessionBytes limits the size of a session's unacknowledged results, as measured by
	// accountedSize, because a session must fit into one snapshot record. The last result may exceed
	// the limit, by up to 7 MiB for a batch of 65,536 steps.
	maxSessionBytes = 32 << 20

	// maxTotalSessionBytes limits the size of the unacknowledged results of all sessions together.
	maxTotalSessionBytes = 128 << 20

	// maxSessionTTL (146 years in nanoseconds) keeps the sum of the clock and a TTL from overflowing.
	maxSessionTTL = 1 << 62

	// expiryInterval is the time between two scans for expired sessions, in nanoseconds.
	expiryInterval = 1e9
)

// A sessionTable holds the client sessions, which make retried commands take effect exactly once
// (Ongaro, "Consensus: Bridging Theory and Practice", section 6.3). A session caches the result of
// each command until the client acknowledges it.
//
// The table has a logical clock that advances by the elapsed time in each entry's header, so a
// session expires at the same entry on every node. A leader measures the elapsed time only while it
// leads. Hence setting a wall clock cannot expire a session, and time without a leader does not
// count.
//
// The zero value is an empty table.
type sessionTable struct {
	byID   btree.Map[uint64, *session]
	lastID uint64 // the highest ID assigned so far
	clock  int64  // the sum of the elapsed times of all entries, in nanoseconds
	owner  *byte  // copy-on-write token; marks the sessions that no clone shares

	// resultBytes is the size of the cached results of all sessions. In a clone, it is zero until
	// countResultBytes is called.
	resultBytes int
}

// A session may be modified only by the table that has the same owner token. Any other table has to
// copy it first.
type session struct {
	owner        *byte
	id           uint64
	ttl          int64          // in nanoseconds
	lastActive   int64          // the table's clock at the session's last command
	acknowledged uint64         // the client has received all results before this sequence number
	results      []cachedResult // sorted by sequence number
	resultBytes  int            // the sum of the sizes in results
}

func (t *sessionTable) size() int { return t.byID.Len() }

// all iterates over the sessions in order of ID.
func (t *sessionTable) all() iter.Seq[*session] {
	return func(yield func(*session) bool) {
		t.byID.Scan(func(_ uint64, sess *session) bool { return yield(sess) })
	}
}

// clone copies the table in constant time. Afterward, both tables copy a session before modifying
// it.
func (t *sessionTable) clone() sessionTable {
	t.owner = new(byte)
	return sessionTable{byID: *t.byID.Copy(), lastID: t.lastID, clock: t.clock, owner: new(byte)}
}

// countResultBytes initializes resultBytes in a clone that is going to be modified.
func (t *sessionTable) countResultBytes() {
	for sess := range t.all() {
		t.resultBytes += sess.resultBytes
	}
}

// advanceClock adds the elapsed time of an entry to the clock and removes expired sessions.
func (t *sessionTable) advanceClock(elapsed int64) {
	before := t.clock
	t.clock += elapsed
	if before/expiryInterval == t.clock/expiryInterval {
		return
	}
	for _, sess := range slices.Collect(t.all()) {
		if sess.lastActive+sess.ttl < t.clock {
			t.remove(sess)
		}
	}
}

// mutable returns sess if the table owns it. Otherwise it replaces sess with a copy and returns
// that.
func (t *sessionTable) mutable(sess *session) *session {
	if sess.owner == t.owner {
		return sess
	}
	owned := *sess
	owned.owner = t.owner
	owned.results = slices.Clone(sess.results)
	t.byID.Set(owned.id, &owned)
	return &owned
}

func (t *sessionTable) remove(sess *session) {
	t.byID.Delete(sess.id)
	t.resultBytes -= sess.resultBytes
}

// open starts a session and returns its ID. If the table is full, it evicts the least recently used
// session.
func (t *sessionTable) open(ttl int64) uint64 {
	if t.size() >= maxSessions {
		var oldest *session
		for sess := range t.all() {
			if oldest == nil || sess.lastActive < oldest.lastActive {
				oldest = sess
			}
		}
		t.remove(oldest)
	}

	t.lastID++
	t.byID.Set(t.lastID, &session{
		owner:        t.owner,
		id:           t.lastID,
		ttl:          min(max(ttl, 0), maxSessionTTL),
		lastActive:   t.clock,
		acknowledged: 1,
	})
	return t.lastID
}

// renew marks a session as active and returns it for modification. It returns nil if the session
// does not exist.
func (t *sessionTable) renew(id uint64) *session {
	sess, ok := t.byID.Get(id)
	if !ok {
		return nil
	}
	sess = t.mutable(sess)
	sess.lastActive = t.clock
	return sess
}

// isFull reports whether a limit prevents sess from caching another result.
func (t *sessionTable) isFull(sess *session) bool {
	sessionFull := len(sess.results) >= maxSessionResults || sess.resultBytes >= maxSessionBytes
	return sessionFull || t.resultBytes >= maxTotalSessionBytes
}

// cacheResult inserts the result of a command into sess.results at the given position.
func (t *sessionTable) cacheResult(sess *session, position int, sequence uint64, result *kvv1.StoredResult) {
	cached := newCachedResult(sequence, result)
	sess.results = slices.Insert(sess.results, position, cached)
	t.addResultBytes(sess, cached.size)
}

// acknowledge drops the cached results whose sequence numbers are below acknowledged.
func (t *sessionTable) acknowledge(sess *session, acknowledged uint64) {
	if acknowledged <= sess.acknowledged {
		return
	}
	sess.acknowledged = acknowledged

	var count, freed int
	for count < len(sess.results) && sess.results[count].sequence < acknowledged {
		freed += sess.results[count].size
		count++
	}
	sess.results = slices.Delete(sess.results, 0, count)
	t.addResultBytes(sess, -freed)
}

func (t *sessionTable) addResultBytes(sess *session, delta int) {
	sess.resultBytes += delta
	t.resultBytes += delta
}

// applyInSession applies a command that opens a session or belongs to one.
func (s *Store) applyInSession(c *Command, index uint64, r *Result) {
	r.Revision = s.revision
	r.Index = index
	r.Succeeded = true
	if c.Kind == KindOpenSession {
		r.SessionID = s.sessions.open(c.SessionTTL)
		return
	}

	sess := s.sessions.renew(c.SessionID)
	if sess == nil {
		if c.Kind != KindCloseSession { // closing a session is idempotent
			r.reject(RejectedSessionExpired)
		}
		return
	}
	switch c.Kind {
	case KindCloseSession:
		s.sessions.remove(sess)
	case KindRenewSession:
		s.sessions.acknowledge(sess, c.SessionAcknowledged)
	case KindPut, KindDelete, KindCompareAndSwap, KindBatch, KindGet, KindOpenSession:
		s.sessions.acknowledge(sess, c.SessionAcknowledged)
		s.applyOnce(sess, c, index, r)
	}
}

// applyOnce applies a command and caches its result. If the command is a retry, it returns the
// cached result instead.
func (s *Store) applyOnce(sess *session, c *Command, index uint64, r *Result) {
	bySequence := func(cached cachedResult, sequence uint64) int { return cmp.Compare(cached.sequence, sequence) }
	position, isRetry := slices.BinarySearchFunc(sess.results, c.SessionSequence, bySequence)
	switch {
	case isRetry:
		*r = resultFromProto(sess.results[position].result)
	case c.SessionSequence < sess.acknowledged:
		r.reject(RejectedAcknowledged)
	case s.sessions.isFull(sess):
		r.reject(RejectedSessionFull)
	default:
		*r = Result{}
		s.applyCommand(c, index, r)
		s.sessions.cacheResult(sess, position, c.SessionSequence, r.toStored())
	}
}

func (r *Result) reject(reason Rejection) {
	r.Rejection = reason
	r.Succeeded = false
}

// toProto converts the session to its representation in a snapshot.
func (s *session) toProto() *kvv1.Session {
	m := &kvv1.Session{
		Id:           s.id,
		TtlNanos:     uint64(s.ttl),
		ActiveNanos:  uint64(s.lastActive),
		Acknowledged: s.acknowledged,
	}
	for _, cached := range s.results {
		m.Responses = append(m.Responses, &kvv1.SessionResponse{Sequence: cached.sequence, Result: cached.result})
	}
	return m
}

func sessionFromProto(m *kvv1.Session) *session {
	sess := &session{
		id:           m.GetId(),
		ttl:          int64(m.GetTtlNanos()),
		lastActive:   int64(m.GetActiveNanos()),
		acknowledged: m.GetAcknowledged(),
	}
	for _, stored := range m.GetResponses() {
		cached := newCachedResult(stored.GetSequence(), stored.GetResult())
		sess.results = append(sess.results, cached)
		sess.resultBytes += cached.size
	}
	return sess
}
