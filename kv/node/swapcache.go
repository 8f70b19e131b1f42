package node

import (
	"bytes"
	"container/list"
	"context"
	"sync"

	"raftlab/kv"
)

// swapValueCache bounds the memory of the values that failed compare-and-swaps return, while their
// responses wait for the responseBudget or behind other responses.
//
// A get doesn't need this, because it reads its value only when the response can be sent. A
// compare-and-swap, however, gets its value when it is applied. Above the limit, the cache evicts
// the oldest values, which belong to clients that aren't reading. It is safe for concurrent use.
type swapValueCache struct {
	limit int64 // in bytes, not counting the newest value

	mu     sync.Mutex
	bytes  int64
	values list.List // of *swapValue, oldest first
}

// swapValue is a handle for a value in a swapValueCache.
type swapValue struct {
	cache       *swapValueCache
	key         []byte
	modRevision uint64
	size        int64
	stopCleanup func() bool

	// These fields are guarded by cache.mu, and are nil once the value has been evicted.
	value   []byte
	element *list.Element
}

// hold moves the value out of result and keeps it until it is reclaimed or evicted, or ctx is done.
func (c *swapValueCache) hold(ctx context.Context, key []byte, result *kv.Result) *swapValue {
	v := &swapValue{
		cache:       c,
		key:         bytes.Clone(key),
		modRevision: result.ModRevision,
		size:        int64(len(result.Value)),
		value:       result.Value,
	}
	result.Value = nil

	c.mu.Lock()
	defer c.mu.Unlock()
	for c.bytes > c.limit {
		c.evictLocked(c.values.Front().Value.(*swapValue))
	}
	v.element = c.values.PushBack(v)
	c.bytes += v.size
	v.stopCleanup = context.AfterFunc(ctx, func() { v.remove() })
	return v
}

func (c *swapValueCache) evictLocked(v *swapValue) {
	if v.element != nil {
		c.values.Remove(v.element)
		c.bytes -= v.size
	}
	v.value = nil
	v.element = nil
}

// remove takes the value out of the cache and returns it, or nil if it has been evicted.
func (v *swapValue) remove() []byte {
	v.cache.mu.Lock()
	defer v.cache.mu.Unlock()
	value := v.value
	v.cache.evictLocked(v)
	return value
}

// reclaim returns the value for the response. An evicted value is read from the store again, so it
// is omitted only if it has also been overwritten or deleted.
func (v *swapValue) reclaim(store *kv.Store) (value []byte, omitted bool) {
	v.stopCleanup()
	if value := v.remove(); value != nil {
		return value, false
	}
	if item, _, found := store.Get(v.key); found && item.ModRevision == v.modRevision {
		return item.Value, false
	}
	return nil, true
}
