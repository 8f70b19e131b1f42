package verify

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
)

// revisionTarget is a target that returns a configurable revision for each key.
type revisionTarget struct {
	revisions map[string]uint64
	delay     time.Duration

	mu        sync.Mutex
	requested []string
}

func (k *revisionTarget) Open(context.Context, int) (load.Sender, error) {
	return (*revisionSession)(k).Do, nil
}

type revisionSession revisionTarget

func (s *revisionSession) Do(_ context.Context, op *load.Op) load.Result {
	time.Sleep(s.delay)
	s.mu.Lock()
	defer s.mu.Unlock()
	revision, ok := s.revisions[string(op.Key)]
	s.requested = append(s.requested, string(op.Key))
	return load.Result{ModRevision: revision, Found: ok, Value: []byte("v")}
}

// newAckedMeasurement returns a measurement and a target with the same keys. Key i was acknowledged at
// revision i+1; key 0 was never written.
func newAckedMeasurement(keys int) (*load.Measurement, *revisionTarget) {
	r := &load.Measurement{Plan: load.Plan{Config: load.Config{Clients: 2}}, Start: time.Now()}
	k := &revisionTarget{revisions: map[string]uint64{}}
	for i := range keys {
		r.AckedRevisions = append(r.AckedRevisions, 0)
		if i > 0 {
			r.AckedRevisions[i] = uint64(i + 1)
			k.revisions[string(r.Plan.AppendKey(nil, i))] = uint64(i + 1)
		}
	}
	return r, k
}

// readBack reads a measurement's keys back and checks their revisions.
func readBack(t *testing.T, measured *load.Measurement, from load.Target, limit time.Duration) *results.Trial {
	t.Helper()
	keys, minKeys := KeysToRead(measured)
	cfg := measured.Plan.Config
	read, err := load.ReadBack(t.Context(), cfg, load.Bulk{}, from, keys, minKeys, limit, measured.Start)
	require.NoError(t, err)
	trial := &results.Trial{}
	Readings(trial, measured, read)
	return trial
}

// Every acknowledged key is read once. An older revision is reported as a violation, a newer one is
// not.
func TestReadBack(t *testing.T) {
	r, k := newAckedMeasurement(1000)
	k.revisions["0000000000000100"]-- // a write was lost
	delete(k.revisions, "0000000000000200")
	k.revisions["0000000000000300"]++ // another client wrote later
	trial := readBack(t, r, k, time.Minute)
	slices.Sort(k.requested)
	if trial.VerifiedKeys != 999 || len(slices.Compact(k.requested)) != 999 {
		t.Errorf("%d keys read, %d of them once", trial.VerifiedKeys, len(slices.Compact(k.requested)))
	}
	slices.Sort(trial.Violations)
	want := []string{
		"key 0000000000000100 is at revision 100, but revision 101 was acknowledged",
		"key 0000000000000200 is missing, but a put of it was acknowledged",
	}
	assert.Equal(t, want, trial.Violations)
}

// Even without any time for the read-back, all keys with a history are read. Only keys that were
// actually read count as verified.
func TestReadBackWithoutTime(t *testing.T) {
	r, k := newAckedMeasurement(1000)
	k.delay = time.Millisecond
	for key := 0; key < 1000; key += 100 {
		r.Histories = append(r.Histories, load.History{Key: key})
	}
	trial := readBack(t, r, k, 0)
	// Nine of the ten keys with a history were acknowledged. The clients may read a few more.
	if trial.VerifiedKeys < 9 || trial.VerifiedKeys > 9+8*4 {
		t.Errorf("%d keys read", trial.VerifiedKeys)
	}
	for _, h := range r.Histories {
		require.Len(t, h.Accesses, 1, "reads of key %d", h.Key)
		a := h.Accesses[0]
		assert.Equal(t, load.Get, a.Kind, "key %d", h.Key)
		assert.GreaterOrEqual(t, a.Client, 2, "key %d: the read-back must not reuse a client of the load", h.Key)
		assert.Greater(t, a.Return, a.Call, "key %d", h.Key)
		assert.Equal(t, h.Key > 0, a.Found, "key %d", h.Key)
		assert.Equal(t, r.AckedRevisions[h.Key], a.Revision, "key %d", h.Key)
	}
}

type unreachableTarget struct{ *revisionTarget }

func (f unreachableTarget) Open(context.Context, int) (load.Sender, error) {
	return nil, errors.New("no node")
}

func TestReadBackFails(t *testing.T) {
	r, k := newAckedMeasurement(10)
	cfg := r.Plan.Config
	_, err := load.ReadBack(t.Context(), cfg, load.Bulk{}, unreachableTarget{k}, []int{1}, 0, time.Minute, r.Start)
	assert.Error(t, err, "ReadBack must fail if no client can connect")
}

// At least one key is read back, even if the time limit has already passed.
func TestReadBackReadsSomething(t *testing.T) {
	r, k := newAckedMeasurement(1000)
	trial := readBack(t, r, k, -time.Second)
	assert.NotZero(t, trial.VerifiedKeys, "no key was read")
}

// A history that is not linearizable invalidates its trial, and is saved with a visualization.
func TestCheckHistories(t *testing.T) {
	dir, err := rundir.Create(filepath.Join(t.TempDir(), "run"))
	require.NoError(t, err)
	lost := load.History{Key: 7, TruncatedAt: load.Never, Accesses: []load.Access{
		{Kind: load.Put, Call: 1, Return: 2, Revision: 5, ValueHash: 1}, {Kind: load.Get, Call: 3, Return: 4},
	}}
	fine := load.History{Key: 8, TruncatedAt: load.Never, Accesses: []load.Access{
		lost.Accesses[0], {Kind: load.Get, Call: 3, Return: 4, Revision: 5, Found: true, ValueHash: 1},
	}}
	measured := &load.Measurement{Histories: []load.History{fine, lost}}
	trial := results.Trial{Variant: "v03", Repetition: 2, Kind: results.TrialMeasured, Outcome: results.OutcomeOK}
	Histories(&trial, dir, measured, time.Minute)
	files := []string{"histories/v03-r2-key7.json", "histories/v03-r2-key7.html"}
	assert.NotEqual(t, results.OutcomeOK, trial.Outcome)
	assert.Len(t, trial.Violations, 1)
	assert.Contains(t, trial.Problem, "key 0000000000000007: its 2 operations are not linearizable")
	assert.Equal(t, files, trial.Histories.Files)
	for _, name := range files {
		info, err := os.Stat(filepath.Join(dir.Path, name))
		require.NoError(t, err, name)
		require.NotZero(t, info.Size(), name)
	}
	// Only a search shows that the get has read the first put of its value. Without the time for that, the trial gets
	// a warning but no violation.
	access := func(kind load.Kind, call, response time.Duration, value uint64) load.Access {
		return load.Access{
			Kind: kind, Call: call, Return: response, ValueHash: value, Found: kind == load.Get, Revision: load.NoRevision,
		}
	}
	repeated := load.History{TruncatedAt: load.Never, Accesses: []load.Access{
		access(load.Put, 1, 2, 1), access(load.Put, 3, 20, 1), access(load.Get, 4, 5, 1),
		access(load.Put, 6, 7, 2), access(load.Get, 21, 22, 1),
	}}
	trial = results.Trial{Outcome: results.OutcomeOK}
	Histories(&trial, dir, &load.Measurement{Histories: []load.History{fine, repeated}}, 0)
	assert.Equal(t, results.OutcomeOK, trial.Outcome)
	assert.Equal(t, 1, trial.Histories.Inconclusive)
	assert.Regexp(t, "^1 of 2 histories have too many possible orders", trial.Warnings.String())

	// A violation is reported even if its history cannot be saved.
	require.NoError(t, os.RemoveAll(dir.Path))
	require.NoError(t, os.WriteFile(dir.Path, nil, 0o600))
	trial = results.Trial{Outcome: results.OutcomeOK}
	Histories(&trial, dir, measured, time.Minute)
	assert.Len(t, trial.Violations, 1)
	assert.Empty(t, trial.Histories.Files)
	assert.Error(t, dir.Err())
}
