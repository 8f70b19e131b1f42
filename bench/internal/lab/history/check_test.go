package history

import (
	"bytes"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"pgregory.net/rapid"

	"raftlab/bench/internal/load"
	"raftlab/internal/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// register is the state of one key in a faultyStore.
type register struct {
	revision uint64
	value    []byte
}

// faultyStore is a store that is linearizable except for one kind of fault, which affects a random
// 5% of operations.
type faultyStore struct {
	fault string

	mu       sync.Mutex
	random   *rand.Rand
	revision uint64
	keys     map[string]register
	previous map[string]register // the state of each key before its last write
}

// The faults that a faultyStore can have.
const (
	noFault      = "no fault"
	staleRead    = "stale read"
	lostWrite    = "lost write"
	appliedTwice = "applied twice"
	wrongValue   = "wrong value"
	lostResponse = "lost response" // not a violation, because the client knows that the outcome is unknown
)

func (s *faultyStore) Open(context.Context, int) (load.Sender, error) { return s.do, nil }

func (s *faultyStore) do(_ context.Context, op *load.Op) load.Result {
	defer time.Sleep(50 * time.Microsecond) // lets other operations overlap with this one
	s.mu.Lock()
	defer s.mu.Unlock()
	key := string(op.Key)
	current := s.keys[key]
	affected := s.random.IntN(20) == 0
	inject := func(fault string) bool { return affected && s.fault == fault }

	if op.Kind == load.Get {
		if inject(staleRead) {
			current = s.previous[key]
		}
		if inject(wrongValue) && current.revision > 0 {
			current.value = []byte("never written")
		}
		return load.Result{ModRevision: current.revision, Found: current.revision > 0, Value: current.value}
	}

	s.revision++
	written := register{revision: s.revision, value: bytes.Clone(op.Value)}
	if inject(lostResponse) && s.random.IntN(2) == 0 {
		return load.Result{Err: errors.New("response lost; the write was not applied")}
	}
	if !inject(lostWrite) {
		s.previous[key] = current
		s.keys[key] = written
	}
	if inject(appliedTwice) {
		s.revision++
		s.keys[key] = register{revision: s.revision, value: written.value}
	}
	if inject(lostResponse) {
		return load.Result{Err: errors.New("response lost; the write was applied")}
	}
	return load.Result{ModRevision: written.revision}
}

// record runs a load against a store with the given fault and returns the histories.
func record(t testing.TB, fault string, seed uint64) []load.History {
	s := &faultyStore{
		fault:    fault,
		random:   rand.New(rand.NewPCG(seed, 1)),
		keys:     map[string]register{},
		previous: map[string]register{},
	}
	cfg := load.Plan{
		Config: load.Config{
			Clients: 8, ReadRatio: 0.5, Keys: 16, ValueSize: 8, KeyDistribution: load.Uniform, Seed: seed,
		},
		Duration:    300 * time.Millisecond,
		SampledKeys: 8,
	}
	r, err := load.Run(context.Background(), cfg, s, load.Hooks{})
	require.NoError(t, err)
	return r.Histories
}

// checkTimeout is long enough that no check in these tests times out.
const checkTimeout = time.Minute

// Check detects every kind of violation, and reports none for a correct store, even if responses
// are lost.
func TestCheckDetectsFaults(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, fault := range []string{noFault, lostResponse, staleRead, lostWrite, appliedTwice, wrongValue} {
		t.Run(fault, func(t *testing.T) {
			histories := record(t, fault, 7)
			r := Check(histories, checkTimeout)
			require.Equal(t, 8, r.Keys, "result: %+v", r)
			require.GreaterOrEqual(t, r.Operations, 50, "result: %+v", r)
			require.Empty(t, r.Undecided)

			wantViolations := fault != noFault && fault != lostResponse
			assert.Equal(t, wantViolations, len(r.Violations) > 0, "%d of %d keys have violations", len(r.Violations), r.Keys)
			assert.Equal(t, fault == lostResponse, r.UnknownOutcomes > 0, "%d unknown outcomes", r.UnknownOutcomes)
		})
	}
}

// TestModel checks which short histories the model accepts.
func TestModel(t *testing.T) {
	put := func(call, ret time.Duration, revision, value uint64) load.Access {
		return load.Access{Kind: load.Put, Call: call, Return: ret, Revision: revision, ValueHash: value}
	}
	get := func(call, ret time.Duration, revision, value uint64) load.Access {
		return load.Access{
			Kind:      load.Get,
			Call:      call,
			Return:    ret,
			Revision:  revision,
			Found:     revision > 0,
			ValueHash: value,
		}
	}
	const none = load.NoRevision
	for name, c := range map[string]struct {
		accesses      []load.Access
		truncatedAt   time.Duration // 0 if the history is complete
		wantViolation bool
	}{
		"any initial state is allowed": {
			accesses: []load.Access{get(1, 2, 9, 5), get(3, 4, 9, 5)},
		},
		"there is only one initial state": {
			accesses:      []load.Access{get(1, 2, 9, 5), get(3, 4, 8, 5)},
			wantViolation: true,
		},
		"key is initially absent": {
			accesses: []load.Access{get(1, 2, 0, 0), put(3, 4, 1, 5), get(5, 6, 1, 5)},
		},
		"lost write": {
			accesses:      []load.Access{put(1, 2, 1, 5), get(3, 4, 0, 0)},
			wantViolation: true,
		},
		"decreasing revision": {
			accesses:      []load.Access{put(1, 2, 5, 1), put(3, 4, 4, 2)},
			wantViolation: true,
		},
		"concurrent writes are reordered": {
			accesses: []load.Access{put(1, 9, 5, 1), put(3, 8, 4, 2), get(10, 11, 5, 1)},
		},
		"two writes with the same revision": {
			accesses:      []load.Access{put(1, 9, 5, 1), put(3, 8, 5, 2)},
			wantViolation: true,
		},
		"unknown outcome, applied late": {
			accesses: []load.Access{put(1, load.Never, 0, 1), put(2, 3, 4, 2), get(5, 6, 4, 2), get(7, 8, 9, 1)},
		},
		"unknown outcome, never applied": {
			accesses: []load.Access{put(1, load.Never, 0, 1), put(2, 3, 4, 2), get(5, 6, 4, 2)},
		},
		"unknown outcome, applied twice": {
			accesses: []load.Access{
				get(-2, -1, 2, 3), put(1, load.Never, 0, 1), get(2, 3, 4, 1), put(4, 5, 6, 2), get(7, 8, 9, 1),
			},
			wantViolation: true,
		},
		"store reports no values": {
			accesses: []load.Access{put(1, 2, 5, 1), get(3, 4, 5, 0)},
		},
		"read from the future": {
			accesses:      []load.Access{get(1, 2, 5, 1), put(3, 4, 5, 1)},
			wantViolation: true,
		},
		"unrecorded write after truncation": {
			accesses:    []load.Access{put(1, 2, 5, 1), get(3, 8, 7, 9)},
			truncatedAt: 6,
		},
		"unrecorded write before truncation": {
			accesses:      []load.Access{put(1, 2, 5, 1), get(3, 5, 7, 9)},
			truncatedAt:   6,
			wantViolation: true,
		},
		"store reports no revisions": {
			accesses: []load.Access{
				get(-2, -1, none, 3), put(1, 9, none, 1), put(3, 8, none, 2),
				get(10, 11, none, 1), put(12, 13, none, 1), get(14, 15, none, 1),
			},
		},
		"stale read without revisions": {
			accesses:      []load.Access{put(1, 2, none, 1), put(3, 4, none, 2), get(5, 6, none, 1)},
			wantViolation: true,
		},
		"value that was never written": {
			accesses:      []load.Access{get(1, 2, 0, 0), get(3, 4, none, 1)},
			wantViolation: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := load.History{Accesses: c.accesses, TruncatedAt: load.Never}
			if c.truncatedAt > 0 {
				h.TruncatedAt = c.truncatedAt
			}
			r := Check([]load.History{h}, checkTimeout)
			require.Equal(t, c.wantViolation, len(r.Violations) > 0, "result: %+v", r)
			require.Empty(t, r.Undecided)
		})
	}
}

// Truncating the history of a correct store at any point never causes a violation.
func TestTruncationIsSound(t *testing.T) {
	histories := record(t, lostResponse, 3)
	rapid.Check(t, func(t *rapid.T) {
		h := histories[rapid.IntRange(0, len(histories)-1).Draw(t, "history")]
		n := rapid.IntRange(1, len(h.Accesses)-1).Draw(t, "kept")
		truncatedAt := h.Accesses[n].Call
		for _, a := range h.Accesses[n:] {
			truncatedAt = min(truncatedAt, a.Call)
		}
		h.Accesses = h.Accesses[:n]
		h.TruncatedAt = truncatedAt
		r := Check([]load.History{h}, checkTimeout)
		require.Empty(t, r.Violations, "history truncated to %d operations", n)
	})
}

// Histories with fewer than two operations prove nothing, so they are not counted.
func TestSingleOperation(t *testing.T) {
	histories := []load.History{
		{TruncatedAt: load.Never},
		{TruncatedAt: load.Never, Accesses: []load.Access{{Kind: load.Put, Call: 1, Return: 2, Revision: 1}}},
	}
	r := Check(histories, checkTimeout)
	require.Zero(t, r.Keys)
	require.Zero(t, r.Operations)
}

// withoutRevisions returns the histories that a store without revisions would have given.
func withoutRevisions(histories []load.History) []load.History {
	histories = slices.Clone(histories)
	for i := range histories {
		accesses := slices.Clone(histories[i].Accesses)
		for j := range accesses {
			accesses[j].Revision = load.NoRevision
		}
		histories[i].Accesses = accesses
	}
	return histories
}

// crowdedHistory returns a linearizable history in which about 100 operations overlap. Its puts write one of the given
// number of values, and every tenth has no response.
func crowdedHistory(values uint64) load.History {
	random := rand.New(rand.NewPCG(1, 1))
	h := load.History{TruncatedAt: load.Never}
	var revision, value uint64
	for i := range time.Duration(load.MaxAccesses) {
		a := load.Access{Kind: load.Get, Call: i - time.Duration(random.IntN(100)), Return: i + 1 + i*37%100, Found: true}
		if i == 0 || random.IntN(2) == 0 {
			a.Kind = load.Put
			a.Found = false
			revision++
			value = 1 + random.Uint64N(values)
		}
		a.Revision = revision
		a.ValueHash = value
		if a.Kind == load.Put && revision%10 == 0 {
			a.Return = load.Never
			a.Revision = 0
		}
		h.Accesses = append(h.Accesses, a)
	}
	return h
}

// With a timeout of 0, there is no search.
func TestCrowdedHistoriesNeedNoSearch(t *testing.T) {
	correct := crowdedHistory(math.MaxInt64)
	followedBy := func(a load.Access) load.History {
		a.Call = 2 * load.MaxAccesses
		a.Return = a.Call + 1
		return load.History{TruncatedAt: load.Never, Accesses: append(slices.Clone(correct.Accesses), a)}
	}
	first := correct.Accesses[0]
	histories := []load.History{
		correct,
		followedBy(load.Access{Kind: load.Get, Found: true, Revision: first.Revision, ValueHash: first.ValueHash}),
		followedBy(load.Access{Kind: load.Put, Revision: first.Revision, ValueHash: 1}),
	}
	r := Check(histories, 0)
	assert.Equal(t, []int{1, 2}, r.Violations)
	assert.Empty(t, r.Undecided)

	r = Check(withoutRevisions(histories), 0)
	assert.Equal(t, []int{1}, r.Violations)
	assert.Empty(t, r.Undecided)
}

// Only the memory ends the longer search, and neither may count as a pass or as a violation.
func TestSearchIsBounded(t *testing.T) {
	histories := withoutRevisions([]load.History{crowdedHistory(50)})
	for _, timeout := range []time.Duration{0, time.Hour} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		r := Check(histories, timeout)
		runtime.ReadMemStats(&after)
		assert.Equal(t, []int{0}, r.Undecided, timeout)
		assert.Empty(t, r.Violations, timeout)
		assert.Less(t, after.HeapSys-min(before.HeapSys, after.HeapSys), uint64(256<<20), timeout)
	}
}

func TestShortcutsAgreeWithTheSearch(t *testing.T) {
	testutil.ForSeeds(t, []uint64{1}, 20, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 1))
		verdicts := map[porcupine.CheckResult]int{}
		for range 20_000 {
			h := randomHistory(random)
			for _, h := range append(withoutRevisions([]load.History{h}), h) {
				operations := toOperations(h)
				got := decide(operations, 0)
				verdicts[got]++
				if got != porcupine.Unknown {
					require.Equal(t, porcupine.CheckOperations(model, operations), got == porcupine.Ok, "%+v", h.Accesses)
				}
			}
		}
		assert.Greater(t, min(verdicts[porcupine.Ok], verdicts[porcupine.Illegal]), verdicts[porcupine.Unknown], verdicts)
	})
}

// randomHistory returns a few arbitrary operations, whose times, values and revisions often coincide.
func randomHistory(random *rand.Rand) load.History {
	h := load.History{TruncatedAt: load.Never}
	for range 2 + random.IntN(6) {
		a := load.Access{Kind: load.Put, Call: time.Duration(random.IntN(10)), Revision: 1 + random.Uint64N(4)}
		a.Return = a.Call + time.Duration(random.IntN(6))
		a.ValueHash = a.Revision + random.Uint64N(5)/4
		switch random.IntN(12) {
		case 0, 1:
			a.Return = load.Never
			a.Revision = 0
		case 2:
			a = load.Access{Kind: load.Get, Call: a.Call, Return: a.Return}
		case 3:
			a.ValueHash = 0
			fallthrough
		case 4, 5, 6, 7:
			a.Kind = load.Get
			a.Found = true
		}
		h.Accesses = append(h.Accesses, a)
	}
	return h
}

// The visualization of a violation shows every operation.
func TestVisualize(t *testing.T) {
	h := load.History{Key: 3, TruncatedAt: load.Never, Accesses: []load.Access{
		{Client: 1, Kind: load.Put, Call: -5, Return: 10, Revision: 7, ValueHash: 0xabcd << 48},
		{Client: 2, Kind: load.Put, Call: 3, Return: load.Never, ValueHash: 1},
		{Client: 9, Kind: load.Get, Call: 20, Return: 30},
	}}
	var page bytes.Buffer
	require.NoError(t, Visualize(&page, h))
	for _, want := range []string{"<html", "put abcd: revision 7", "get: no such key", "put 0000: no response"} {
		assert.Contains(t, page.String(), want)
	}
}

func TestBreakTiesRevealsAStaleRead(t *testing.T) {
	histories := []load.History{{TruncatedAt: load.Never, Accesses: []load.Access{
		{Kind: load.Put, Call: 0, Return: 100, Revision: 1},
		{Kind: load.Get, Call: 100, Return: 200},
	}}}
	assert.Empty(t, Check(histories, time.Minute).Violations)
	BreakTies(histories)
	assert.Len(t, Check(histories, time.Minute).Violations, 1)
}
