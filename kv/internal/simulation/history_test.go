package simulation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const (
	put  = "put"
	get  = "get"
	del  = "delete"
	swap = "swap"

	absent  = "-" // stands for the value of a key that does not exist
	omitted = "?" // stands for a large value that the response to a retry leaves out
)

// operation is a call on one key, together with its response.
type operation struct {
	client   string
	kind     string
	key      string
	value    string // the value to write, which is unique
	expect   string // the value that a swap expects
	call     time.Duration
	returned time.Duration
	unknown  bool // whether this is a write with an unknown outcome

	ok       bool   // whether the swap succeeded, or the deleted key existed
	got      string // the value returned by a get or a failed swap
	version  uint64 // the key's version
	revision uint64 // the store's revision, or 0 if unknown
	index    uint64 // the Raft index of an acknowledged put, or else 0
}

func (o operation) String() string {
	end := fmt.Sprintf("%.4f", o.returned.Seconds())
	if o.unknown {
		end = "unknown"
	}
	return fmt.Sprintf("%.4f-%s %s: %s %s value=%s expect=%s ok=%v got=%s version=%d revision=%d",
		o.call.Seconds(), end, o.client, o.kind, o.key,
		truncate(o.value), truncate(o.expect), o.ok, truncate(o.got), o.version, o.revision)
}

// setResult copies the result of the operation from its response.
func (o *operation) setResult(response interface{ GetRevision() uint64 }) {
	o.revision = response.GetRevision()
	switch r := response.(type) {
	case *kvv1.WriteResponse:
		o.version = r.GetVersion()
		o.index = r.GetAppliedIndex()
	case *kvv1.DeleteResponse:
		o.ok = r.GetDeleted()
	case *kvv1.GetResponse:
		o.version = r.GetVersion()
		o.got = valueOf(r.GetFound(), r.GetValue())
	case *kvv1.CompareAndSwapResponse:
		o.ok = r.GetSucceeded()
		o.version = r.GetVersion()
		o.got = valueOf(r.GetFound(), r.GetValue())
		if r.GetValueOmitted() {
			o.got = omitted
		}
	}
}

func valueOf(found bool, value []byte) string {
	if !found {
		return absent
	}
	return string(value)
}

func truncate(s string) string { return s[:min(len(s), 24)] }

// keyState is the model's state of one key. Each write increments the version, which exposes a
// write that is applied twice.
type keyState struct {
	value   string
	version uint64
}

// step reports whether an operation's response is possible in state k, and returns the next state.
func (k keyState) step(o operation) (bool, keyState) {
	written := keyState{value: o.value, version: k.version + 1}
	switch o.kind {
	case get:
		return o.got == k.value && o.version == k.version, k
	case put:
		return o.unknown || o.version == written.version, written
	case del:
		return o.unknown || o.ok == (k.value != absent), keyState{value: absent}
	}
	if k.value != o.expect {
		return o.unknown || !o.ok && (o.got == k.value || o.got == omitted), k
	}
	return o.unknown || o.ok && o.version == written.version, written
}

var model = porcupine.Model{
	Init: func() any { return keyState{value: absent} },
	Step: func(s, in, _ any) (bool, any) { return s.(keyState).step(in.(operation)) },
}

// checkHistory checks the history of all users for linearizability and describes each violation.
func checkHistory(all []operation) (violations []string) {
	byKey := map[string][]porcupine.Operation{}
	for i, o := range all {
		end := int64(o.returned)
		if o.unknown {
			end = 1 << 62
		}
		byKey[o.key] = append(byKey[o.key], porcupine.Operation{ClientId: i, Input: o, Call: int64(o.call), Return: end})
	}
	for name, operations := range byKey {
		if result := porcupine.CheckOperationsTimeout(model, operations, 20*time.Second); result != porcupine.Ok {
			var lines strings.Builder
			for _, o := range operations {
				fmt.Fprintln(&lines, o.Input)
			}
			violations = append(violations, fmt.Sprintf("linearizability of %s: %s\n%s", name, result, &lines))
		}
	}
	return append(violations, checkRevisions(all)...)
}

// checkRevisions checks that the store's revision never goes backward in real time, across all
// keys.
func checkRevisions(all []operation) []string {
	completed := slices.DeleteFunc(slices.Clone(all), func(o operation) bool { return o.unknown || o.revision == 0 })
	byEnd := slices.SortedFunc(slices.Values(completed), func(a, b operation) int {
		return cmp.Compare(a.returned, b.returned)
	})
	slices.SortStableFunc(completed, func(a, b operation) int { return cmp.Compare(a.call, b.call) })

	var newest operation // has the highest revision of all operations that returned before o was called
	for _, o := range completed {
		for ; len(byEnd) > 0 && byEnd[0].returned < o.call; byEnd = byEnd[1:] {
			if byEnd[0].revision > newest.revision {
				newest = byEnd[0]
			}
		}
		if o.revision < newest.revision {
			return []string{fmt.Sprintf("an operation saw a lower revision than an earlier one:\n%v\n%v", newest, o)}
		}
	}
	return nil
}
