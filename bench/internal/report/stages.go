package report

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// stageInfo holds the wording for a stage.
type stageInfo struct {
	stage       analysis.Stage
	name        string
	description string
	brief       string // explains a stage of a write in a legend
	spent       string // completes "the time is spent ..."
	unit        results.Unit
}

// knownStages lists raftkv's stages in the order of the page: the stages of a write, the steps
// within its commit, and other distributions.
var knownStages = []stageInfo{
	{
		stage: analysis.StageQueue, name: "queue", unit: results.UnitNanoseconds,
		description: "from arrival at the leader until proposed",
		brief:       "waiting to be proposed",
		spent:       "in the proposal queue",
	},
	{
		stage: analysis.StageCommit, name: "commit", unit: results.UnitNanoseconds,
		description: "from proposed until the leader knows that the entry is committed",
		brief:       "replication",
		spent:       "in replication",
	},
	{
		stage: analysis.StageApply, name: "apply", unit: results.UnitNanoseconds,
		description: "from committed until applied to the leader's state machine",
		brief:       "state machine",
		spent:       "applying the entry",
	},
	{
		stage: analysis.StageRespond, name: "respond", unit: results.UnitNanoseconds,
		description: "from applied until the handler has the response",
		spent:       "delivering the response",
	},
	{
		stage: analysis.StageOutsideRaft, name: "outside Raft", unit: results.UnitNanoseconds,
		description: "client latency minus the stages: client, network, gRPC and handler",
		brief:       "client, network, gRPC",
		spent:       "outside Raft (client, network, gRPC and handler)",
	},
	{
		stage: analysis.StageUnaccounted, name: "unaccounted", unit: results.UnitNanoseconds,
		description: "client latency minus the stages that the store reports",
		spent:       "outside the stages that the store reports",
	},
	{
		stage: analysis.StepLeaderAppend, name: "commit: leader append", unit: results.UnitNanoseconds,
		description: "the leader appends the entry to its own log",
		spent:       "appending to the leader's log",
	},
	{
		stage: analysis.StepReassembly, name: "commit: reassembly", unit: results.UnitNanoseconds,
		description: "on followers, from the first fragment of an entry to the last",
		spent:       "reassembling fragments",
	},
	{
		stage: analysis.StepFollowerQueue, name: "commit: follower queue", unit: results.UnitNanoseconds,
		description: "on followers, from receiving a message until Raft processes it",
		spent:       "waiting for Raft on the followers",
	},
	{
		stage: analysis.StepFollowerAppend, name: "commit: follower append", unit: results.UnitNanoseconds,
		description: "on followers, from processed by Raft until appended to the log and acknowledged",
		spent:       "appending to the followers' logs",
	},
	{
		stage: analysis.StepRoundTrip, name: "commit: round trip", unit: results.UnitNanoseconds,
		description: "commit minus the followers' work: network, gRPC, queues and the leader's loop",
		spent:       "in the round trip to the followers",
	},
	{stage: analysis.LeaderHistogram("commands_per_entry"), name: "commands per entry", unit: results.UnitCount},
	{stage: analysis.LeaderHistogram("commands_per_proposal"), name: "commands per proposal", unit: results.UnitCount},
	{stage: analysis.LeaderHistogram("entries_per_message"), name: "entries per message", unit: results.UnitCount},
	{stage: analysis.LeaderHistogram("frame_bytes"), name: "frame size", unit: results.UnitBytes},
	{stage: analysis.StageFsync, name: "WAL fsync", unit: results.UnitNanoseconds},
	{stage: analysis.LeaderHistogram("apply_lag_entries"), name: "leader apply lag (entries)", unit: results.UnitCount},
	{
		stage: analysis.FollowerHistogram("apply_lag_entries"),
		name:  "follower apply lag (entries)",
		unit:  results.UnitCount,
	},
}

// describeStage returns the wording for a stage. Another store's stage keeps the name it came with.
func describeStage(stage analysis.Stage) stageInfo {
	if i := slices.IndexFunc(knownStages, func(s stageInfo) bool { return s.stage == stage }); i >= 0 {
		return knownStages[i]
	}
	return stageInfo{
		stage: stage,
		name:  stage.Name(),
		spent: fmt.Sprintf("in the stage %q", stage.Name()),
		unit:  results.UnitNanoseconds,
	}
}

// SpentIn completes a sentence that ends in "is spent" with the name of a stage.
func SpentIn(stage analysis.Stage) string { return describeStage(stage).spent }

// stageColumns returns a column for the mean and one for the p99 of every stage.
func stageColumns(run *results.Run) []column {
	var stages []stageInfo
	for _, stage := range analysis.CustomStages(run) {
		stages = append(stages, describeStage(stage))
	}
	var columns []column
	for _, s := range append(stages, knownStages...) {
		mean := results.Metric{Key: s.stage.MeanKey(), Name: s.name, Title: s.description, Unit: s.unit}
		p99 := mean
		p99.Key = s.stage.P99Key()
		columns = append(columns,
			column{Metric: mean, section: sectionStageMeans},
			column{Metric: p99, section: sectionStageTails},
		)
	}
	return columns
}

// formatAttribution says in which stage the slower of two variants loses its time.
func formatAttribution(r *Report, a *analysis.Attribution) string {
	extra := a.ExtraLatency
	fraction := "Most"
	if a.Fraction <= 0.5 {
		fraction = humanize.Percent(a.Fraction)
	}
	where := describeStage(a.Stage).spent
	if a.Step != "" {
		where += ", mainly " + describeStage(a.Step).spent
	}
	return fmt.Sprintf("A write takes %s longer with %s than with %s (%s [%s, %s]). %s of that is spent %s.",
		humanize.Latency(extra.Center), r.NameOf(a.Slower), r.NameOf(a.Faster),
		phrase.CILabel, humanize.Latency(extra.Lo), humanize.Latency(extra.Hi), fraction, where)
}
