package kv

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"sync"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// View is an immutable state of a store. It keeps overwritten records in memory. Safe for
// concurrent use.
type View struct {
	copying    sync.Mutex // because copying a tree modifies it
	tree       tree
	sessions   sessionTable
	state      State
	membership *kvv1.Membership
}

func (v *View) copy() (tree, sessionTable) {
	v.copying.Lock()
	defer v.copying.Unlock()
	return v.tree.copy(), v.sessions.copy()
}

// State returns the revision, index and size of the view.
func (v *View) State() State { return v.state }

// Membership returns the view's membership. It is never nil and read-only.
func (v *View) Membership() *kvv1.Membership { return v.membership }

// Scan visits the keys from start (inclusive) to end (exclusive) in order, until visit
// returns false. A nil end means no limit.
func (v *View) Scan(start, end []byte, visit func(Item) bool) {
	v.tree.ascend(start, func(r *record) bool {
		if end != nil && bytes.Compare(r.inline, end) >= 0 {
			return false
		}
		return visit(r.item())
	})
}

// Hash returns a SHA-256 hash of the revision, the items and the sessions. Nodes that
// applied the same entries have the same hash, even after a snapshot.
func (v *View) Hash() [sha256.Size]byte {
	h := sha256.New()
	err := binary.Write(h, binary.LittleEndian, []uint64{v.state.Revision, v.sessions.last, uint64(v.sessions.clock)})
	w := snapshotWriter{w: h}
	if err := cmp.Or(err, w.content(v)); err != nil {
		panic("kv: a state that no snapshot can hold: " + err.Error())
	}
	return [sha256.Size]byte(h.Sum(nil))
}
