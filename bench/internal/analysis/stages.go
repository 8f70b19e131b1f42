package analysis

import (
	"math"
	"slices"
	"strings"

	"gonum.org/v1/gonum/floats"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// Figures of a variant: writePrefix + stage, leaderPrefix or followerPrefix + histogram, + MeanSuffix or P99Suffix.
const (
	writePrefix    = "write/"
	leaderPrefix   = "leader/"
	followerPrefix = "followers/"
	wholeWrite     = "write"
	MeanSuffix     = "/mean"
	P99Suffix      = "/p99"

	// These are differences of means. They have no p99, since percentiles of different operations can't be subtracted.
	StageOutsideRaft = writePrefix + "client"
	unaccounted      = writePrefix + "unaccounted"
	StepRoundTrip    = writePrefix + "network"
)

// stage is a part of a write, or another distribution that nodes record.
type stage struct {
	figure, name, meaning string
	words                 string // in a reason
}

var (
	writeStages = []stage{
		{writePrefix + "queue", "queue", "received by the leader until proposed", "waiting to be proposed"},
		{writePrefix + "commit", "commit", "proposed until the leader knows of its commit", "replication"},
		{writePrefix + "apply", "apply", "committed until the leader's store has it", "applying"},
		{writePrefix + "respond", "respond", "applied until the caller has the answer", "answering"},
		// raftkv's stages cover a write from its arrival at the leader's replica to its response, without a gap.
		{
			StageOutsideRaft, "outside Raft", "the client's time less the stages: client, network, gRPC and handler",
			"time outside the leader's stages (client, network, gRPC and handler)",
		},
		// Other systems time only some parts of a write, so the rest may be anywhere, even on their disks.
		{
			unaccounted, "unaccounted", "the client's time less the stages that the system reports",
			"time that no stage accounts for",
		},
	}
	commitSteps = []stage{
		{leaderPrefix + "stage_append_nanos", "commit: leader's log", "the leader's own log takes the entry", "the leader's log"},
		{
			followerPrefix + "reassembly_nanos", "commit: fragments",
			"from the first fragment of an entry to the last, on followers", "reassembling fragments",
		},
		{
			followerPrefix + "stage_step_nanos", "commit: follower waits",
			"received until Raft processes it, on followers", "waiting for Raft on the followers",
		},
		{
			followerPrefix + "stage_durable_nanos", "commit: follower's log",
			"processed by Raft until in the log and acknowledged, on followers", "the followers' logs",
		},
		{
			StepRoundTrip, "commit: round trip",
			"commit less the followers' work: network, gRPC, queues, the leader's loop",
			"time outside the followers' work",
		},
	}
	sizes = []stage{
		{figure: leaderPrefix + "commands_per_entry", name: "commands per entry"},
		{figure: leaderPrefix + "commands_per_proposal", name: "commands per proposal"},
		{figure: leaderPrefix + "entries_per_message", name: "entries per message"},
		{figure: leaderPrefix + "frame_bytes", name: "frame size"},
		{figure: leaderPrefix + "wal_fsync_duration_nanos", name: "fsync"},
		{figure: leaderPrefix + "apply_lag_entries", name: "entries to apply, leader"},
		{figure: followerPrefix + "apply_lag_entries", name: "entries to apply, followers"},
	}
)

// ownStages returns the stages that other systems name.
func ownStages(run *results.Run) []stage {
	var own []stage
	for _, t := range run.Trials {
		if t.Stages == nil || t.Stages.Writes == nil {
			continue
		}
		for _, name := range t.Stages.Writes.Stages {
			known := func(s stage) bool { return s.figure == writePrefix+name }
			if !slices.ContainsFunc(slices.Concat(own, writeStages), known) {
				own = append(own, stage{figure: writePrefix + name, name: name, words: name})
			}
		}
	}
	return own
}

// Stages lists the means and the p99 of the stages of a write, of the steps within commit, which are partly at once, and
// of other distributions. The means of the stages add up to that of the whole write.
func Stages(run *results.Run) (means, tails []results.Metric) {
	for _, s := range slices.Concat(ownStages(run), writeStages, commitSteps, sizes) {
		unit := results.UnitCount
		switch s.figure[strings.LastIndexAny(s.figure, "_/")+1:] {
		case "bytes":
			unit = results.UnitBytes
		case "commands", "entries":
		default:
			unit = results.UnitNanoseconds
		}
		means = append(means, results.Metric{Key: s.figure + MeanSuffix, Name: s.name, Title: s.meaning, Unit: unit})
		tails = append(tails, results.Metric{Key: s.figure + P99Suffix, Name: s.name, Title: s.meaning, Unit: unit})
	}
	return means, tails
}

// setStages adds a trial's stages.
func (b *blockFigures) setStages(t *results.Trial) {
	if t.Stages == nil || t.Stages.InvalidReason != "" {
		return
	}
	service := t.Service["put"]
	slowest := float64(service.MaxNs)
	b.slowestWrite = max(b.slowestWrite, slowest)
	set := func(name string, mean, p99 float64) {
		if slowest > 0 && partOfWrite(name) {
			const resolution = 16.0 / 15 // of the nodes' histograms
			if mean > slowest || p99 > resolution*slowest {
				b.notPartOfWrite = append(b.notPartOfWrite, name)
			}
			p99 = min(p99, slowest)
		}
		b.figures.set(name+MeanSuffix, t.Repetition, mean)
		b.figures.set(name+P99Suffix, t.Repetition, p99)
	}
	for name, d := range t.Stages.OnLeader {
		set(leaderPrefix+name, d.Mean, float64(d.P99))
	}
	for name, d := range t.Stages.OnFollowers {
		set(followerPrefix+name, d.Mean, float64(d.P99))
	}
	w := t.Stages.Writes
	if w == nil || len(w.Mean) < len(w.Stages) {
		return
	}
	p99 := slices.Concat(w.P99, slices.Repeat([]float64{math.NaN()}, len(w.Stages))) // some systems know means only
	for i, name := range w.Stages {
		set(writePrefix+name, w.Mean[i], p99[i])
	}
	if service.MeanNs > 0 {
		rest := unaccounted
		if timesWholeWrites := w.Count > 0; timesWholeWrites {
			rest = StageOutsideRaft
		}
		b.figures.set(wholeWrite, t.Repetition, service.MeanNs)
		b.figures.set(rest+MeanSuffix, t.Repetition, service.MeanNs-floats.Sum(w.Mean))
	}
	// The part of commit in which no follower works on the entry, by the leader's clock less theirs.
	step, stepped := t.Stages.OnFollowers["stage_step_nanos"]
	durable, kept := t.Stages.OnFollowers["stage_durable_nanos"]
	if i := slices.Index(w.Stages, "commit"); i >= 0 && stepped && kept {
		b.figures.set(StepRoundTrip+MeanSuffix, t.Repetition, w.Mean[i]-step.Mean-durable.Mean)
	}
}

// partOfWrite reports whether a report presents a figure, given without MeanSuffix or P99Suffix, as a part of a write.
func partOfWrite(figure string) bool {
	return strings.HasPrefix(figure, writePrefix) || strings.HasPrefix(figure, leaderPrefix+"stage_") ||
		slices.ContainsFunc(commitSteps, func(s stage) bool { return s.figure == figure })
}

// dropImpossibleStages removes each stage that outlasted the slowest write of a trial. No write waited for such a
// stage: it is the work of a follower outside the quorum or, in an older run, a suspension of the nodes.
func (b *blockFigures) dropImpossibleStages() {
	for _, name := range b.notPartOfWrite {
		delete(b.figures, name+MeanSuffix)
		delete(b.figures, name+P99Suffix)
		if name == followerPrefix+"stage_step_nanos" || name == followerPrefix+"stage_durable_nanos" {
			delete(b.figures, StepRoundTrip+MeanSuffix)
		}
	}
}

// meanOfStage returns the mean of a stage of a write. Its interval is cut to the durations that a stage can have,
// from 0 to the slowest write; that costs no coverage.
func (b *blockFigures) meanOfStage(figure string) stats.Estimate {
	e := stats.Mean(b.figures[figure], confidence)
	e.Lo = max(e.Lo, 0)
	if b.slowestWrite > 0 {
		e.Hi = min(e.Hi, b.slowestWrite)
	}
	return e
}

// Attribution explains an answer by the stage of a write that makes most of the difference.
type Attribution struct {
	// More is the extra time of a write with variant Slower, compared with Faster, in nanoseconds.
	More   stats.Estimate `json:"more_ns"`
	Slower string         `json:"slower"` // its name
	Faster string         `json:"faster"`
	// Parts names the stage behind this Share of it and, if known, the step within the stage.
	Parts []string `json:"parts"`
	Share float64  `json:"share"`
}

// reason explains the lead of the best variant over the baseline or, if the baseline is the best, over the worst.
func (s *summarizer) reason(a *Result) *Attribution {
	if a.Metric != "ops/s" && !results.IsLatency(a.Metric) {
		return nil // averages of a window explain no event, and bytes are not the same work
	}
	if a.Best != a.Baseline {
		return s.writeDifference(s.samples[a.Best], s.samples[a.Baseline])
	}
	i := slices.IndexFunc(a.Comparisons, func(e Comparison) bool { return e.Verdict == stats.Worse }) // the largest
	if i < 0 {
		return nil
	}
	return s.writeDifference(s.samples[a.Best], s.samples[a.Comparisons[i].Variant])
}

// writeDifference returns the stage with another variant's largest proven loss; nil if it is less than a tenth
// of the difference.
func (s *summarizer) writeDifference(best, other *blockFigures) *Attribution {
	d := stats.PairedDifference(other.figures[wholeWrite], best.figures[wholeWrite], confidence)
	stage, lost := mostLost(best, other, slices.Concat(ownStages(s.run), writeStages))
	if !d.HasInterval() || d.Lo <= 0 || stage == "" || lost < 0.1*d.Center {
		return nil
	}
	r := &Attribution{d, s.inSentence(other.variant.ID), s.inSentence(best.variant.ID), []string{stage}, lost / d.Center}
	if stage == writeStages[1].words {
		if step, stepLost := mostLost(best, other, commitSteps); stepLost > lost/2 {
			r.Parts = append(r.Parts, step)
		}
	}
	return r
}

// mostLost returns the part with the largest proven loss, in nanoseconds; "" for none. All
// intervals hold at once (Bonferroni).
func mostLost(best, other *blockFigures, parts []stage) (words string, by float64) {
	each := 1 - (1-confidence)/float64(len(parts))
	for _, p := range parts {
		d := stats.PairedDifference(other.figures[p.figure+MeanSuffix], best.figures[p.figure+MeanSuffix], each)
		if d.HasInterval() && d.Lo > 0 && d.Center > by {
			words, by = p.words, d.Center
		}
	}
	return words, by
}
