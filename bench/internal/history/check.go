package history

import (
	"cmp"
	"fmt"
	"io"
	"time"

	"github.com/anishathalye/porcupine"

	"raftlab/bench/internal/load"
)

// Result is the result of Histories.
type Result struct {
	Keys            int // with two operations or more: a single one proves nothing
	Operations      int // that were recorded
	UnknownOutcomes int // among them
	// Violations are the indices of histories that are not linearizable. Undecided are the ones
	// that took too long to check.
	Violations, TimedOut []int
}

// Check checks histories one by one, within limit in all.
func Check(all []load.History, limit time.Duration) Result {
	var r Result
	deadline := time.Now().Add(limit)
	for i, h := range all {
		if len(h.Accesses) < 2 {
			continue
		}
		r.Keys++
		r.Operations += len(h.Accesses)
		for _, a := range h.Accesses {
			if a.Return == load.Never {
				r.UnknownOutcomes++
			}
		}
		left := time.Until(deadline)
		if left <= 0 { // 0 would mean no limit
			r.TimedOut = append(r.TimedOut, i)
			continue
		}
		switch porcupine.CheckOperationsTimeout(model, toOperations(h), left) {
		case porcupine.Illegal:
			r.Violations = append(r.Violations, i)
		case porcupine.Unknown:
			r.TimedOut = append(r.TimedOut, i)
		case porcupine.Ok:
		}
	}
	return r
}

// Visualize writes porcupine's picture of a history: an HTML page with its longest linearizable parts.
// The search for them ends after five seconds.
func Visualize(w io.Writer, h load.History) error {
	_, info := porcupine.CheckOperationsVerbose(model, toOperations(h), 5*time.Second)
	return porcupine.Visualize(model, info, w)
}

// keyState is the state of one key. Its zero value is unknown, as before the first operation.
type keyState struct {
	// revision is the key's revision, or 0 if the key does not exist. It is a lower bound unless
	// exact.
	revision uint64
	exact    bool
	value    uint64 // load.HashValue; 0 if unknown
}

// step applies an operation to a state. It returns false if the answer is impossible there.
func (s keyState) step(a load.Access) (bool, keyState) {
	answered := a.Return != load.Never
	if a.Revision == load.NoRevision {
		answered, a.Revision = false, max(s.revision, 1)
	}
	switch {
	case a.Kind == load.Put && answered:
		return a.Revision > s.revision, keyState{a.Revision, true, a.ValueHash}
	case a.Kind == load.Put:
		return true, keyState{s.revision + 1, false, a.ValueHash}
	case !a.Found:
		return s.revision == 0, keyState{exact: true}
	}
	sameRevision := a.Revision == s.revision || !s.exact && a.Revision > s.revision
	sameValue := s.value == 0 || a.ValueHash == 0 || a.ValueHash == s.value
	return a.Revision > 0 && sameRevision && sameValue, keyState{a.Revision, true, cmp.Or(s.value, a.ValueHash)}
}

var model = porcupine.Model{
	Init: func() any { return keyState{} },
	Step: func(s, a, _ any) (bool, any) { return s.(keyState).step(a.(load.Access)) },
	DescribeOperation: func(in, _ any) string {
		switch a := in.(load.Access); {
		case a.Kind == load.Put && a.Return == load.Never:
			return fmt.Sprintf("put %04x: no answer", a.ValueHash>>48)
		case a.Kind == load.Put:
			return fmt.Sprintf("put %04x: revision %d", a.ValueHash>>48, a.Revision)
		case !a.Found:
			return "get: no such key"
		default:
			return fmt.Sprintf("get: %04x of revision %d", a.ValueHash>>48, a.Revision)
		}
	},
	DescribeState: func(s any) string {
		st := s.(keyState)
		switch {
		case st == keyState{}:
			return "unknown"
		case st.exact && st.revision == 0:
			return "no such key"
		case !st.exact:
			return fmt.Sprintf("%04x of revision %d or later", st.value>>48, st.revision)
		}
		return fmt.Sprintf("%04x of revision %d", st.value>>48, st.revision)
	},
}

// toOperations converts a history for porcupine. After its cut, operations are missing: later writes
// count as unanswered, and later gets are left out.
func toOperations(h load.History) []porcupine.Operation {
	var last time.Duration
	for _, a := range h.Accesses {
		last = max(last, a.Call)
		if a.Return != load.Never {
			last = max(last, a.Return)
		}
	}
	var all []porcupine.Operation
	for _, a := range h.Accesses {
		end := a.Return
		if a.Return >= h.TruncatedAt { // Never too
			if a.Kind == load.Get {
				continue
			}
			a.Return, end = load.Never, last+1
		}
		all = append(all, porcupine.Operation{ClientId: a.Client, Input: a, Call: int64(a.Call), Return: int64(end)})
	}
	return all
}
