package kv

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"sync"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// View is an immutable, point-in-time copy of a [Store]. It is safe for concurrent use.
//
// A view needs no closing, but as long as it is reachable it prevents the values that the store has
// since overwritten or deleted from being garbage collected.
type View struct {
	cloneMu    sync.Mutex // cloning a copy-on-write tree modifies the original
	tree       *tree
	sessions   sessionTable
	unfinished unfinishedCommands
	state      State
	membership *kvv1.Membership

	openRecords []record // the records, live or not, of the group that was still being filled
}

// clone returns mutable copies of the view's tree and sessions.
func (v *View) clone() (*tree, sessionTable) {
	v.cloneMu.Lock()
	defer v.cloneMu.Unlock()
	return v.tree.clone(), v.sessions.clone()
}

// State returns the log position and size of the store at the time the view was taken.
func (v *View) State() State { return v.state }

// Membership returns the cluster membership at the time the view was taken. The result is never nil
// and must not be modified.
func (v *View) Membership() *kvv1.Membership { return v.membership }

// UnfinishedCommands returns the number of commands of which the view has some chunks, but not all.
func (v *View) UnfinishedCommands() int { return len(v.unfinished) }

// Scan calls visit in key order for each item in the range [start, end), until visit returns false.
// A nil end means that the range has no upper bound.
//
// The items share memory with the view. visit may retain their slices but must not modify them.
func (v *View) Scan(start, end []byte, visit func(Item) bool) {
	v.tree.ascend(start, func(r *record) bool {
		if end != nil && bytes.Compare(r.inline, end) >= 0 {
			return false
		}
		return visit(r.item())
	})
}

// Hash returns a SHA-256 hash of the view's revision, items, sessions and unfinished commands.
// Nodes that have applied the same entries get the same hash, whether or not they restored a snapshot
// along the way.
//
// Hash reads every item. It panics if one of them is larger than [MaxItemSize].
func (v *View) Hash() [sha256.Size]byte {
	hash := sha256.New()
	header := []uint64{v.state.Revision, v.sessions.lastID, uint64(v.sessions.clock)}
	headerErr := binary.Write(hash, binary.LittleEndian, header)
	w := snapshotWriter{w: hash}
	if err := cmp.Or(headerErr, w.writeContent(v)); err != nil {
		panic("kv: cannot hash a state that does not fit into a snapshot: " + err.Error())
	}
	return [sha256.Size]byte(hash.Sum(nil))
}
