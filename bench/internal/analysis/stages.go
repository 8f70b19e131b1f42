package analysis

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"gonum.org/v1/gonum/floats"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// Stage identifies a part of the write path, or another distribution that the nodes record.
type Stage string

// Prefixes of a Stage, which say where it was measured.
const (
	writePrefix    = "write/"     // a stage of the leader's breakdown of writes
	leaderPrefix   = "leader/"    // a histogram on the leader
	followerPrefix = "followers/" // a histogram, merged over all followers
)

// Names of the nodes' histograms.
const (
	histogramAppend     = "stage_append_nanos"
	histogramReassembly = "reassembly_nanos"
	histogramStep       = "stage_step_nanos"
	histogramDurable    = "stage_durable_nanos"
	histogramFsync      = "wal_fsync_duration_nanos"
)

// metricWriteLatency is the key of the mean service time of a write, as the client sees it.
const metricWriteLatency = "write"

// The stages of a write. Their means add up to the mean latency that the client sees.
//
// The last two are differences of means. They have no p99, because percentiles of different
// operations cannot be subtracted.
const (
	StageQueue   Stage = writePrefix + "queue"   // from arrival at the leader until proposed
	StageCommit  Stage = writePrefix + "commit"  // from proposed until the leader knows it is committed
	StageApply   Stage = writePrefix + "apply"   // from committed until applied on the leader
	StageRespond Stage = writePrefix + "respond" // from applied until the handler has the response

	// StageOutsideRaft is the rest of a write to raftkv. Its stages cover everything from the arrival
	// at the leader's replica to the response, so the rest is the client, network, gRPC and handler.
	StageOutsideRaft Stage = writePrefix + "client"
	// StageUnaccounted is the rest of a write to another store. Those time only some parts of a
	// write, so the rest may be spent anywhere, even on their disks.
	StageUnaccounted Stage = writePrefix + "unaccounted"
)

// The steps within StageCommit, which partly overlap.
const (
	StepLeaderAppend   Stage = leaderPrefix + histogramAppend       // the leader appends to its log
	StepReassembly     Stage = followerPrefix + histogramReassembly // a follower collects fragments
	StepFollowerQueue  Stage = followerPrefix + histogramStep       // a message waits for a follower's Raft
	StepFollowerAppend Stage = followerPrefix + histogramDurable    // a follower appends and acknowledges
	// StepRoundTrip is StageCommit minus the followers' work. As a difference of means it has no p99.
	StepRoundTrip Stage = writePrefix + "network"
)

// StageFsync is the duration of an fsync of the leader's WAL.
const StageFsync Stage = leaderPrefix + histogramFsync

var (
	writeStages = []Stage{StageQueue, StageCommit, StageApply, StageRespond, StageOutsideRaft, StageUnaccounted}
	commitSteps = []Stage{StepLeaderAppend, StepReassembly, StepFollowerQueue, StepFollowerAppend, StepRoundTrip}
)

// LeaderHistogram returns the Stage for the leader's histogram with the given name.
func LeaderHistogram(name string) Stage { return Stage(leaderPrefix + name) }

// FollowerHistogram returns the Stage for the followers' histogram with the given name.
func FollowerHistogram(name string) Stage { return Stage(followerPrefix + name) }

func writeStage(name string) Stage { return Stage(writePrefix + name) }

// Name returns the name under which the store reported the stage.
func (s Stage) Name() string {
	_, name, _ := strings.Cut(string(s), "/")
	return name
}

// MeanKey returns the key of the stage's mean in [VariantSummary.Metrics].
func (s Stage) MeanKey() string { return string(s) + "/mean" }

// P99Key returns the key of the stage's p99 in [VariantSummary.Metrics].
func (s Stage) P99Key() string { return string(s) + stageP99Suffix }

const stageP99Suffix = "/p99"

// isPartOfWrite reports whether a report presents the stage as time that a write waits for.
func (s Stage) isPartOfWrite() bool {
	return strings.HasPrefix(string(s), writePrefix) ||
		strings.HasPrefix(string(s), leaderPrefix+"stage_") ||
		slices.Contains(commitSteps, s)
}

// CustomStages returns the stages of a write that other stores reported and raftkv does not have.
func CustomStages(run *results.Run) []Stage {
	var custom []Stage
	for _, t := range run.Trials {
		if t.Stages == nil || t.Stages.Writes == nil {
			continue
		}
		for _, name := range t.Stages.Writes.Stages {
			if stage := writeStage(name); !slices.Contains(writeStages, stage) && !slices.Contains(custom, stage) {
				custom = append(custom, stage)
			}
		}
	}
	return custom
}

// WriteStages returns the stages into which the writes of a run can divide, in their order. What no
// stage covers comes last.
func WriteStages(run *results.Run) []Stage {
	return slices.Insert(slices.Clone(writeStages), slices.Index(writeStages, StageOutsideRaft), CustomStages(run)...)
}

// StageTime is the mean time that a write spends in a stage.
type StageTime struct {
	Stage  Stage
	MeanNs float64
}

// WriteBreakdown divides the variant's mean write latency among the given [WriteStages]. It returns
// nil if the stages do not add up to that latency, because they overlap or one of them is unknown.
func (v *VariantSummary) WriteBreakdown(stages []Stage) []StageTime {
	const tolerance = 0.05
	var parts []StageTime
	sum := 0.0
	for _, stage := range stages {
		if mean := v.Metrics[stage.MeanKey()].Center; mean > 0 {
			parts = append(parts, StageTime{Stage: stage, MeanNs: mean})
			sum += mean
		}
	}
	if whole := v.Metrics[metricWriteLatency].Center; whole <= 0 || math.Abs(sum/whole-1) > tolerance {
		return nil
	}
	return parts
}

// addStages records the stages of a trial.
func (s *Samples) addStages(t *results.Trial) {
	if t.Stages == nil || t.Stages.InvalidReason != "" {
		return
	}
	s.addMessages(t)
	// The put of a read-modify-write is not timed on its own, so it cannot represent the writes.
	service := cmp.Or(t.Service["put"], t.Service["insert"])
	s.slowestWriteNs = max(s.slowestWriteNs, slowestWriteNs(t))
	for name, d := range t.Stages.OnLeader {
		s.addStage(t, LeaderHistogram(name), d.Mean, float64(d.P99))
	}
	for name, d := range t.Stages.OnFollowers {
		s.addStage(t, FollowerHistogram(name), d.Mean, float64(d.P99))
	}

	writes := t.Stages.Writes
	if writes == nil || len(writes.Mean) < len(writes.Stages) {
		return
	}
	for i, name := range writes.Stages {
		p99 := math.NaN() // some stores report only means
		if i < len(writes.P99) {
			p99 = writes.P99[i]
		}
		s.addStage(t, writeStage(name), writes.Mean[i], p99)
	}

	if service.MeanNs > 0 {
		remainder := StageUnaccounted
		if timesWholeWrites := writes.Count > 0; timesWholeWrites {
			remainder = StageOutsideRaft
		}
		s.values.set(metricWriteLatency, t.Repetition, service.MeanNs)
		s.values.set(remainder.MeanKey(), t.Repetition, service.MeanNs-floats.Sum(writes.Mean))
	}

	// The round trip is the commit time on the leader's clock minus the work on the followers' clocks.
	step, hasStep := t.Stages.OnFollowers[histogramStep]
	durable, hasDurable := t.Stages.OnFollowers[histogramDurable]
	if i := slices.Index(writes.Stages, StageCommit.Name()); i >= 0 && hasStep && hasDurable {
		s.values.set(StepRoundTrip.MeanKey(), t.Repetition, writes.Mean[i]-step.Mean-durable.Mean)
	}
}

// slowestWriteNs returns the longest service time of any operation that includes a put.
func slowestWriteNs(t *results.Trial) float64 {
	return float64(max(t.Service["put"].MaxNs, t.Service["insert"].MaxNs, t.Service["rmw"].MaxNs))
}

// addStage records one stage of a trial, and notes if it took longer than the slowest write.
func (s *Samples) addStage(t *results.Trial, stage Stage, mean, p99 float64) {
	if slowestWrite := slowestWriteNs(t); slowestWrite > 0 && stage.isPartOfWrite() {
		const bucketResolution = 16.0 / 15 // of the nodes' histograms
		if mean > slowestWrite || p99 > bucketResolution*slowestWrite {
			s.impossibleStages = append(s.impossibleStages, stage)
		}
		p99 = min(p99, slowestWrite)
	}
	s.values.set(stage.MeanKey(), t.Repetition, mean)
	s.values.set(stage.P99Key(), t.Repetition, p99)
}

// dropImpossibleStages removes each stage that took longer than the slowest write of some trial.
// No write can have waited for such a stage. It is the work of a follower outside the quorum.
func (s *Samples) dropImpossibleStages() {
	for _, stage := range s.impossibleStages {
		delete(s.values, stage.MeanKey())
		delete(s.values, stage.P99Key())
		if stage == StepFollowerQueue || stage == StepFollowerAppend {
			delete(s.values, StepRoundTrip.MeanKey())
		}
	}
}

// stageMean estimates the mean of a stage of a write. It clamps the interval to the durations that
// a stage can have, from 0 to the slowest write, which does not reduce its coverage.
func (s *Samples) stageMean(metric string) stats.Estimate {
	e := stats.Mean(s.values[metric], confidence)
	e.Lo = max(e.Lo, 0)
	if s.slowestWriteNs > 0 {
		e.Hi = min(e.Hi, s.slowestWriteNs)
	}
	return e
}

// TailStage is the stage that dominates the latency of writes around the p99.
type TailStage struct {
	Stage   Stage   `json:"stage"`    // a stage of a write, or StageFsync
	StageNs float64 `json:"stage_ns"` // the time spent in Stage
	WriteNs float64 `json:"write_ns"` // the time spent in all stages
}

// FindTailStage returns the stage that dominates the slowest writes of a trial, or nil.
func FindTailStage(t *results.Trial) *TailStage {
	if t.Stages == nil || t.Stages.Writes == nil || len(t.Stages.Writes.P99) == 0 || !HasSamplesFor(0.99, t.Operations) {
		return nil
	}
	writes := t.Stages.Writes
	total := floats.Sum(writes.P99)
	if fsync := float64(t.Stages.OnLeader[histogramFsync].P99); fsync > total/2 {
		return &TailStage{Stage: StageFsync, StageNs: fsync, WriteNs: total}
	}
	i := floats.MaxIdx(writes.P99)
	if stage := writeStage(writes.Stages[i]); slices.Contains(writeStages, stage) {
		return &TailStage{Stage: stage, StageNs: writes.P99[i], WriteNs: total}
	}
	return nil
}
