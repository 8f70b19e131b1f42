package profiles

import (
	"path"
	"slices"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/results"
	"raftlab/internal/printable"
)

// otherKinds describes the kinds of profile that a report does not analyze, and only points to.
var otherKinds = map[string]struct{ name, viewer string }{
	results.ProfileMutex: {name: "Mutex profile", viewer: PprofViewer},
	results.ProfileBlock: {name: "Block profile", viewer: PprofViewer},
	results.ProfileTrace: {name: "Trace", viewer: "go tool trace"},
}

// OtherCommands returns the commands that open the leader's mutex profile, block profile or execution
// trace, for one variant or for all if variant is empty. If the leader is unknown or its file is missing,
// each node has a command. The paths tell them apart.
func OtherCommands(r *report.Report, variant string) []doc.Command {
	kind := r.Run.ProfileKind()
	other, ok := otherKinds[kind]
	if !ok {
		return nil
	}
	file := results.ProfileFile(kind)

	var commands []doc.Command
	for _, t := range r.Run.ProfiledTrials(variant) {
		var dirs []string
		for _, name := range t.Profiles {
			if dir := path.Dir(name); path.Base(name) == file && path.Base(dir) != results.ProcessGenerator {
				dirs = append(dirs, dir)
			}
		}
		if i := slices.IndexFunc(dirs, func(dir string) bool { return path.Base(dir) == results.LeaderDir }); i >= 0 {
			dirs = dirs[i : i+1]
		}
		for _, dir := range dirs {
			if location := profilePath(r.Dir, dir, file); location != "" {
				commands = append(commands, doc.Command{
					Purpose: other.name,
					Line:    other.viewer + " " + printable.ShellQuote(location),
				})
			}
		}
	}
	return commands
}
