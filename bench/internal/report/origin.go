package report

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
)

// fact is a name and a value.
type fact struct{ Name, Value string }

// environment describes the machine and the build.
func (d *Report) environment() []fact {
	e, r := d.Run.Environment, d.Run
	return []fact{
		{"run", r.ID},
		{"the same again", d.command("--seed", fmt.Sprint(r.Seed))},
		{"commit", e.Commit},
		{"work tree dirty", e.Dirty},
		{"servers", strings.TrimSpace(e.ServerBin + " " + e.ServerInfo)},
		{"Go", e.Go},
		{"system", strings.TrimSpace(e.OS + "/" + e.Arch + " " + e.Kernel)},
		{"CPU", e.CPU},
		{"cores", fmt.Sprintf("%d (GOMAXPROCS %d)", e.Cores, e.GOMAXPROCS)},
		{"memory", memory(float64(e.MemoryBytes))},
		{"frequency governor", e.Governor},
		{"race detector", map[bool]string{true: "on: the figures mean little", false: "off"}[e.Race]},
	}
}

// command returns the command line to repeat this run into a new folder, with another value of a flag.
func (d *Report) command(flag, value string) string {
	dropped := []string{"--out", flag}
	var parts []string
	for i, a := range d.Run.Command {
		name, _, _ := strings.Cut(a, "=")
		isValue := i > 0 && slices.Contains(dropped, d.Run.Command[i-1])
		if isValue || slices.Contains(dropped, name) {
			continue
		}
		parts = append(parts, shellQuote(a))
	}
	return strings.Join(append(parts, flag, value), " ")
}

// shellQuote makes a word of a POSIX shell.
func shellQuote(s string) string {
	safe := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("_-./=:,@%+", r)
	}
	if s != "" && strings.IndexFunc(s, func(r rune) bool { return !safe(r) }) < 0 {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

var raftkvBuild = regexp.MustCompile(`^([0-9a-f]{7,}|unknown)(-dirty)?( |$)`)

// shortCommit returns the commit of raftkv's nodes or, without any of their own, of raftbench.
func shortCommit(e results.Environment) string {
	if build := raftkvBuild.FindStringSubmatch(e.ServerInfo); build != nil {
		e.Commit, e.Dirty = build[1], fmt.Sprint(build[2] != "")
	}
	c := e.Commit
	if len(c) > 12 {
		c = c[:12]
	}
	if c == "" {
		c = "unknown"
	}
	if e.Dirty == "true" {
		c += ", changed"
	}
	return c
}

// sinceLast returns the change of throughput since the last run, in words; "" for none. A run with several
// builds has its own baseline.
func (d *Report) sinceLast() string {
	if d.Dir == "" || !d.Run.Complete || d.Run.Noisy() || slices.Contains(d.Run.Experiment.Axes, results.ServerBinKey) {
		return ""
	}
	earlier := results.EarlierRun(d.Dir, d.Run)
	if earlier == nil {
		return ""
	}
	mean, lowest := analysis.ChangeSince(earlier, d.Run)
	change := analysis.MoreOrLess(mean) + " throughput"
	switch {
	case math.IsNaN(mean):
		return ""
	case math.Abs(mean-1) <= analysis.RunToRunNoise:
		change = "no clear change of throughput (" + analysis.MoreOrLess(mean) + ")"
	}
	sentence := fmt.Sprintf("Since %s, commit %s: %s, relative to a bare gRPC exchange.",
		earlier.Started.UTC().Format("2 January 15:04 UTC"), shortCommit(earlier.Environment), change)
	if lowest < min(1, mean)-analysis.RunToRunNoise {
		sentence += " That is the average; one variant measured " + analysis.MoreOrLess(lowest) + "."
	}
	return sentence
}

// caveats returns the main conditions of the runs' rates: the wait for a disk, and the load generator's
// largest share of the CPU.
func caveats(runs ...*Report) string {
	disks, share, full, others := map[string]bool{}, 0.0, false, 0.0
	for _, d := range runs {
		for _, v := range d.Summary.Variants {
			c := v.Variant.Config
			if c["topology"] != cluster.External { // else its nodes are others, too
				others = max(others, d.Run.BackgroundCPU)
			}
			ours := slices.Contains([]string{"", results.TargetRaftkv, results.TargetDirect}, c["target"]) && c["topology"] != cluster.External
			switch {
			case v.Variant.Role != results.RoleMeasured:
				continue
			case !ours: // they may have other settings
				disks[""] = true
			case c["storage"] == "memory":
				disks["No disk takes part."] = true
			case c["sync"] == "never":
				disks["Writes do not wait for a disk."] = true
			default:
				disks["Writes wait for fsync."] = true
			}
			load := v.Metrics[analysis.MetricGeneratorCPU].Center
			busy := v.Metrics[analysis.MetricTotalCPU].Center > 0.9 && v.Variant.Rate() == 0
			if load > 0 && (busy && !full || busy == full && load > share) { // in a process with nodes it is unknown
				share, full = load, busy
			}
		}
	}
	words := sortedKeys(disks)
	if len(words) > 1 { // each variant names its storage
		words = nil
	}
	switch {
	case share == 0: // unknown
	case share > 0.9: // of its own machines
		words = append(words, "The CPU of the load generator was the limit.")
	case full && others > share:
		words = append(words, fmt.Sprintf("All cores were busy, and other programs took %s of that: "+
			"on a quiet machine, nodes do more.", percent(others)))
	case full:
		words = append(words, fmt.Sprintf("All cores were busy, and the load generator took up to %s of that: "+
			"on machines of their own, nodes do more.", percent(share)))
	default:
		words = append(words, "The load generator takes up to "+percent(share)+" of the CPU.")
	}
	return strings.TrimSpace(strings.Join(append(words, uptime(runs)), " "))
}

// uptime says how long the servers had been running when their measurement windows ended; "" if that is unknown.
func uptime(runs []*Report) string {
	var seconds []float64
	for _, d := range runs {
		for i := range d.Run.Trials {
			if t := &d.Run.Trials[i]; t.UptimeS > 0 && t.Kind != results.TrialProfile {
				seconds = append(seconds, t.UptimeS)
			}
		}
	}
	if len(seconds) == 0 {
		return ""
	}
	shortest := analysis.Seconds(slices.Min(seconds))
	span := analysis.Seconds(slices.Max(seconds))
	if shortest != span {
		span = shortest + " to " + span
	}
	return "Server uptime was " + span + " at the end of a measurement window, so less frequent periodic jobs don't show."
}
