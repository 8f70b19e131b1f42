package kv

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"raftlab/internal/testutil"
)

// applyAt applies an entry at the given time on the session clock, which never goes backward. The
// time and the TTLs in commands are in seconds.
func applyAt(t testing.TB, s *Store, clock int64, commands ...Command) []Result {
	t.Helper()
	elapsed := max(0, clock*expiryInterval-s.sessions.clock)
	commands = slices.Clone(commands)
	for i := range commands {
		commands[i].SessionTTL *= expiryInterval
	}
	results, err := s.Apply(s.State().Index+1, 1, encodeEntry(elapsed, commands...), nil)
	require.NoError(t, err)
	return results
}

func openSession(t testing.TB, s *Store, clock, ttl int64) uint64 {
	t.Helper()
	r := applyAt(t, s, clock, Command{Kind: KindOpenSession, SessionTTL: ttl})[0]
	require.NotEqualValues(t, 0, r.SessionID, "failed to open a session: %+v", r)
	require.EqualValues(t, 0, r.Rejection, "failed to open a session: %+v", r)
	return r.SessionID
}

func inSession(c Command, id, sequence, acknowledged uint64) Command {
	c.SessionID = id
	c.SessionSequence = sequence
	c.SessionAcknowledged = acknowledged
	return c
}

func TestRetriedCommandIsAppliedOnce(t *testing.T) {
	s := NewStore()
	id := openSession(t, s, 0, 100)
	swap := func(expect, value string) Command {
		return Command{Kind: KindCompareAndSwap, Key: []byte("swap"), Expect: []byte(expect), Value: []byte(value)}
	}
	long := string(bytes.Repeat([]byte("x"), maxCachedValueBytes+1))
	apply(t, s, put("swap", "present"), put("long", long))
	commands := []Command{
		put("a", "1"),
		{Kind: KindDelete, Key: []byte("a")},
		swap("something else", "new"),
		swap("present", "new"),
		{Kind: KindBatch, Steps: []Command{put("b", "1"), {Kind: KindGet, Key: []byte("swap")}}},
		{Kind: KindBatch, Steps: []Command{put("b", "2"), {Kind: KindGet, Key: []byte("long")}}},
	}
	var first []Result
	for i := range commands {
		first = append(first, applyAt(t, s, 1, inSession(commands[i], id, uint64(i)+1, 1))...)
	}
	revision := s.State().Revision
	for round := range 2 {
		for i := range commands {
			retried := applyAt(t, s, 1, inSession(commands[i], id, uint64(i)+1, 1))[0]
			want := formatResult(&first[i])
			if i == len(commands)-1 {
				if !retried.Steps[1].ValueOmitted || retried.Steps[1].Value != nil {
					t.Errorf("the cached result has a value of %d bytes", len(retried.Steps[1].Value))
				}
				retried.Steps = slices.Clone(retried.Steps) // shared with the store
				retried.Steps[1].Value = []byte(long)
			}
			got := formatResult(&retried)
			assert.Equal(t, want, got, "round %d, command %d", round, i)
		}
		s = restoreFromSnapshot(t, s) // the same holds after a snapshot
	}
	assert.Equal(t, revision, s.State().Revision, "retries must not change the revision")
}

func TestSessionRejections(t *testing.T) {
	s := NewStore()
	id := openSession(t, s, 0, 100)
	for _, c := range []struct {
		name    string
		clock   int64
		command Command
		want    Rejection
	}{
		{"before expiry", 100, inSession(put("a", "1"), id, 1, 1), 0},
		{"with an acknowledgment", 100, inSession(put("a", "2"), id, 2, 2), 0},
		{"retry of an acknowledged command", 100, inSession(put("a", "1"), id, 1, 1), RejectedAcknowledged},
		{"unknown session", 100, inSession(put("a", "1"), id+1, 1, 1), RejectedSessionExpired},
		{"renewal", 150, inSession(Command{Kind: KindRenewSession}, id, 0, 0), 0},
		{"at the moment of expiry", 250, inSession(put("a", "3"), id, 3, 2), 0},
		{"again at that moment", 250, inSession(put("a", "4"), id, 4, 2), 0},
		{"after expiry", 351, inSession(put("a", "5"), id, 5, 2), RejectedSessionExpired},
		{"retry after expiry", 351, inSession(put("a", "4"), id, 4, 2), RejectedSessionExpired},
		{"renewal after expiry", 351, inSession(Command{Kind: KindRenewSession}, id, 0, 0), RejectedSessionExpired},
		{"close after expiry", 351, inSession(Command{Kind: KindCloseSession}, id, 0, 0), 0},
	} {
		if r := applyAt(t, s, c.clock, c.command)[0]; r.Rejection != c.want || r.Succeeded == (c.want != 0) {
			t.Errorf("%s: got rejection %d, succeeded %v; want rejection %d", c.name, r.Rejection, r.Succeeded, c.want)
		}
	}
	item, _, _ := s.Get([]byte("a"))
	assert.EqualValues(t, 4, item.Version, "number of writes to the key")
}

func TestSessionsAreBounded(t *testing.T) {
	s := NewStore()
	id := openSession(t, s, 0, 100)
	for i := range uint64(maxSessionResults) {
		applyAt(t, s, 0, inSession(put("a", "1"), id, i+1, 1))
	}
	next := inSession(put("b", "1"), id, maxSessionResults+1, 1)
	r := applyAt(t, s, 0, next)[0]
	assert.Equal(t, RejectedSessionFull, r.Rejection, "one result more than the limit")
	_, _, found := s.Get([]byte("b"))
	assert.False(t, found, "a rejected command was applied")
	next.SessionAcknowledged = 2
	if r := applyAt(t, s, 0, next)[0]; r.Rejection != 0 {
		t.Errorf("got rejection %d after a result was acknowledged", r.Rejection)
	}
	for s.sessions.size() < maxSessions {
		openSession(t, s, 0, 1)
	}
	applyAt(t, s, 1, inSession(Command{Kind: KindRenewSession}, id, 0, 0))
	openSession(t, s, 1, 1) // evicts the least recently used session
	assert.Equal(t, maxSessions, s.sessions.size())
	applyAt(t, s, 50)
	assert.Equal(t, 1, s.sessions.size(), "only the session with the long TTL should remain")
}

// largeBatch returns the largest batch that a node accepts, whose result takes the most memory in a
// session.
func largeBatch() Command {
	steps := make([]Command, 65536)
	for i := range steps {
		steps[i] = put("k", "")
	}
	return Command{Kind: KindBatch, Steps: steps}
}

// A session whose client never acknowledges must not outgrow a snapshot record, or no node could
// save or send its state.
func TestSessionResultBytesAreBounded(t *testing.T) {
	testutil.SkipIfShort(t)
	s := NewStore()
	id := openSession(t, s, 0, 100)
	large := largeBatch()
	sequence := uint64(1)
	for ; sequence < 10; sequence++ {
		if r := applyAt(t, s, 0, inSession(large, id, sequence, 0))[0]; r.Rejection == RejectedSessionFull {
			break
		}
	}
	applied := sequence - 1
	if item, _, _ := s.Get([]byte("k")); item.Version != 65536*applied || applied == 9 {
		t.Fatalf("%d batches were accepted, and the key was written %d times", applied, item.Version)
	}
	v, _ := s.sessions.byID.Get(id)
	if n := proto.Size(v.toProto()); n > v.resultBytes || v.resultBytes > maxSnapshotRecordSize {
		t.Errorf("session is encoded in %d bytes and accounted as %d; the limit for a record is %d",
			n, v.resultBytes, maxSnapshotRecordSize)
	}
	s = restoreFromSnapshot(t, s)
	r := applyAt(t, s, 0, inSession(put("a", "1"), id, sequence, 0))[0]
	assert.Equal(t, RejectedSessionFull, r.Rejection, "after restoring a snapshot")
	if r := applyAt(t, s, 0, inSession(large, id, 1, 0))[0]; r.Rejection != 0 || len(r.Steps) != 65536 {
		t.Errorf("retry returned rejection %d and %d steps", r.Rejection, len(r.Steps))
	}
	if r := applyAt(t, s, 0, inSession(put("a", "1"), id, sequence, 2))[0]; r.Rejection != 0 {
		t.Errorf("got rejection %d after a result was acknowledged", r.Rejection)
	}
}

func TestTotalResultBytesAreBounded(t *testing.T) {
	testutil.SkipIfShort(t)
	s := NewStore()
	apply(t, s, put("k", string(make([]byte, maxCachedValueBytes))))
	commands := make([]Command, maxSessionResults)
	var ids []uint64
	for rejected := false; !rejected; {
		if len(ids) > 50 {
			t.Fatalf("%d sessions cache %d bytes of results", len(ids), s.sessions.resultBytes)
		}
		id := openSession(t, s, 0, int64(len(ids)))
		ids = append(ids, id)
		for i := range commands { // each swap fails and returns the value
			commands[i] = inSession(Command{Kind: KindCompareAndSwap, Key: []byte("k")}, id, uint64(i)+1, 0)
		}
		rejected = applyAt(t, s, 0, commands...)[maxSessionResults-1].Rejection == RejectedSessionFull
	}
	idle := openSession(t, s, 0, 1000)
	next := inSession(put("a", "1"), idle, 1, 0)
	if r := applyAt(t, s, 0, next)[0]; r.Rejection != RejectedSessionFull {
		t.Errorf("got rejection %d with %d bytes of cached results", r.Rejection, s.sessions.resultBytes)
	}
	s = restoreFromSnapshot(t, s)
	r := applyAt(t, s, 0, next)[0]
	assert.Equal(t, RejectedSessionFull, r.Rejection, "after restoring a snapshot")
	applyAt(t, s, 0, inSession(Command{Kind: KindCloseSession}, ids[0], 0, 0))
	if r := applyAt(t, s, 0, next)[0]; r.Rejection != 0 {
		t.Errorf("got rejection %d after a session was closed", r.Rejection)
	}
	applyAt(t, s, int64(len(ids)))
	n := s.sessions.resultBytes
	assert.Less(t, n, 2*resultOverhead, "only one result should be left")
	applyAt(t, s, 0, inSession(Command{Kind: KindRenewSession}, idle, 0, 2))
	assert.Zero(t, s.sessions.resultBytes)
}

// restoreFromSnapshot returns a copy of a store that was made by writing and decoding a snapshot.
func restoreFromSnapshot(t testing.TB, s *Store) *Store {
	t.Helper()
	var b bytes.Buffer
	require.NoError(t, WriteSnapshot(&b, s.View()))
	d := NewSnapshotDecoder()
	_, err := d.Write(b.Bytes())
	require.NoError(t, err)
	v, err := d.Finish()
	require.NoError(t, err)
	n := NewStore()
	n.Restore(v)
	return n
}

// Each command of a session is applied exactly once, however often and in whatever order it
// arrives. Views and snapshots in between make no difference, and all stores agree.
func TestSessionsAreExactlyOnce(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		one := NewStore()
		two := NewStore()
		type sentCommand struct {
			command     Command
			firstResult string
		}
		var ids []uint64
		history := map[uint64][]sentCommand{} // by session; sequence numbers start at 1
		acknowledged := map[uint64]uint64{}
		writes := map[string]uint64{}
		clock := int64(1000)
		applyToBoth := func(c Command) Result {
			a := applyAt(t, one, clock, c)[0]
			b := applyAt(t, two, clock, c)[0]
			require.Equal(rt, formatResult(&b), formatResult(&a), "the stores disagree")
			require.Equal(rt, b.Rejection, a.Rejection, "the stores disagree")
			require.Equal(rt, b.SessionID, a.SessionID, "the stores disagree")
			return a
		}
		for range rapid.IntRange(1, 60).Draw(rt, "steps") {
			clock += rapid.Int64Range(0, 10).Draw(rt, "clock")
			switch action := rapid.IntRange(0, 9).Draw(rt, "action"); {
			case action == 0 || len(ids) == 0:
				r := applyToBoth(Command{Kind: KindOpenSession, SessionTTL: rapid.Int64Range(0, 200).Draw(rt, "ttl")})
				ids = append(ids, r.SessionID)
				acknowledged[r.SessionID] = 1
			case action == 1:
				two = restoreFromSnapshot(t, two)
			case action == 2:
				two.View() // makes the sessions shared, so that changes must copy them
			default:
				id := rapid.SampledFrom(ids).Draw(rt, "session")
				h := history[id]
				sequence := uint64(rapid.IntRange(1, len(h)+1).Draw(rt, "sequence"))
				isNew := sequence == uint64(len(h))+1
				if isNew {
					key := strconv.Itoa(rapid.IntRange(0, 3).Draw(rt, "key"))
					h = append(h, sentCommand{command: put(key, fmt.Sprint(sequence))})
				}
				if rapid.Bool().Draw(rt, "acknowledge") {
					acknowledged[id] = max(acknowledged[id], sequence)
				}
				attempt := &h[sequence-1]
				history[id] = h
				r := applyToBoth(inSession(attempt.command, id, sequence, acknowledged[id]))
				switch {
				case r.Rejection == RejectedSessionExpired:
				case r.Rejection == RejectedAcknowledged:
					if sequence >= acknowledged[id] {
						rt.Fatalf("command %d was rejected, but only those before %d are acknowledged", sequence, acknowledged[id])
					}
				case r.Rejection != 0:
					rt.Fatalf("unexpected rejection %d", r.Rejection)
				case attempt.firstResult == "":
					writes[string(attempt.command.Key)]++
					attempt.firstResult = formatResult(&r)
				case formatResult(&r) != attempt.firstResult:
					rt.Fatalf("command %d of session %d returned %s, but its retry returned %s",
						sequence, id, attempt.firstResult, formatResult(&r))
				}
			}
			require.Equal(rt, two.View().Hash(), one.View().Hash(), "stores differ at index %d", one.State().Index)
			require.Equal(rt, two.sessions.resultBytes, one.sessions.resultBytes, "accounted size of the cached results")
		}
		for key, n := range writes {
			item, _, _ := one.Get([]byte(key))
			require.Equal(rt, n, item.Version, "key %s was written %d times by %d commands", key, item.Version, n)
		}
	})
}

// A view is isolated from later commands in its sessions. A store that was restored from the view
// and the original store are isolated from each other.
func TestViewIsolatesSessions(t *testing.T) {
	s := NewStore()
	id := openSession(t, s, 0, 100)
	applyAt(t, s, 1, inSession(put("a", "1"), id, 1, 1))
	view := s.View()
	serialize := func(v *View) []byte {
		var b bytes.Buffer
		require.NoError(t, WriteSnapshot(&b, v))
		return b.Bytes()
	}
	want := serialize(view)
	restored := NewStore()
	restored.Restore(view)
	applyAt(t, s, 2, inSession(put("a", "2"), id, 2, 2))
	applyAt(t, restored, 2, inSession(put("b", "3"), id, 2, 1))
	assert.True(t, bytes.Equal(serialize(view), want), "the view changed")
	for name, store := range map[string]*Store{"original store": s, "restored store": restored} {
		r := applyAt(t, store, 3, inSession(put("c", "4"), id, 2, 1))[0]
		require.EqualValues(t, 0, r.Rejection, "%s returned %+v for a retry", name, r)
		require.Less(t, r.Index, store.State().Index, "%s returned %+v for a retry", name, r)
	}
	assert.Zero(t, applyAt(t, restored, 3, inSession(put("c", "4"), id, 1, 1))[0].Rejection)
}
