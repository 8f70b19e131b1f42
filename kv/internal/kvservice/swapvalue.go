package kvservice

import (
	"bytes"

	"raftlab/kv"
	"raftlab/kv/internal/inflight"
)

// swapValue is the large value that a failed compare-and-swap returns, from when the swap is
// applied until its response is encoded.
//
// A get reads its value only when there is room for the response. A compare-and-swap gets its value
// when it is applied, which can't wait. If there is no room then, only the value's revision is kept.
type swapValue struct {
	value    []byte // nil if there was no room
	reserved inflight.Reservation

	key         []byte
	modRevision uint64
}

// newSwapValue moves the value out of result.
func newSwapValue(flight *inflight.Call, key []byte, result *kv.Result) *swapValue {
	v := &swapValue{key: bytes.Clone(key), modRevision: result.ModRevision}
	var hasRoom bool
	if v.reserved, hasRoom = flight.TryReserveResponse(int64(len(result.Value))); hasRoom {
		v.value = result.Value
	}
	result.Value = nil
	return v
}

// read returns the value for the response. A value that wasn't kept is read from the store again,
// so it is omitted only if it has also been overwritten or deleted.
func (v *swapValue) read(store *kv.Store) (value []byte, omitted bool) {
	if v.value != nil {
		return v.value, false
	}
	if item, _, found := store.Get(v.key); found && item.ModRevision == v.modRevision {
		return item.Value, false
	}
	return nil, true
}
