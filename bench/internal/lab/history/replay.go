package history

import (
	"cmp"
	"math"
	"slices"

	"github.com/anishathalye/porcupine"

	"raftlab/bench/internal/load"
)

// followsRevisions reports whether a history is valid in the order of its revisions, which proves it
// linearizable. False proves nothing.
//
// The time and the memory of a search explode with the concurrent operations, and an open loop can
// have thousands of those. This takes one sort.
func followsRevisions(operations []porcupine.Operation) bool {
	readAt := map[uint64]uint64{} // the lowest revision at which a get has found each value
	for _, op := range operations {
		a := op.Input.(load.Access)
		if earlier, ok := readAt[a.ValueHash]; a.Found && (!ok || a.Revision < earlier) {
			readAt[a.ValueHash] = a.Revision
		}
	}
	// A put without a response took effect where a get found its value. If none did, it can come last.
	revisionOf := func(a load.Access) uint64 {
		if a.Return == load.Never {
			return cmp.Or(readAt[a.ValueHash], math.MaxUint64)
		}
		return a.Revision
	}
	ordered := slices.Clone(operations)
	slices.SortFunc(ordered, func(x, y porcupine.Operation) int {
		a, b := x.Input.(load.Access), y.Input.(load.Access)
		// The put of a revision precedes its gets.
		return cmp.Or(cmp.Compare(revisionOf(a), revisionOf(b)), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Call, b.Call))
	})

	var state keyState
	now := int64(math.MinInt64) // the earliest time at which the next operation can take effect
	for _, op := range ordered {
		var isValid bool
		isValid, state = state.step(op.Input.(load.Access))
		if now = max(now, op.Call); !isValid || now > op.Return {
			return false
		}
	}
	return true
}

// contradictsRevisions reports whether the acknowledged puts and the gets of their revisions are invalid in the only
// order that they can have, which proves that the history is not linearizable. False proves nothing.
func contradictsRevisions(operations []porcupine.Operation) bool {
	isAcknowledged := map[uint64]bool{0: true} // by revision; a key that does not exist has 0
	for _, op := range operations {
		if a := op.Input.(load.Access); a.Kind == load.Put && a.Return != load.Never {
			isAcknowledged[a.Revision] = true
		}
	}
	return !followsRevisions(slices.DeleteFunc(slices.Clone(operations), func(op porcupine.Operation) bool {
		a := op.Input.(load.Access)
		return a.Return == load.Never || !isAcknowledged[a.Revision]
	}))
}
