// Package activity collects when the nodes of raftkv ran fsyncs, collected garbage, and saved or sent
// snapshots.
//
// The nodes time these themselves, and add them to a status that asks for them. How often they are
// asked therefore affects only how much is lost when one is killed. Each report includes the node's
// current time, so no clocks need to agree.
package activity

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/results"
	"raftlab/internal/timer"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
)

const (
	// finalTimeout limits the requests of [Recorder.Finish].
	finalTimeout = time.Second
	// sharedProcess stands for the process of in-process nodes; see [results.NodeActivity].
	sharedProcess = 0
)

// StatusFunc requests a node's status with its activity since a time on the node's own clock.
type StatusFunc func(ctx context.Context, n *cluster.Node, since time.Time) (*clusterv1.StatusResponse, error)

// Recorder accumulates the reports of the nodes during one trial. It is safe for concurrent use.
type Recorder struct {
	status StatusFunc

	mu    sync.Mutex
	nodes map[uint64]*history // by ID, across restarts
}

// history is what one node has reported.
type history struct {
	reportedUntil int64 // in Unix nanoseconds on the node's clock
	observed      []span

	fsyncs, collections, saved, sent spanSet
}

// span is a time on the clock of this process.
type span struct {
	start      time.Time
	duration   time.Duration
	unfinished bool
}

// spanSet holds spans by their start on the node's clock, because several reports may list the same one.
type spanSet map[int64]span

// NewRecorder returns a recorder that sends its requests with status.
func NewRecorder(status StatusFunc) *Recorder {
	return &Recorder{status: status, nodes: map[uint64]*history{}}
}

// Status returns the status of a node, and records the activity since the node's previous one.
func (r *Recorder) Status(ctx context.Context, n *cluster.Node) (*clusterv1.StatusResponse, error) {
	since := int64(1) // all that the node remembers
	r.mu.Lock()
	if h := r.nodes[n.ID]; h != nil {
		since = h.reportedUntil
	}
	r.mu.Unlock()

	status, err := r.status(ctx, n, time.Unix(0, since))
	if a := status.GetActivity(); a != nil { // nil after an error
		r.record(n, a, time.Now())
	}
	return status, err
}

func (r *Recorder) record(n *cluster.Node, a *clusterv1.Activity, received time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	// A request may wait for a busy or paused node, whereas the response leaves as soon as it is made.
	localTime := func(unixNanos int64) time.Time { return received.Add(time.Duration(unixNanos - a.GetNowUnixNanos())) }
	add := func(set spanSet, spans []*clusterv1.Span) {
		for _, s := range spans {
			start, duration := s.GetStartUnixNanos(), time.Duration(s.GetDurationNanos())
			if known, ok := set[start]; !ok || known.unfinished && duration >= known.duration {
				set[start] = span{start: localTime(start), duration: duration, unfinished: s.GetUnfinished()}
			}
		}
	}

	h := r.historyOf(n.ID)
	from := localTime(a.GetFromUnixNanos())
	if last := len(h.observed) - 1; last >= 0 && a.GetFromUnixNanos() <= h.reportedUntil {
		h.observed[last].duration = received.Sub(h.observed[last].start)
	} else {
		h.observed = append(h.observed, span{start: from, duration: received.Sub(from)})
	}
	h.reportedUntil = max(h.reportedUntil, a.GetNowUnixNanos())
	add(h.fsyncs, a.GetFsyncs())
	add(h.saved, a.GetSnapshotsSaved())
	add(h.sent, a.GetSnapshotsSent())
	if timer.IsVirtual() && n.Local() != nil { // a collection takes no simulated time
		return
	}
	if n.Local() != nil {
		h = r.historyOf(sharedProcess)
	}
	add(h.collections, a.GetGarbageCollections())
}

func (r *Recorder) historyOf(id uint64) *history {
	if r.nodes[id] == nil {
		r.nodes[id] = &history{fsyncs: spanSet{}, collections: spanSet{}, saved: spanSet{}, sent: spanSet{}}
	}
	return r.nodes[id]
}

// Finish asks the running nodes for a last report, and returns the activity during a window that has
// ended, in the order of the nodes' IDs. It leaves out the nodes that have never reported.
func (r *Recorder) Finish(
	ctx context.Context, nodes []*cluster.Node, start time.Time, length time.Duration,
) []results.NodeActivity {
	ctx, cancel := context.WithTimeout(ctx, finalTimeout)
	defer cancel()
	var requests sync.WaitGroup
	for _, n := range nodes {
		if !n.Exited() && !n.Paused() {
			requests.Go(func() { _, _ = r.Status(ctx, n) }) // a failure shows as unobserved time
		}
	}
	requests.Wait()

	r.mu.Lock()
	defer r.mu.Unlock()
	w := window{start: start, length: length}
	var all []results.NodeActivity
	for _, id := range slices.Sorted(maps.Keys(r.nodes)) {
		h := r.nodes[id]
		a := results.NodeActivity{
			Node:               id,
			Fsyncs:             w.longest(h.fsyncs),
			GarbageCollections: w.longest(h.collections),
			SnapshotsSaved:     w.longest(h.saved),
			SnapshotsSent:      w.longest(h.sent),
		}
		if id != sharedProcess {
			a.Unobserved = w.gaps(h.observed)
		}
		all = append(all, a)
	}
	return all
}

// window is the measurement window.
type window struct {
	start  time.Time
	length time.Duration
}

// longest returns, for each part of the window, the longest span that begins in it. A span that
// reaches into the window from before it belongs to the first part.
func (w window) longest(set spanSet) []results.Span {
	byPart := map[int]results.Span{}
	for _, key := range slices.Sorted(maps.Keys(set)) {
		s := set[key]
		offset := s.start.Sub(w.start)
		if offset >= w.length || offset+s.duration <= 0 {
			continue
		}
		part := int(max(0, offset) * results.ActivityParts / w.length)
		if int64(s.duration) > byPart[part].DurationNs {
			byPart[part] = results.Span{OffsetS: seconds(offset), DurationNs: int64(s.duration), Unfinished: s.unfinished}
		}
	}
	return slices.SortedFunc(maps.Values(byPart), func(a, b results.Span) int { return cmp.Compare(a.OffsetS, b.OffsetS) })
}

// gaps returns the times of the window that some spans, which are in order, do not cover.
func (w window) gaps(observed []span) []results.Span {
	var gaps []results.Span
	var covered time.Duration
	for _, s := range append(slices.Clone(observed), span{start: w.start.Add(w.length)}) {
		offset := s.start.Sub(w.start)
		if gap := min(offset, w.length) - covered; gap > 0 {
			gaps = append(gaps, results.Span{OffsetS: seconds(covered), DurationNs: int64(gap)})
		}
		covered = max(covered, offset+s.duration)
	}
	return gaps
}

func seconds(d time.Duration) float64 { return float64(d.Milliseconds()) / 1000 }
