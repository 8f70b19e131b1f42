package history

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"

	"raftlab/bench/internal/load"
)

// visualizeTimeout bounds the search for the linearizable prefixes that Visualize shows.
const visualizeTimeout = 5 * time.Second

// Result is the result of Check.
type Result struct {
	// Keys is the number of histories with at least two operations. Shorter ones are skipped,
	// because they are trivially linearizable.
	Keys int
	// Operations is the total number of operations in those histories.
	Operations int
	// UnknownOutcomes is how many of those operations received no response.
	UnknownOutcomes int
	// Violations holds the indexes of the histories that are not linearizable.
	Violations []int
	// Undecided holds the indexes of the histories whose search ran out of time or memory.
	Undecided []int
}

// Check checks each history for linearizability. It searches only if neither the revisions nor the values decide
// a history, as when values repeat. The timeout applies to all searches together.
func Check(histories []load.History, timeout time.Duration) Result {
	var r Result
	deadline := time.Now().Add(timeout)
	for i, h := range histories {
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

		switch decide(toOperations(h), time.Until(deadline)) {
		case porcupine.Illegal:
			r.Violations = append(r.Violations, i)
		case porcupine.Unknown:
			r.Undecided = append(r.Undecided, i)
		case porcupine.Ok:
		}
	}
	return r
}

// decide checks one history. The timeout applies only to the search.
func decide(operations []porcupine.Operation, timeout time.Duration) porcupine.CheckResult {
	lacksRevision := func(op porcupine.Operation) bool { return op.Input.(load.Access).Revision == load.NoRevision }
	hasRevisions := !slices.ContainsFunc(operations, lacksRevision)
	switch {
	case hasRevisions && followsRevisions(operations), !hasRevisions && followsValues(operations):
		return porcupine.Ok
	case hasRevisions && contradictsRevisions(operations), contradictsValues(operations):
		return porcupine.Illegal
	}
	return search(operations, timeout)
}

// BreakTies modifies histories from virtual time, where a client calls an operation at the very instant
// at which its previous one returns. Check would take the two for concurrent, and accept a stale read.
// No request reaches a node within a nanosecond, so each call can be moved by that much.
func BreakTies(histories []load.History) {
	for _, h := range histories {
		for i := range h.Accesses {
			a := &h.Accesses[i]
			a.Call = min(a.Call+time.Nanosecond, a.Return)
		}
	}
}

// Visualize writes Porcupine's visualization of a history to w: an HTML page that shows the longest
// linearizable prefixes that a bounded search finds. It returns any error from writing the page.
func Visualize(w io.Writer, h load.History) error {
	_, info := porcupine.CheckOperationsVerbose(new(stepBudget).limit(model), toOperations(h), visualizeTimeout)
	return porcupine.Visualize(model, info, w)
}

// keyState is the model's state of one key. The zero value means that nothing is known, as before
// the first operation.
type keyState struct {
	// revision is the key's modification revision, or 0 if the key does not exist. Unless exact is
	// set, it is only a lower bound.
	revision uint64
	exact    bool
	value    uint64 // hash of the value (see load.HashValue), or 0 if unknown
}

// step reports whether an operation's response is possible in state s, and returns the next state.
func (s keyState) step(a load.Access) (bool, keyState) {
	hasRevision := a.Return != load.Never
	if a.Revision == load.NoRevision {
		// The store does not report revisions, so assume one that is consistent with the state.
		hasRevision = false
		a.Revision = max(s.revision, 1)
	}

	switch {
	case a.Kind == load.Put && hasRevision:
		return a.Revision > s.revision, keyState{revision: a.Revision, exact: true, value: a.ValueHash}
	case a.Kind == load.Put:
		return true, keyState{revision: s.revision + 1, value: a.ValueHash}
	case !a.Found:
		return s.revision == 0, keyState{exact: true}
	}

	revisionMatches := a.Revision == s.revision || !s.exact && a.Revision > s.revision
	valueMatches := s.value == 0 || a.ValueHash == 0 || a.ValueHash == s.value
	next := keyState{revision: a.Revision, exact: true, value: cmp.Or(s.value, a.ValueHash)}
	return a.Revision > 0 && revisionMatches && valueMatches, next
}

// model is the sequential specification of one key. A load.Access serves as both the input and the
// output of an operation. Values are described by the first 16 bits of their hash.
var model = porcupine.Model{
	Init: func() any { return keyState{} },
	Step: func(s, a, _ any) (bool, any) { return s.(keyState).step(a.(load.Access)) },
	DescribeOperation: func(in, _ any) string {
		switch a := in.(load.Access); {
		case a.Kind == load.Put && a.Return == load.Never:
			return fmt.Sprintf("put %04x: no response", a.ValueHash>>48)
		case a.Kind == load.Put:
			return fmt.Sprintf("put %04x: revision %d", a.ValueHash>>48, a.Revision)
		case !a.Found:
			return "get: no such key"
		default:
			return fmt.Sprintf("get: %04x at revision %d", a.ValueHash>>48, a.Revision)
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
			return fmt.Sprintf("%04x at revision %d or later", st.value>>48, st.revision)
		}
		return fmt.Sprintf("%04x at revision %d", st.value>>48, st.revision)
	},
}

// toOperations converts a history to Porcupine's format.
//
// A truncated history lacks operations after TruncatedAt, which could explain any response from
// then on. Writes that return after that point are therefore treated as having no response, and
// such gets are dropped.
func toOperations(h load.History) []porcupine.Operation {
	var last time.Duration
	for _, a := range h.Accesses {
		last = max(last, a.Call)
		if a.Return != load.Never {
			last = max(last, a.Return)
		}
	}

	var operations []porcupine.Operation
	for _, a := range h.Accesses {
		end := a.Return
		if a.Return >= h.TruncatedAt { // also true if the operation never returned
			if a.Kind == load.Get {
				continue
			}
			a.Return = load.Never
			end = last + 1
		}
		operations = append(operations, porcupine.Operation{
			ClientId: a.Client,
			Input:    a,
			Call:     int64(a.Call),
			Return:   int64(end),
		})
	}
	return operations
}
