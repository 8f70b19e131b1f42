package recording

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// item is an element of one of the lists of a recording.
type item interface {
	span() (start, end time.Duration)
}

func (m Message) span() (start, end time.Duration) { return m.Sent, m.Received }
func (w Write) span() (start, end time.Duration)   { return w.Start, w.End }
func (r Role) span() (start, end time.Duration)    { return r.At, r.At }
func (f Fault) span() (start, end time.Duration)   { return f.At, f.At }
func (r Request) span() (start, end time.Duration) { return r.Start, r.End }

// Trim completes a recording whose lists were gathered from several sources. It sorts them, drops what lies
// outside the stretch, and sets Nodes.
func (r *Recording) Trim() {
	r.Messages = overlapping(r.Messages, r.Start, r.End)
	r.Writes = overlapping(r.Writes, r.Start, r.End)
	r.Faults = overlapping(r.Faults, r.Start, r.End)
	r.Requests = overlapping(r.Requests, r.Start, r.End)
	for i := range r.Roles { // a role lasts
		r.Roles[i].At = max(r.Roles[i].At, r.Start)
	}
	r.Roles = overlapping(r.Roles, r.Start, r.End)
	r.Lost = slices.Compact(slices.Sorted(slices.Values(r.Lost)))
	r.Nodes = r.mentionedNodes()
}

// overlapping sorts items, and keeps those that overlap a time.
func overlapping[T item](items []T, from, to time.Duration) []T {
	items = slices.DeleteFunc(items, func(it T) bool {
		start, end := it.span()
		return end < from || start > to
	})
	slices.SortStableFunc(items, func(a, b T) int {
		startA, _ := a.span()
		startB, _ := b.span()
		return cmp.Compare(startA, startB)
	})
	return items
}

// mentionedNodes returns the IDs of the nodes that the recording says anything about, in ascending order.
func (r *Recording) mentionedNodes() []uint64 {
	ids := map[uint64]bool{}
	for _, id := range r.Lost {
		ids[id] = true
	}
	for _, m := range r.Messages {
		ids[m.From], ids[m.To] = true, true
	}
	for _, w := range r.Writes {
		ids[w.Node] = true
	}
	for _, role := range r.Roles {
		ids[role.Node] = true
	}
	for _, f := range r.Faults {
		if f.Node != 0 {
			ids[f.Node] = true
		}
	}
	return slices.Sorted(maps.Keys(ids))
}
