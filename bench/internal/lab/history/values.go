package history

import (
	"math"
	"slices"

	"github.com/anishathalye/porcupine"

	"raftlab/bench/internal/load"
)

// This file decides a history by its values alone. The load writes random values, so a get usually shows which
// put it has read, and a register needs no search once that is known (Gibbons and Korach, "Testing Shared
// Memories", 1997).

// followsValues reports whether a history without revisions is valid if each get has read the last put that it can
// have read, which proves it linearizable. False proves nothing.
func followsValues(operations []porcupine.Operation) bool {
	return canOrderVersions(operations, math.MaxInt)
}

// contradictsValues reports whether the puts and those gets whose put is certain have no valid order, which proves
// that the history is not linearizable. False proves nothing.
func contradictsValues(operations []porcupine.Operation) bool {
	return !canOrderVersions(operations, 1)
}

// A version is a put, or the initial state, together with the gets that have read it. No other operation can take
// effect in between them.
type version struct {
	put porcupine.Operation
	// state is the put, or for the initial state a get that has revealed it. It is nil until then.
	state                 *load.Access
	firstReturn, lastCall int64
}

// precedes reports whether one of the version's operations returned before one of the other's was called.
func (v *version) precedes(other *version) bool { return v.firstReturn < other.lastCall }

// explains reports whether a get's response agrees with the version.
func (v *version) explains(get *load.Access) bool {
	if v.state == nil {
		return true
	}
	exists := v.state.Kind == load.Put || v.state.Found
	return get.Found == exists && (get.ValueHash == v.state.ValueHash || get.ValueHash == 0 || v.state.ValueHash == 0)
}

// canOrderVersions reports whether the versions of a history have an order that agrees with their times. It leaves
// out the gets that can have read more than maxSources versions.
func canOrderVersions(operations []porcupine.Operation, maxSources int) bool {
	const past = math.MinInt64
	versions := []*version{{put: porcupine.Operation{Call: past, Return: past}, firstReturn: past, lastCall: past}}
	var gets []porcupine.Operation
	for _, op := range operations {
		if a := op.Input.(load.Access); a.Kind == load.Put {
			versions = append(versions, &version{put: op, state: &a, firstReturn: op.Return, lastCall: op.Call})
		} else {
			gets = append(gets, op)
		}
	}

	for _, op := range gets {
		get := op.Input.(load.Access)
		v, sources := findSources(versions, op, &get)
		if sources == 0 {
			return false
		}
		if sources > maxSources {
			continue
		}
		if v.state == nil || v.state.ValueHash == 0 {
			v.state = &get
		}
		v.firstReturn = min(v.firstReturn, op.Return)
		v.lastCall = max(v.lastCall, op.Call)
	}

	// In any longer cycle, the version with the first return also forms a cycle with its predecessor.
	for i, v := range versions {
		if slices.ContainsFunc(versions[:i], func(w *version) bool { return v.precedes(w) && w.precedes(v) }) {
			return false
		}
	}
	return true
}

// findSources counts the versions that a get can have read, and returns the last of them.
func findSources(versions []*version, op porcupine.Operation, get *load.Access) (last *version, count int) {
	overwritten := int64(math.MinInt64) // any put that returned before this time was gone when the get was called
	for _, v := range versions {
		if v.put.Return < op.Call {
			overwritten = max(overwritten, v.put.Call)
		}
	}
	for _, v := range versions {
		if v.put.Call <= op.Return && v.put.Return >= overwritten && v.explains(get) {
			last = v
			count++
		}
	}
	return last, count
}
