package cli

import (
	"fmt"
	"slices"

	"raftlab/kv/setting"
)

// subjects has the heading for each value of a setting's group tag, in the order of the help.
var subjects = []struct{ group, title string }{
	{group: "identity", title: "Identity and ports"},
	{group: "tls", title: "TLS"},
	{group: "batching", title: "Batching"},
	{group: "chunking", title: "Chunking and limits"},
	{group: "hardware", title: "Emulated hardware"},
	{group: "flow-control", title: "Flow control"},
	{group: "transport", title: "gRPC transport"},
	{group: "log", title: "Log and snapshots"},
	{group: "reads", title: "Reads"},
	{group: "elections", title: "Elections"},
	{group: "runtime", title: "Go runtime"},
}

// GroupBySubject returns groups for the flags of a node's settings, which keep their order within a
// group. It panics if the group tag of a setting is missing or unknown.
func GroupBySubject(settings []setting.Setting) []FlagGroup {
	var names []string
	var groups []FlagGroup
	for _, subject := range subjects {
		names = append(names, subject.group)
		groups = append(groups, FlagGroup{Title: subject.title})
	}
	for _, s := range settings {
		i := slices.Index(names, s.Group)
		if i < 0 {
			panic(fmt.Sprintf("cli: setting %s has group:%q; use one of %v", s.Name, s.Group, names))
		}
		groups[i].Flags = append(groups[i].Flags, s.Name)
	}
	return groups
}
