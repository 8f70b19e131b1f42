package load

import (
	"math"
	"sync/atomic"
	"time"
)

// Never stands for the return of an operation with an unknown outcome.
const Never = time.Duration(math.MaxInt64)

// NoRevision stands for a revision that the target doesn't tell.
const NoRevision = math.MaxUint64

// MaxAccesses limits the recorded operations on a sampled key.
const MaxAccesses = 1000

// Access is one operation on a sampled key, as its client saw it. Times are from
// the window's start, and negative in the warm-up.
type Access struct {
	Client int
	Kind   Kind
	Call   time.Duration
	// Return is Never if the operation failed: a write may be applied at any
	// later time.
	Return time.Duration
	// Revision is the mod revision in the answer, or NoRevision; 0 without an answer or the key.
	Revision uint64
	Found    bool
	// ValueHash is HashValue of the value written or found; 0 if the target gave none.
	ValueHash uint64
}

// History has all operations on a sampled key, ordered for each client.
type History struct {
	Key      int
	Accesses []Access
	// TruncatedAt is the call of the first operation beyond MaxAccesses; Never if there
	// is none.
	TruncatedAt time.Duration
}

// HashValue returns the FNV-1a hash of a value, never 0.
func HashValue(value []byte) uint64 {
	h := uint64(14695981039346656037)
	for _, b := range value {
		h = (h ^ uint64(b)) * 1099511628211
	}
	return max(h, 1)
}

// sampler records the operations on some keys, evenly spread over all. It is safe
// for concurrent use.
type sampler struct {
	stride int // from one sampled key to the next
	keys   []sampledKey
}

type sampledKey struct {
	accesses    []Access // each written by the client that took it
	reserved    atomic.Int64
	truncatedAt atomic.Int64
}

func newSampler(sample, keys int) *sampler {
	if sample == 0 {
		return nil
	}
	s := &sampler{stride: max(1, keys/sample), keys: make([]sampledKey, min(sample, keys))}
	for i := range s.keys {
		s.keys[i].accesses = make([]Access, MaxAccesses)
		s.keys[i].truncatedAt.Store(int64(Never))
	}
	return s
}

// begin returns the place for an operation on a key, nil if the key is not sampled.
func (s *sampler) begin(key int, call time.Duration) *Access {
	if s == nil || key%s.stride != 0 || key/s.stride >= len(s.keys) {
		return nil
	}
	k := &s.keys[key/s.stride]
	if at := k.reserved.Add(1) - 1; at < MaxAccesses {
		place := &k.accesses[at]
		place.Call, place.Return = call, Never
		return place
	}
	for old := k.truncatedAt.Load(); int64(call) < old && !k.truncatedAt.CompareAndSwap(old, int64(call)); old = k.truncatedAt.Load() {
	}
	return nil
}

// complete stores the result of an operation in the place from begin.
func (a *Access) complete(client int, op *Op, r *Result, returned time.Duration) {
	a.Client, a.Kind = client, op.Kind
	value := op.Value
	if a.Kind == Get {
		value = r.Value
	}
	if a.Kind == Put || len(value) > 0 {
		a.ValueHash = HashValue(value)
	}
	if r.Err == nil {
		a.Return, a.Revision, a.Found = returned, r.ModRevision, r.Found
	}
}

// histories returns the sampled keys with operations. Call it after all clients have ended.
func (s *sampler) histories() []History {
	if s == nil {
		return nil
	}
	var all []History
	for i := range s.keys {
		k := &s.keys[i]
		if n := min(k.reserved.Load(), MaxAccesses); n > 0 {
			all = append(all, History{Key: i * s.stride, Accesses: k.accesses[:n], TruncatedAt: time.Duration(k.truncatedAt.Load())})
		}
	}
	return all
}
