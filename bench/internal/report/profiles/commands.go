package profiles

import (
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/results"
	"raftlab/internal/printable"
)

// PprofViewer is the command that opens profiles in a browser.
const PprofViewer = "go tool pprof -http=:"

// profileFilePattern matches the names that the lab gives to profiles. pprof would fetch other
// names from the network if there is no such file.
var profileFilePattern = regexp.MustCompile(`^pprof/(\w[\w=@+.,-]*/)?\w[\w-]*/([\w-]+\.pb\.gz|trace\.out)$`)

// profilePath returns the path of a file in a profile's directory. It returns "" if the run has no
// directory, or if it recorded a name that the lab would not have chosen.
func profilePath(runDir, dir, file string) string {
	if runDir == "" || !profileFilePattern.MatchString(dir+"/"+file) {
		return ""
	}
	return filepath.Join(runDir, dir, file)
}

// LeaderDir returns the path of the directory with the profiles of the baseline's leader, which
// include [results.CPUProfileFile]. It returns "" if the run has no such profile.
func LeaderDir(r *report.Report) string {
	p := r.Summary.Profiles
	if p == nil || len(p.Leaders) == 0 {
		return ""
	}
	if file := profilePath(r.Dir, p.Leaders[0].Dir, results.CPUProfileFile); file != "" {
		return filepath.Dir(file)
	}
	return ""
}

// CPUCommand returns a command that opens the CPU profile of a variant's leader. If the leader is
// unknown, the command merges the profiles of all processes. It returns "" if there are none.
func CPUCommand(r *report.Report, variant string) string {
	var paths []string
	for _, t := range r.Run.ProfiledTrials(variant) {
		for _, name := range t.Profiles {
			dir := path.Dir(name)
			file := path.Base(name)
			isWanted := file == results.CPUProfileFile && (t.LeaderProfile == nil || t.LeaderProfile.Dir == dir)
			if p := profilePath(r.Dir, dir, file); isWanted && p != "" {
				paths = append(paths, printable.ShellQuote(p))
			}
		}
	}
	if len(paths) == 0 {
		return ""
	}
	return PprofViewer + " " + strings.Join(paths, " ")
}

// diffCommand returns a command that shows the difference in CPU time per unit of work between the
// first two leaders, or "" if they are not comparable.
func diffCommand(runDir string, p *answer.Profiles) string {
	if p.Change == nil {
		return ""
	}
	baseline := profilePath(runDir, p.Leaders[0].Dir, p.Unit.ProfileFile())
	variant := profilePath(runDir, p.Leaders[1].Dir, p.Unit.ProfileFile())
	if baseline == "" || variant == "" {
		return ""
	}
	return PprofViewer + " -diff_base " + printable.ShellQuote(baseline) + " " + printable.ShellQuote(variant)
}

// Steps returns the command that opens the CPU profile of the baseline's leader.
// For a run that recorded another kind of profile, it returns those of all profiled variants.
func Steps(r *report.Report) []doc.Command {
	dir := LeaderDir(r)
	if dir == "" {
		return OtherCommands(r, "")
	}

	name := "Profile"
	if leader := r.Summary.Profiles.Leaders[0]; leader.FewSamples {
		name += fmt.Sprintf(" (only %d samples)", leader.Samples)
	}
	file := filepath.Join(dir, results.CPUProfileFile)
	return []doc.Command{{Purpose: name, Line: PprofViewer + " " + printable.ShellQuote(file)}}
}
