package history

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"pgregory.net/rapid"

	"raftlab/bench/internal/load"
	"raftlab/internal/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// register is one key as a store has it.
type register struct {
	revision uint64
	value    []byte
}

// store is a target that is linearizable but for its fault, which befalls
// operations by chance.
type store struct {
	fault string

	mu       sync.Mutex
	random   *rand.Rand
	revision uint64
	keys     map[string]register
	before   map[string]register // each key as it was before its last write
}

// Faults of a store.
const (
	sound      = ""
	staleRead  = "stale read"
	lostWrite  = "lost write"
	twice      = "applied twice"
	otherValue = "another value"
	lostAnswer = "lost answer" // no fault: the client knows that it knows nothing
)

func (s *store) Open(context.Context, int) (load.Sender, error) { return (*sender)(s).Do, nil }

type sender store

func (s *sender) Do(_ context.Context, op *load.Op) load.Result {
	defer time.Sleep(50 * time.Microsecond) // others go on before this one returns
	s.mu.Lock()
	defer s.mu.Unlock()
	key := string(op.Key)
	now, chosen := s.keys[key], s.random.IntN(20) == 0
	befalls := func(fault string) bool { return chosen && s.fault == fault }
	if op.Kind == load.Get {
		if befalls(staleRead) {
			now = s.before[key]
		}
		if befalls(otherValue) && now.revision > 0 {
			now.value = []byte("never written")
		}
		return load.Result{ModRevision: now.revision, Found: now.revision > 0, Value: now.value}
	}
	written := register{s.revision + 1, bytes.Clone(op.Value)}
	s.revision++
	if befalls(lostAnswer) && s.random.IntN(2) == 0 {
		return load.Result{Err: errors.New("not applied, as far as only the store knows")}
	}
	if !befalls(lostWrite) {
		s.before[key], s.keys[key] = now, written
	}
	if befalls(twice) {
		s.revision++
		s.keys[key] = register{s.revision, written.value}
	}
	if befalls(lostAnswer) {
		return load.Result{Err: errors.New("applied, as far as only the store knows")}
	}
	return load.Result{ModRevision: written.revision}
}

// record drives a store that has this fault.
func record(t testing.TB, fault string, seed uint64) []load.History {
	s := &store{fault: fault, random: rand.New(rand.NewPCG(seed, 1)), keys: map[string]register{}, before: map[string]register{}}
	cfg := load.Config{
		Clients: 8, ReadRatio: 0.5, Keys: 16, ValueSize: 8,
		KeyDistribution: load.Uniform, Seed: seed, Duration: 300 * time.Millisecond, SampledKeys: 8,
	}
	r, err := load.Run(context.Background(), cfg, s, nil)
	require.NoError(t, err)
	return r.Histories
}

const enough = time.Minute

// Each way to break the promise is found; keeping it is not held against a store,
// whatever answers are lost.
func TestPower(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, fault := range []string{sound, lostAnswer, staleRead, lostWrite, twice, otherValue} {
		t.Run(fault, func(t *testing.T) {
			histories := record(t, fault, 7)
			r := Check(histories, enough)
			require.Equal(t, 8, r.Keys, "checked %+v", r)
			require.GreaterOrEqual(t, r.Operations, 50, "checked %+v", r)
			require.LessOrEqual(t, len(r.TimedOut), 0, "checked %+v", r)
			if broken := fault != sound && fault != lostAnswer; broken != (len(r.Violations) > 0) {
				t.Errorf("%d of %d histories are violated", len(r.Violations), r.Keys)
			}
			assert.Equal(t, (r.UnknownOutcomes > 0), (fault == lostAnswer), "%d without an answer", r.UnknownOutcomes)
		})
	}
}

// TestModel tells which single answers are possible after which operations.
func TestModel(t *testing.T) {
	put := func(call, ret time.Duration, revision, value uint64) load.Access {
		return load.Access{Kind: load.Put, Call: call, Return: ret, Revision: revision, ValueHash: value}
	}
	get := func(call, ret time.Duration, revision, value uint64) load.Access {
		return load.Access{Kind: load.Get, Call: call, Return: ret, Revision: revision, Found: revision > 0, ValueHash: value}
	}
	const none = load.NoRevision
	for name, c := range map[string]struct {
		accesses []load.Access
		cut      time.Duration // 0: none
		bad      bool
	}{
		"anything may have been there":    {accesses: []load.Access{get(1, 2, 9, 5), get(3, 4, 9, 5)}},
		"but one thing":                   {accesses: []load.Access{get(1, 2, 9, 5), get(3, 4, 8, 5)}, bad: true},
		"nothing was there":               {accesses: []load.Access{get(1, 2, 0, 0), put(3, 4, 1, 5), get(5, 6, 1, 5)}},
		"what was written is gone":        {accesses: []load.Access{put(1, 2, 1, 5), get(3, 4, 0, 0)}, bad: true},
		"revisions grow":                  {accesses: []load.Access{put(1, 2, 5, 1), put(3, 4, 4, 2)}, bad: true},
		"concurrent writes change places": {accesses: []load.Access{put(1, 9, 5, 1), put(3, 8, 4, 2), get(10, 11, 5, 1)}},
		"a revision has one write":        {accesses: []load.Access{put(1, 9, 5, 1), put(3, 8, 5, 2)}, bad: true},
		"unanswered, applied late":        {accesses: []load.Access{put(1, load.Never, 0, 1), put(2, 3, 4, 2), get(5, 6, 4, 2), get(7, 8, 9, 1)}},
		"unanswered, never applied":       {accesses: []load.Access{put(1, load.Never, 0, 1), put(2, 3, 4, 2), get(5, 6, 4, 2)}},
		"unanswered, then applied twice":  {accesses: []load.Access{get(-2, -1, 2, 3), put(1, load.Never, 0, 1), get(2, 3, 4, 1), put(4, 5, 6, 2), get(7, 8, 9, 1)}, bad: true},
		"the target tells no values":      {accesses: []load.Access{put(1, 2, 5, 1), get(3, 4, 5, 0)}},
		"a read from the future":          {accesses: []load.Access{get(1, 2, 5, 1), put(3, 4, 5, 1)}, bad: true},
		"after the cut others wrote":      {accesses: []load.Access{put(1, 2, 5, 1), get(3, 8, 7, 9)}, cut: 6},
		"not before it":                   {accesses: []load.Access{put(1, 2, 5, 1), get(3, 5, 7, 9)}, cut: 6, bad: true},
		"without revisions":               {accesses: []load.Access{get(-2, -1, none, 3), put(1, 9, none, 1), put(3, 8, none, 2), get(10, 11, none, 1), put(12, 13, none, 1), get(14, 15, none, 1)}},
		"an older value":                  {accesses: []load.Access{put(1, 2, none, 1), put(3, 4, none, 2), get(5, 6, none, 1)}, bad: true},
		"a value from nowhere":            {accesses: []load.Access{get(1, 2, 0, 0), get(3, 4, none, 1)}, bad: true},
	} {
		t.Run(name, func(t *testing.T) {
			h := load.History{Accesses: c.accesses, TruncatedAt: load.Never}
			if c.cut > 0 {
				h.TruncatedAt = c.cut
			}
			r := Check([]load.History{h}, enough)
			require.Equal(t, c.bad, (len(r.Violations) > 0), "found %+v", r)
			require.LessOrEqual(t, len(r.TimedOut), 0, "found %+v", r)
		})
	}
}

// Whatever a history of a sound store is cut to, it stays explained.
func TestCutIsSound(t *testing.T) {
	histories := record(t, lostAnswer, 3)
	rapid.Check(t, func(t *rapid.T) {
		h := histories[rapid.IntRange(0, len(histories)-1).Draw(t, "history")]
		n := rapid.IntRange(1, len(h.Accesses)-1).Draw(t, "kept")
		cut := h.Accesses[n].Call
		for _, a := range h.Accesses[n:] {
			cut = min(cut, a.Call)
		}
		h.Accesses, h.TruncatedAt = h.Accesses[:n], cut
		r := Check([]load.History{h}, enough)
		require.LessOrEqual(t, len(r.Violations), 0, "violated when cut to %d", n)
	})
}

// A history of one operation proves nothing, so it doesn't count.
func TestSingleOperation(t *testing.T) {
	all := []load.History{{TruncatedAt: load.Never}, {TruncatedAt: load.Never, Accesses: []load.Access{{Kind: load.Put, Call: 1, Return: 2, Revision: 1}}}}
	r := Check(all, enough)
	require.Equal(t, 0, r.Keys, "found %+v", r)
	require.Equal(t, 0, r.Operations, "found %+v", r)
}

// Without time nothing is said to be right.
func TestUndecided(t *testing.T) {
	histories := record(t, sound, 1)
	r := Check(histories, 0)
	require.Equal(t, len(histories), len(r.TimedOut), "found %+v", r)
	require.LessOrEqual(t, len(r.Violations), 0, "found %+v", r)
}

// The picture of a history that is wrong has all of it.
func TestPicture(t *testing.T) {
	h := load.History{Key: 3, TruncatedAt: load.Never, Accesses: []load.Access{
		{Client: 1, Kind: load.Put, Call: -5, Return: 10, Revision: 7, ValueHash: 0xabcd << 48},
		{Client: 2, Kind: load.Put, Call: 3, Return: load.Never, ValueHash: 1},
		{Client: 9, Kind: load.Get, Call: 20, Return: 30},
	}}
	var picture bytes.Buffer
	require.NoError(t, Visualize(&picture, h))
	for _, want := range []string{"<html", "put abcd: revision 7", "get: no such key", "put 0000: no answer"} {
		assert.Contains(t, picture.String(), want, "the picture lacks %q", want)
	}
}
