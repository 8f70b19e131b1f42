package load

import (
	"hash/fnv"
	"math"
	"sync/atomic"
	"time"
)

// Never is the time of something that did not happen, such as the return of an operation whose
// outcome is unknown.
const Never = time.Duration(math.MaxInt64)

// NoRevision is the revision of an access to a target that does not report revisions.
const NoRevision = math.MaxUint64

// MaxAccesses is the maximum number of operations that are recorded for one sampled key.
const MaxAccesses = 1000

// Access is one operation on a sampled key, as its client observed it. Times are offsets from the
// start of the window, so they are negative during the warm-up.
type Access struct {
	// Client is the number of the client that sent the operation.
	Client int
	// Kind is Put or Get.
	Kind Kind
	// Call is the time at which the operation was sent.
	Call time.Duration
	// Return is the time of the response. It is Never if the operation failed, because a failed
	// write may still be applied at any later time.
	Return time.Duration
	// Revision is the mod revision in the response, or NoRevision. It is 0 if there was no response
	// or the key did not exist.
	Revision uint64
	// Found reports whether a get found the key.
	Found bool
	// ValueHash is the HashValue of the value that was written or read. It is 0 if the target
	// returned no value.
	ValueHash uint64
}

// History is the input of the linearizability check for one sampled key.
type History struct {
	// Key is the index of the key.
	Key int
	// Accesses holds the operations on the key. Those of each client are in the order it sent them.
	Accesses []Access
	// TruncatedAt is the call time of the earliest operation that was dropped because of
	// MaxAccesses, or Never if the history is complete.
	TruncatedAt time.Duration
}

// moveOrigin makes the times of a history count from a moment that is later by delay.
func (h *History) moveOrigin(delay time.Duration) {
	move := func(at *time.Duration) {
		if *at != Never {
			*at -= delay
		}
	}
	move(&h.TruncatedAt)
	for i := range h.Accesses {
		move(&h.Accesses[i].Call)
		move(&h.Accesses[i].Return)
	}
}

// HashValue returns the 64-bit FNV-1a hash of a value. It never returns 0.
func HashValue(value []byte) uint64 {
	h := fnv.New64a()
	_, _ = h.Write(value) // it never fails
	return max(h.Sum64(), 1)
}

// sampler records the histories of a sample of keys that is evenly spaced over the key space. It
// is safe for concurrent use. A nil sampler records nothing.
type sampler struct {
	stride int // distance between two sampled keys
	keys   []sampledKey
}

type sampledKey struct {
	accesses    []Access     // each slot is written only by the client that reserved it
	reserved    atomic.Int64 // number of reservations, including those beyond MaxAccesses
	truncatedAt atomic.Int64 // see History.TruncatedAt
}

func newSampler(c *Config, sampledKeys int) *sampler {
	if sampledKeys == 0 {
		return nil
	}
	keys := c.Keys
	if c.InsertRatio > 0 { // half of the sample is for the keys that the load is going to insert
		keys = 2 * c.Keys
	}
	s := &sampler{
		stride: max(1, keys/sampledKeys),
		keys:   make([]sampledKey, min(sampledKeys, keys)),
	}
	if layout := c.sizeLayout(); len(layout) > 1 {
		if part, _ := layout.locate(s.stride); part == 0 {
			s.stride-- // otherwise all sampled keys could have the rarest size
		}
	}
	for i := range s.keys {
		s.keys[i].accesses = make([]Access, MaxAccesses)
		s.keys[i].truncatedAt.Store(int64(Never))
	}
	return s
}

// begin reserves a slot for an operation on a key. It returns nil if the key is not sampled or its
// history is full.
func (s *sampler) begin(key int, call time.Duration) *Access {
	if s == nil || key%s.stride != 0 || key/s.stride >= len(s.keys) {
		return nil
	}
	k := &s.keys[key/s.stride]
	if slot := k.reserved.Add(1) - 1; slot < MaxAccesses {
		access := &k.accesses[slot]
		access.Call = call
		access.Return = Never
		return access
	}
	for {
		old := k.truncatedAt.Load()
		if int64(call) >= old || k.truncatedAt.CompareAndSwap(old, int64(call)) {
			return nil
		}
	}
}

// complete stores the result of an operation in the slot that begin reserved.
func (a *Access) complete(client int, op *Op, result *Result, returned time.Duration) {
	a.Client = client
	a.Kind = op.Kind
	value := op.Value
	if a.Kind == Get {
		value = result.Value
	}
	if a.Kind == Put || len(value) > 0 {
		a.ValueHash = HashValue(value)
	}
	if result.Err == nil {
		a.Return = returned
		a.Revision = result.ModRevision
		a.Found = result.Found
	}
}

// histories returns the histories of all sampled keys that were accessed. It must not be called
// before all clients have stopped.
func (s *sampler) histories() []History {
	if s == nil {
		return nil
	}
	var all []History
	for i := range s.keys {
		k := &s.keys[i]
		if n := min(k.reserved.Load(), MaxAccesses); n > 0 {
			all = append(all, History{
				Key:         i * s.stride,
				Accesses:    k.accesses[:n],
				TruncatedAt: time.Duration(k.truncatedAt.Load()),
			})
		}
	}
	return all
}
