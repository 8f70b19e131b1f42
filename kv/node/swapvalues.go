package node

import (
	"bytes"
	"container/list"
	"context"
	"sync"

	"raftlab/kv"
)

// swapValueCache bounds the values that failed compare-and-swaps return, while their responses wait for room or behind
// other responses. A get reads its value only when it can be sent, but a swap gets its value when it is applied. Above
// the limit the oldest values are dropped: those of clients that don't read. It is safe for concurrent use.
type swapValueCache struct {
	limit int64 // bytes, besides the newest value

	mu    sync.Mutex
	bytes int64
	held  list.List // of *swapValue, the oldest first
}

// swapValue is the value in the result of a compare-and-swap.
type swapValue struct {
	of       *swapValueCache
	key      []byte
	revision uint64 // that wrote the value
	size     int64
	stop     func() bool

	// With the lock of swapValueCache. Both are nil once the value is dropped.
	value []byte
	place *list.Element
}

// hold takes the value out of a result and keeps it until reclaim, or until ctx ends.
func (s *swapValueCache) hold(ctx context.Context, key []byte, r *kv.Result) *swapValue {
	v := &swapValue{of: s, key: bytes.Clone(key), revision: r.ModRevision, size: int64(len(r.Value)), value: r.Value}
	r.Value = nil
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.bytes > s.limit {
		s.drop(s.held.Front().Value.(*swapValue))
	}
	v.place = s.held.PushBack(v)
	s.bytes += v.size
	v.stop = context.AfterFunc(ctx, func() { v.remove() })
	return v
}

func (s *swapValueCache) drop(v *swapValue) {
	if v.place != nil {
		s.held.Remove(v.place)
		s.bytes -= v.size
	}
	v.value = nil
	v.place = nil
}

// remove drops the value and returns it, or nil if it was dropped before.
func (v *swapValue) remove() []byte {
	v.of.mu.Lock()
	defer v.of.mu.Unlock()
	value := v.value
	v.of.drop(v)
	return value
}

// reclaim returns the value for the response. It is omitted only if it was dropped and the store no longer has it.
func (v *swapValue) reclaim(store *kv.Store) (value []byte, omitted bool) {
	v.stop()
	if value := v.remove(); value != nil {
		return value, false
	}
	if item, _, found := store.Get(v.key); found && item.ModRevision == v.revision {
		return item.Value, false
	}
	return nil, true
}
