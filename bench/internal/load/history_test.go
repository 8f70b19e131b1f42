package load

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/timer"
)

// TestHistories: a history has each operation on its key, with start, end and answer.
func TestHistories(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := errors.New("broken")
		var mu sync.Mutex
		var sent [20]int // by key
		f := newFakeTarget(func(ctx context.Context, since time.Duration, op *Op) Result {
			r := sleep(ctx, time.Millisecond)
			mu.Lock()
			defer mu.Unlock()
			sent[parseKeyIndex(op.Key)]++
			r.Found, r.Value = op.Kind == Get, []byte("v")
			if since > time.Second && since < 1100*time.Millisecond {
				r.Err = broken
			}
			return r
		})
		c := testConfig()
		c.Clients, c.Keys, c.ReadRatio, c.SampledKeys = 2, 20, 0.5, 4
		c.Warmup, c.Duration = 500*time.Millisecond, 2*time.Second
		r, err := Run(timer.WithFakeTime(t.Context()), c, f, nil)
		require.NoError(t, err)
		if len(r.Histories) != 4 {
			t.Fatalf("%d histories", len(r.Histories))
		}
		unanswered := 0
		for i, h := range r.Histories {
			if h.Key != 5*i || len(h.Accesses) != sent[h.Key] || h.TruncatedAt != Never {
				t.Errorf("key %d has %d of %d operations, cut %v", h.Key, len(h.Accesses), sent[h.Key], h.TruncatedAt)
			}
			last := map[int]time.Duration{0: -time.Second, 1: -time.Second}
			for _, a := range h.Accesses {
				require.GreaterOrEqual(t, a.Call, last[a.Client], "key %d: %+v comes at the wrong time", h.Key, a)
				require.GreaterOrEqual(t, a.Call, -c.Warmup, "key %d: %+v comes at the wrong time", h.Key, a)
				require.NotEqualValues(t, 0, a.ValueHash, "key %d: %+v comes at the wrong time", h.Key, a)
				last[a.Client] = a.Call
				switch {
				case a.Return == Never:
					unanswered++
				case a.Return != a.Call+time.Millisecond || a.Revision == 0 || a.Found != (a.Kind == Get):
					t.Errorf("key %d: %+v", h.Key, a)
				case a.Kind == Get && a.ValueHash != HashValue([]byte("v")):
					t.Errorf("key %d: read %x", h.Key, a.ValueHash)
				}
			}
		}
		assert.NotEqual(t, 0, unanswered, "what failed is not told")
	})
}

// parseKeyIndex reads a key's number.
func parseKeyIndex(key []byte) int {
	n := 0
	for _, c := range key {
		if c >= '0' && c <= '9' {
			n = 10*n + int(c-'0')
		}
	}
	return n
}

// A history that is full tells since when it is not whole.
func TestHistoryIsTruncated(t *testing.T) {
	s := newSampler(1, 1)
	for i := range MaxAccesses + 3 {
		// The first that finds no room was not called first.
		call := time.Duration(i)
		if i == MaxAccesses {
			call += 2
		}
		place := s.begin(0, call)
		require.Equal(t, i < MaxAccesses, place != nil, "operation %d has a place", i)
		if place != nil {
			place.complete(0, &Op{Kind: Put}, &Result{ModRevision: 1}, call+1)
		}
	}
	h := s.histories()
	if len(h) != 1 || len(h[0].Accesses) != MaxAccesses || h[0].TruncatedAt != MaxAccesses+1 {
		t.Errorf("%d histories, %d operations, cut %d", len(h), len(h[0].Accesses), h[0].TruncatedAt)
	}
	if s := newSampler(64, 10); len(s.keys) != 10 || s.stride != 1 {
		t.Errorf("of 10 keys %d are sampled", len(s.keys))
	}
}
