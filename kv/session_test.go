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

// applyAt applies an entry at a time of the sessions' clock, which can't go back. Times are in
// seconds, also those of sessions to be opened.
func applyAt(t testing.TB, s *Store, clock int64, commands ...Command) []Result {
	t.Helper()
	elapsed := max(0, clock*expiryInterval-s.sessions.clock)
	commands = slices.Clone(commands)
	for i := range commands {
		commands[i].SessionTTL *= expiryInterval
	}
	results, err := s.Apply(s.State().Index+1, 1, encode(elapsed, commands...), nil)
	require.NoError(t, err)
	return results
}

func openSession(t testing.TB, s *Store, clock, ttl int64) uint64 {
	t.Helper()
	r := applyAt(t, s, clock, Command{Kind: KindOpenSession, SessionTTL: ttl})[0]
	require.NotEqualValues(t, 0, r.SessionID, "no session: %+v", r)
	require.EqualValues(t, 0, r.Rejection, "no session: %+v", r)
	return r.SessionID
}

func inSession(c Command, id, sequence, acknowledged uint64) Command {
	c.SessionID, c.SessionSequence, c.SessionAcknowledged = id, sequence, acknowledged
	return c
}

func TestACommandThatComesTwiceIsAppliedOnce(t *testing.T) {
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
			again := applyAt(t, s, 1, inSession(commands[i], id, uint64(i)+1, 1))[0]
			want := describe(&first[i])
			if i == len(commands)-1 {
				if !again.Steps[1].ValueOmitted || again.Steps[1].Value != nil {
					t.Errorf("an answer keeps a value of %d bytes", len(again.Steps[1].Value))
				}
				again.Steps = slices.Clone(again.Steps) // shared with the store
				again.Steps[1].Value = []byte(long)
			}
			got := describe(&again)
			assert.Equal(t, want, got, "round %d, command %d: answered %s, at first %s", round, i, got, want)
		}
		s = restored(t, s) // the same holds after a snapshot
	}
	now := s.State().Revision
	assert.Equal(t, revision, now, "commands that came again moved the revision from %d to %d", revision, now)
}

func TestSessionRefusals(t *testing.T) {
	s := NewStore()
	id := openSession(t, s, 0, 100)
	for _, c := range []struct {
		what    string
		clock   int64
		command Command
		want    Rejection
	}{
		{"in time", 100, inSession(put("a", "1"), id, 1, 1), 0},
		{"acknowledged", 100, inSession(put("a", "2"), id, 2, 2), 0},
		{"answer was acknowledged", 100, inSession(put("a", "1"), id, 1, 1), RejectedAcknowledged},
		{"nobody's", 100, inSession(put("a", "1"), id+1, 1, 1), RejectedSessionExpired},
		{"kept", 150, inSession(Command{Kind: KindRenewSession}, id, 0, 0), 0},
		{"at its end", 250, inSession(put("a", "3"), id, 3, 2), 0},
		{"once more", 250, inSession(put("a", "4"), id, 4, 2), 0},
		{"after its end", 351, inSession(put("a", "5"), id, 5, 2), RejectedSessionExpired},
		{"repeated after its end", 351, inSession(put("a", "4"), id, 4, 2), RejectedSessionExpired},
		{"kept after its end", 351, inSession(Command{Kind: KindRenewSession}, id, 0, 0), RejectedSessionExpired},
		{"closed after its end", 351, inSession(Command{Kind: KindCloseSession}, id, 0, 0), 0},
	} {
		if r := applyAt(t, s, c.clock, c.command)[0]; r.Rejection != c.want || r.Succeeded == (c.want != 0) {
			t.Errorf("%s: refusal %d, succeeded %v; want %d", c.what, r.Rejection, r.Succeeded, c.want)
		}
	}
	it, _, _ := s.Get([]byte("a"))
	assert.EqualValues(t, 4, it.Version, "key a was written %d times, want 4", it.Version)
}

func TestSessionsAreBounded(t *testing.T) {
	s := NewStore()
	id := openSession(t, s, 0, 100)
	for i := range uint64(MaxSessionResponses) {
		applyAt(t, s, 0, inSession(put("a", "1"), id, i+1, 1))
	}
	next := inSession(put("b", "1"), id, MaxSessionResponses+1, 1)
	r := applyAt(t, s, 0, next)[0]
	assert.Equal(t, RejectedSessionFull, r.Rejection, "refusal %d for answer %d", r.Rejection, MaxSessionResponses+1)
	_, _, found := s.Get([]byte("b"))
	assert.False(t, found, "a refused command was applied")
	next.SessionAcknowledged = 2
	if r := applyAt(t, s, 0, next)[0]; r.Rejection != 0 {
		t.Errorf("refusal %d after an answer was acknowledged", r.Rejection)
	}
	for s.sessions.size() < maxSessions {
		openSession(t, s, 0, 1)
	}
	applyAt(t, s, 1, inSession(Command{Kind: KindRenewSession}, id, 0, 0))
	openSession(t, s, 1, 1) // the longest unused one makes room
	assert.Equal(t, maxSessions, s.sessions.size())
	applyAt(t, s, 50)
	n := s.sessions.size()
	assert.Equal(t, 1, n, "%d sessions are left, want the one whose time is not over", n)
}

// largeBatch returns the largest batch that a node accepts. Its answer takes the most
// memory in a session.
func largeBatch() Command {
	steps := make([]Command, 65536)
	for i := range steps {
		steps[i] = put("k", "")
	}
	return Command{Kind: KindBatch, Steps: steps}
}

// A session without acknowledgements must not outgrow a snapshot record. Otherwise no
// node could save or send its state.
func TestAnswersOfASessionAreBoundedInBytes(t *testing.T) {
	testutil.SkipIfShort(t)
	s := NewStore()
	id := openSession(t, s, 0, 100)
	batch, sequence := largeBatch(), uint64(1)
	for ; sequence < 10; sequence++ {
		if r := applyAt(t, s, 0, inSession(batch, id, sequence, 0))[0]; r.Rejection == RejectedSessionFull {
			break
		}
	}
	applied := sequence - 1
	if it, _, _ := s.Get([]byte("k")); it.Version != 65536*applied || applied == 9 {
		t.Fatalf("%d batches were answered, the key was written %d times", applied, it.Version)
	}
	v, _ := s.sessions.byID.Get(id)
	if n := proto.Size(v.toProto()); n > v.resultBytes || v.resultBytes > maxSnapshotRecordSize {
		t.Errorf("a record of %d bytes counts for %d, a record may have %d", n, v.resultBytes, maxSnapshotRecordSize)
	}
	s = restored(t, s)
	r := applyAt(t, s, 0, inSession(put("a", "1"), id, sequence, 0))[0]
	assert.Equal(t, RejectedSessionFull, r.Rejection, "refusal %d after a snapshot", r.Rejection)
	if r := applyAt(t, s, 0, inSession(batch, id, 1, 0))[0]; r.Rejection != 0 || len(r.Steps) != 65536 {
		t.Errorf("what came twice is answered by refusal %d, %d steps", r.Rejection, len(r.Steps))
	}
	if r := applyAt(t, s, 0, inSession(put("a", "1"), id, sequence, 2))[0]; r.Rejection != 0 {
		t.Errorf("refusal %d after an answer was acknowledged", r.Rejection)
	}
}

func TestAnswersOfAllSessionsAreBoundedInBytes(t *testing.T) {
	testutil.SkipIfShort(t)
	s := NewStore()
	apply(t, s, put("k", string(make([]byte, maxCachedValueBytes))))
	commands := make([]Command, MaxSessionResponses)
	var ids []uint64
	for refused := false; !refused; {
		if len(ids) > 50 {
			t.Fatalf("%d sessions keep answers of %d bytes", len(ids), s.sessions.resultBytes)
		}
		id := openSession(t, s, 0, int64(len(ids)))
		ids = append(ids, id)
		for i := range commands { // each swap fails and returns the value
			commands[i] = inSession(Command{Kind: KindCompareAndSwap, Key: []byte("k")}, id, uint64(i)+1, 0)
		}
		refused = applyAt(t, s, 0, commands...)[MaxSessionResponses-1].Rejection == RejectedSessionFull
	}
	idle := openSession(t, s, 0, 1000)
	next := inSession(put("a", "1"), idle, 1, 0)
	if r := applyAt(t, s, 0, next)[0]; r.Rejection != RejectedSessionFull {
		t.Errorf("refusal %d with answers of %d bytes", r.Rejection, s.sessions.resultBytes)
	}
	s = restored(t, s)
	r := applyAt(t, s, 0, next)[0]
	assert.Equal(t, RejectedSessionFull, r.Rejection, "refusal %d after a snapshot", r.Rejection)
	applyAt(t, s, 0, inSession(Command{Kind: KindCloseSession}, ids[0], 0, 0))
	if r := applyAt(t, s, 0, next)[0]; r.Rejection != 0 {
		t.Errorf("refusal %d after a session was closed", r.Rejection)
	}
	applyAt(t, s, int64(len(ids)))
	n := s.sessions.resultBytes
	assert.Less(t, n, 2*resultOverhead, "answers of %d bytes are counted, one is left", n)
	applyAt(t, s, 0, inSession(Command{Kind: KindRenewSession}, idle, 0, 2))
	assert.Zero(t, s.sessions.resultBytes)
}

// restored returns a copy of a store, made through a snapshot.
func restored(t testing.TB, s *Store) *Store {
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

// Each command of a session is applied once, however often and in whatever order it
// arrives. Views and snapshots in between change nothing, and all stores agree.
func TestSessionsAreExactlyOnce(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		one, two := NewStore(), NewStore()
		type sent struct {
			command Command
			answer  string
		}
		var ids []uint64
		history := map[uint64][]sent{} // by session; sequence numbers start at 1
		acknowledged := map[uint64]uint64{}
		writes := map[string]uint64{}
		clock := int64(1000)
		both := func(c Command) Result {
			a := applyAt(t, one, clock, c)[0]
			b := applyAt(t, two, clock, c)[0]
			require.Equal(rt, describe(&b), describe(&a), "stores answer differently: %+v, %+v", a, b)
			require.Equal(rt, b.Rejection, a.Rejection, "stores answer differently: %+v, %+v", a, b)
			require.Equal(rt, b.SessionID, a.SessionID, "stores answer differently: %+v, %+v", a, b)
			return a
		}
		for range rapid.IntRange(1, 60).Draw(rt, "steps") {
			clock += rapid.Int64Range(0, 10).Draw(rt, "clock")
			switch action := rapid.IntRange(0, 9).Draw(rt, "action"); {
			case action == 0 || len(ids) == 0:
				r := both(Command{Kind: KindOpenSession, SessionTTL: rapid.Int64Range(0, 200).Draw(rt, "ttl")})
				ids = append(ids, r.SessionID)
				acknowledged[r.SessionID] = 1
			case action == 1:
				two = restored(t, two)
			case action == 2:
				two.View() // makes the sessions shared, so that changes must copy them
			default:
				id := rapid.SampledFrom(ids).Draw(rt, "session")
				h := history[id]
				sequence := uint64(rapid.IntRange(1, len(h)+1).Draw(rt, "sequence"))
				fresh := sequence == uint64(len(h))+1
				if fresh {
					key := strconv.Itoa(rapid.IntRange(0, 3).Draw(rt, "key"))
					h = append(h, sent{command: put(key, fmt.Sprint(sequence))})
				}
				if rapid.Bool().Draw(rt, "acknowledge") {
					acknowledged[id] = max(acknowledged[id], sequence)
				}
				x := &h[sequence-1]
				history[id] = h
				r := both(inSession(x.command, id, sequence, acknowledged[id]))
				switch {
				case r.Rejection == RejectedSessionExpired:
				case r.Rejection == RejectedAcknowledged:
					if sequence >= acknowledged[id] {
						rt.Fatalf("command %d refused, acknowledged are those before %d", sequence, acknowledged[id])
					}
				case r.Rejection != 0:
					rt.Fatalf("refusal %d", r.Rejection)
				case x.answer == "":
					writes[string(x.command.Key)]++
					x.answer = describe(&r)
				case describe(&r) != x.answer:
					rt.Fatalf("command %d of session %d was answered %s, then %s", sequence, id, x.answer, describe(&r))
				}
			}
			require.Equal(rt, two.View().Hash(), one.View().Hash(), "stores differ at index %d", one.State().Index)
			a, b := one.sessions.resultBytes, two.sessions.resultBytes
			require.Equal(rt, b, a, "answers count for %d bytes, and for %d", a, b)
		}
		for key, n := range writes {
			it, _, _ := one.Get([]byte(key))
			require.Equal(rt, n, it.Version, "key %s was written %d times by %d commands", key, it.Version, n)
		}
	})
}

// Views are isolated from later commands of their sessions. So are stores restored from a
// view, in both directions.
func TestSessionsOfAViewStayAsTheyWere(t *testing.T) {
	s := NewStore()
	id := openSession(t, s, 0, 100)
	applyAt(t, s, 1, inSession(put("a", "1"), id, 1, 1))
	view := s.View()
	records := func(v *View) []byte {
		var b bytes.Buffer
		require.NoError(t, WriteSnapshot(&b, v))
		return b.Bytes()
	}
	want := records(view)
	twin := NewStore()
	twin.Restore(view)
	applyAt(t, s, 2, inSession(put("a", "2"), id, 2, 2))
	applyAt(t, twin, 2, inSession(put("b", "3"), id, 2, 1))
	assert.True(t, bytes.Equal(records(view), want), "the view changed")
	for name, store := range map[string]*Store{"the store": s, "its twin": twin} {
		r := applyAt(t, store, 3, inSession(put("c", "4"), id, 2, 1))[0]
		require.EqualValues(t, 0, r.Rejection, "%s answers what came twice with %+v", name, r)
		require.Less(t, r.Index, store.State().Index, "%s answers what came twice with %+v", name, r)
	}
	assert.Zero(t, applyAt(t, twin, 3, inSession(put("c", "4"), id, 1, 1))[0].Rejection)
}
