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
	name        string
	description string
	spent       string // completes "the time is spent ..."
}

var (
	unsentInfo = stageInfo{
		name:        "waiting to be sent",
		description: "from the scheduled start until a client sends the request",
		spent:       "waiting to be sent",
	}
	clientInfo = stageInfo{
		name:        "client and RPC",
		description: "client latency minus the stages: the client, its network, gRPC and the handler",
		spent:       "in the client and the RPC",
	}
)

var stageInfos = map[analysis.Stage]stageInfo{
	analysis.StageWriteUnsent: unsentInfo,
	analysis.StageQueue: {
		name:        "waiting for a batch",
		description: "from arrival at the leader until proposed",
		spent:       "waiting for a batch",
	},
	analysis.StageFlowControl: {
		name:        "flow control",
		description: "until Raft, or pacing, releases the entry to the follower that completes the quorum",
		spent:       "in flow control",
	},
	analysis.StageReplication: {
		name:        "replication",
		description: "from then until committed, except for the disk: send queues, gRPC, links and the nodes' CPU",
		spent:       "in replication",
	},
	analysis.StageDisk: {
		name:        "disk",
		description: "the wait for fsyncs on the node that the commit waited for last",
		spent:       "waiting for the disk",
	},
	analysis.StageCommit: {
		name:        "commit",
		description: "flow control, replication and disk together, where the nodes did not tell them apart",
		spent:       "waiting for the commit",
	},
	analysis.StageApply: {
		name:        "apply",
		description: "from committed until applied to the leader's state machine",
		spent:       "waiting for the apply",
	},
	analysis.StageRespond: {
		name:        "respond",
		description: "from applied until the handler has the response",
		spent:       "delivering the response",
	},
	analysis.StageWriteClient: clientInfo,

	analysis.StageGetUnsent: unsentInfo,
	analysis.StageConfirm: {
		name:        "confirming leadership",
		description: "from arrival at a node until the leadership is confirmed",
		spent:       "confirming leadership",
	},
	analysis.StageCatchUp: {
		name:        "waiting for the apply",
		description: "from then until the node has applied the read index",
		spent:       "waiting for the apply",
	},
	analysis.StageGetClient: clientInfo,
}

// describeStage returns the wording for a stage. One that only another build has keeps its name.
func describeStage(stage analysis.Stage) stageInfo {
	if info, ok := stageInfos[stage]; ok {
		return info
	}
	return stageInfo{name: stage.Name(), spent: fmt.Sprintf("in the stage %q", stage.Name())}
}

// stagesTitle names the stages of a subset of the requests on a path.
func stagesTitle(path analysis.Path, subset analysis.Subset) string {
	if subset == analysis.SlowestRequests {
		return fmt.Sprintf("Stages of the slowest 1%% of %ss", path)
	}
	return fmt.Sprintf("Stages of a %s", path)
}

// requestsTake begins a sentence about the latency of a subset of the requests on a path.
func requestsTake(path analysis.Path, subset analysis.Subset) string {
	if subset == analysis.SlowestRequests {
		return fmt.Sprintf("the slowest 1%% of %ss take", path)
	}
	return fmt.Sprintf("a %s takes", path)
}

// stageColumns returns a column for each subset of the requests in every stage that takes any time.
func stageColumns(r *Report) []column {
	var columns []column
	for _, path := range analysis.Paths {
		for _, stage := range path.Stages() {
			info := describeStage(stage)
			for _, subset := range analysis.Subsets {
				m := results.Metric{Key: stage.Key(subset), Name: info.name, Title: info.description}
				m.Unit = results.UnitNanoseconds
				takesTime := func(v analysis.VariantSummary) bool { return v.Metrics[m.Key].Center > 0 }
				if slices.ContainsFunc(r.Summary.Variants, takesTime) {
					columns = append(columns, column{Metric: m, section: stagesTitle(path, subset)})
				}
			}
		}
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
	interval := ""
	if extra.HasInterval() {
		interval = fmt.Sprintf(" (%s [%s, %s])", phrase.CILabel, humanize.Latency(extra.Lo), humanize.Latency(extra.Hi))
	}
	return fmt.Sprintf("%s %s longer with %s than with %s%s. %s of that is spent %s.",
		phrase.Capitalize(requestsTake(a.Stage.Path(), a.Subset)), humanize.Latency(extra.Center),
		r.Variant(a.Slower).NameInSentence(), r.Variant(a.Faster).NameInSentence(), interval, fraction, describeStage(a.Stage).spent)
}

// formatLargestStage says how long a subset of the requests takes, and how much of it is one stage. It
// begins in lower case.
func formatLargestStage(subset analysis.Subset, part analysis.StageTime, totalNs float64) string {
	return fmt.Sprintf("%s %s on average, and %s of that is spent %s.", requestsTake(part.Stage.Path(), subset),
		humanize.Latency(totalNs), humanize.Percent(min(1, part.MeanNs/totalNs)), describeStage(part.Stage).spent)
}
