package chart

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/internal/xslices"
)

// The limits of a panel, which keep it readable and small.
const (
	maxRequestRows = 12
	maxRequestBars = 80
	maxNodeBars    = 110
	maxArrows      = 180
	maxStepSpans   = 180
	// maxPackedRequests bounds the time of packRows, which is quadratic.
	maxPackedRequests = 10_000
)

// stroke is a bar or an arrow with its ends in pixels. It stands for count intervals, and embeds the first.
type stroke struct {
	*Interval
	track
	left, right float64 // of the first interval
	lastRight   float64
	totalWidth  float64 // of all intervals
	count       int
}

// track is where a stroke runs: along one row or lifeline, or from one lifeline to another.
type track struct {
	from, to       int
	noStart, noEnd bool
}

func (s *stroke) tooltip() string {
	if s.count == 1 {
		return s.Tooltip
	}
	return fmt.Sprintf("First of %d: %s", s.count, s.Tooltip)
}

// thinOut merges neighboring strokes until at most limit remain, or none are within maxDistance pixels of
// each other. It takes from the most numerous kind, so that a few votes survive among many appends.
// The result is ordered by kind, with the heaviest last.
func thinOut(strokes []stroke, limit int, maxDistance float64) []stroke {
	type group struct {
		all, merged []stroke
		distance    float64
	}
	slices.SortStableFunc(strokes, func(a, b stroke) int {
		return cmp.Or(cmp.Compare(a.Kind.weight(), b.Kind.weight()), cmp.Compare(a.Kind.Style, b.Kind.Style),
			cmp.Compare(a.Kind.Name, b.Kind.Name), cmp.Compare(a.left, b.left))
	})
	var groups []*group
	for i, s := range strokes {
		if i == 0 || s.Kind != strokes[i-1].Kind {
			groups = append(groups, &group{distance: 1})
		}
		g := groups[len(groups)-1]
		g.all = append(g.all, s)
		g.merged = g.all
	}
	crowding := func(g *group) float64 { return float64(len(g.merged)) / float64(g.all[0].Kind.weight()) }
	open := slices.Clone(groups)
	for total := len(strokes); total > limit && len(open) > 0; {
		g := slices.MaxFunc(open, func(a, b *group) int { return cmp.Compare(crowding(a), crowding(b)) })
		total -= len(g.merged)
		g.merged = mergeWithin(g.all, g.distance)
		total += len(g.merged)
		g.distance *= 1.2
		open = xslices.Filter(open, func(g *group) bool { return g.distance <= maxDistance })
	}
	var merged []stroke
	for _, g := range groups {
		merged = append(merged, g.merged...)
	}
	return merged
}

// mergeWithin merges the strokes of a track that both start and end within a distance of each other. A
// long bar is thus never merged with its successor. The strokes must be in the order of their starts.
func mergeWithin(strokes []stroke, distance float64) []stroke {
	var merged []stroke
	latest := map[track]int{} // indexes merged
	for _, s := range strokes {
		i, ok := latest[s.track]
		if ok && s.left-merged[i].left < distance && s.right-merged[i].right < distance {
			merged[i].count++
			merged[i].totalWidth += s.totalWidth
			merged[i].lastRight = max(merged[i].lastRight, s.right)
			continue
		}
		latest[s.track] = len(merged)
		merged = append(merged, s)
	}
	return merged
}

// packRows arranges requests, which include focus, in rows in which they don't overlap. The row of focus
// comes first. Of more than maxRequestRows rows, it returns an evenly spaced sample.
func packRows(requests []*Interval, focus *Interval) [][]*Interval {
	slices.SortStableFunc(requests, func(a, b *Interval) int { return cmp.Compare(a.Start, b.Start) })
	rows := [][]*Interval{nil}
	stride := len(requests)/maxPackedRequests + 1
	for n, r := range requests {
		if n%stride != 0 && r != focus {
			continue
		}
		i := 0
		if overlapsFocus := r.Start < focus.End && r.End > focus.Start; overlapsFocus {
			i = 1
		}
		for i < len(rows) && len(rows[i]) > 0 && rows[i][len(rows[i])-1].End > r.Start {
			i++
		}
		if r == focus {
			i = 0
		}
		if i == len(rows) {
			rows = append(rows, nil)
		}
		rows[i] = append(rows[i], r)
	}
	sample := make([][]*Interval, min(len(rows), maxRequestRows))
	for i := range sample {
		sample[i] = rows[i*len(rows)/len(sample)]
	}
	return sample
}
