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

	absent  = "-" // no value
	omitted = "?" // a large value that a repeated answer leaves out
)

// operation is a call on one key with its answer.
type operation struct {
	client, kind, key string
	value             string // to write; values are never written twice
	expect            string // by swap
	call, returned    time.Duration
	unknown           bool // a write without an answer

	ok       bool   // the swap matched, or the deleted key was there
	got      string // by get, or by swap without a match
	version  uint64
	revision uint64 // of the store; 0 is unknown
}

func (o operation) String() string {
	end := fmt.Sprintf("%.4f", o.returned.Seconds())
	if o.unknown {
		end = "unknown"
	}
	return fmt.Sprintf("%.4f-%s %s: %s %s value=%s expect=%s ok=%v got=%s version=%d revision=%d",
		o.call.Seconds(), end, o.client, o.kind, o.key, truncate(o.value), truncate(o.expect), o.ok, truncate(o.got), o.version, o.revision)
}

// setResult takes the answer from a response.
func (o *operation) setResult(response interface{ GetRevision() uint64 }) {
	o.revision = response.GetRevision()
	switch r := response.(type) {
	case *kvv1.WriteResponse:
		o.version = r.GetVersion()
	case *kvv1.DeleteResponse:
		o.ok = r.GetDeleted()
	case *kvv1.GetResponse:
		o.version, o.got = r.GetVersion(), valueOf(r.GetFound(), r.GetValue())
	case *kvv1.CompareAndSwapResponse:
		o.ok, o.version, o.got = r.GetSucceeded(), r.GetVersion(), valueOf(r.GetFound(), r.GetValue())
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

// keyState is the state of a key. Each write adds 1 to its version, so a write that is applied twice shows.
type keyState struct {
	value   string
	version uint64
}

// step returns whether an answer is right, and the state after the operation.
func (k keyState) step(o operation) (bool, keyState) {
	written := keyState{o.value, k.version + 1}
	switch o.kind {
	case get:
		return o.got == k.value && o.version == k.version, k
	case put:
		return o.unknown || o.version == written.version, written
	case del:
		return o.unknown || o.ok == (k.value != absent), keyState{absent, 0}
	}
	if k.value != o.expect {
		return o.unknown || !o.ok && (o.got == k.value || o.got == omitted), k
	}
	return o.unknown || o.ok && o.version == written.version, written
}

var model = porcupine.Model{
	Init: func() any { return keyState{absent, 0} },
	Step: func(s, in, _ any) (bool, any) { ok, k := s.(keyState).step(in.(operation)); return ok, k },
}

// checkHistory returns what is wrong with the answers of all clients.
func checkHistory(all []operation) (faults []string) {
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
			faults = append(faults, fmt.Sprintf("linearizability of %s: %s\n%s", name, result, &lines))
		}
	}
	return append(faults, checkRevisions(all)...)
}

// checkRevisions checks that revisions follow real time, whatever the keys.
func checkRevisions(all []operation) []string {
	answered := slices.DeleteFunc(slices.Clone(all), func(o operation) bool { return o.unknown || o.revision == 0 })
	byEnd := slices.SortedFunc(slices.Values(answered), func(a, b operation) int { return cmp.Compare(a.returned, b.returned) })
	slices.SortStableFunc(answered, func(a, b operation) int { return cmp.Compare(a.call, b.call) })
	var newest operation
	for _, o := range answered {
		for ; len(byEnd) > 0 && byEnd[0].returned < o.call; byEnd = byEnd[1:] {
			if byEnd[0].revision > newest.revision {
				newest = byEnd[0]
			}
		}
		if o.revision < newest.revision {
			return []string{fmt.Sprintf("an answer is older than an earlier one:\n%v\n%v", newest, o)}
		}
	}
	return nil
}
