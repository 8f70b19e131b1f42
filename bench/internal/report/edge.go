package report

import (
	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report/phrase"
	"raftlab/kv/setting"
)

// DescribeEdges says that the recommended values are the largest or smallest ones tried, in one
// sentence each.
func DescribeEdges(edges ...analysis.Edge) string {
	var text string
	for _, e := range edges {
		if position := describeEdge(&e); position != "" {
			text = phrase.Join(" ", text, e.Value+" is "+position+".")
		}
	}
	return text
}

// describeEdge returns a phrase such as "the largest chunk-size value tried". It returns "" if e is nil, or if
// the setting allows no value beyond it.
func describeEdge(e *analysis.Edge) string {
	switch {
	case e == nil, isOwnBound(e):
		return ""
	case e.IsLargest:
		return "the largest " + e.Setting + " value tried"
	}
	return "the smallest " + e.Setting + " value tried"
}

func isOwnBound(e *analysis.Edge) bool {
	// Nothing is less than zero, a count starts at 1 and a fraction ends there, whoever declares them.
	if e.Value == "0" || e.Value == "0s" || e.Value == "1" {
		return true
	}
	defaults := experiment.DefaultSettings(nil)
	s, err := defaults.Lookup(setting.NameOf(e.Setting))
	return err == nil && s.Set(e.Value) == nil && s.IsAtLimit()
}
