package sequence

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/results/recording"
	"raftlab/internal/xslices"
)

// path is what a request waited for. It is empty if the recording does not tell, as for a request that failed.
type path struct {
	messages map[recording.Message]chart.Kind
	writes   map[recording.Write]bool
	waits    map[uint64][]chart.Interval // by node
	steps    []chart.Step
	caveat   string
}

// path returns that of the scene's request.
func (s scene) path() path {
	switch r := s.focus; {
	case r.Error != "", len(s.nodes) < len(s.Recording.Nodes): // the path may lead to a node that is not shown
		return path{}
	case r.Index > 0:
		return writePath(s.Variant, r)
	case strings.HasSuffix(r.Class, "get"), r.Class == "scan":
		return readPath(s.Variant, r)
	}
	return path{}
}

// messagesDuring returns the messages that were sent during a request, and did not arrive after it.
func messagesDuring(rec *recording.Recording, r recording.Request) []recording.Message {
	return xslices.Filter(rec.Messages, func(m recording.Message) bool {
		return m.Sent >= r.Start && m.Received <= r.End
	})
}

func hasArrived(m recording.Message) bool { return m.Seen == recording.BothEnds }

func sortByArrival(messages []recording.Message) {
	slices.SortStableFunc(messages, func(a, b recording.Message) int { return cmp.Compare(a.Received, b.Received) })
}

func span(kind chart.Kind, start, end time.Duration) chart.Interval {
	return chart.Interval{Kind: kind, Start: start, End: end}
}
