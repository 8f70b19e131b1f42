package phrase

import (
	"fmt"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/internal/humanize"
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

var stageInfos = map[stage.Stage]stageInfo{
	stage.WriteUnsent: unsentInfo,
	stage.Queue: {
		name:        "waiting for a batch",
		description: "from arrival at the leader until proposed",
		spent:       "waiting for a batch",
	},
	stage.FlowControl: {
		name:        "flow control",
		description: "until Raft, or pacing, releases the entry to the follower that completes the quorum",
		spent:       "in flow control",
	},
	stage.Replication: {
		name:        "replication",
		description: "from then until committed, except for the disk: send queues, gRPC, links and the nodes' CPU",
		spent:       "in replication",
	},
	stage.Disk: {
		name:        "disk",
		description: "the wait for fsyncs on the node that the commit waited for last",
		spent:       "waiting for the disk",
	},
	stage.Apply: {
		name:        "apply",
		description: "from committed until applied to the leader's state machine",
		spent:       "waiting for the apply",
	},
	stage.Respond: {
		name:        "respond",
		description: "from applied until the handler has the response",
		spent:       "delivering the response",
	},
	stage.Hardware: {
		name:        "round trip and fsync",
		description: "what the emulated links and disks take for a write that waits for no other",
		spent:       "in the round trip and the fsync",
	},
	stage.Chunks: {
		name:        "round trips of its chunks",
		description: "one for each chunk but the last, because a unary RPC waits for the response to the previous one",
		spent:       "in the round trips of its chunks",
	},
	stage.BehindChunks: {
		name:        "round trips of earlier chunks",
		description: "the same for the chunks of the writes that are ahead of it",
		spent:       "waiting for the round trips of earlier writes' chunks",
	},
	stage.Queueing: {
		name:        "queueing and other waits",
		description: "the rest: behind other writes for a disk, a link, a limit or the code, and in further fsyncs",
		spent:       "in queues and other waits",
	},
	stage.Code: {
		name:        "the nodes' code",
		description: "while no write completes, for longer than the links and the fsyncs can explain",
		spent:       "in the nodes' code",
	},
	stage.WriteClient: clientInfo,

	stage.GetUnsent: unsentInfo,
	stage.Confirm: {
		name:        "confirming leadership",
		description: "from arrival at a node until the leadership is confirmed",
		spent:       "confirming leadership",
	},
	stage.CatchUp: {
		name:        "waiting for the apply",
		description: "from then until the node has applied the read index",
		spent:       "waiting for the apply",
	},
	stage.GetClient: clientInfo,
}

// describeStage returns the wording for a stage. One that only another build has keeps its name.
func describeStage(stage stage.Stage) stageInfo {
	if info, ok := stageInfos[stage]; ok {
		return info
	}
	return stageInfo{name: stage.Name(), spent: fmt.Sprintf("in the stage %q", stage.Name())}
}

// StageName returns the name of a stage for a table or a legend.
func StageName(s stage.Stage) string { return describeStage(s).name }

// StageDescription says where a stage begins and ends. It returns "" for a stage that only another build has.
func StageDescription(s stage.Stage) string { return describeStage(s).description }

// StagesTitle names the stages of a subset of the requests on a path.
func StagesTitle(path stage.Path, subset stage.Subset) string {
	if subset != stage.AllRequests {
		return "Stages of " + slowestRequests(path, subset)
	}
	return fmt.Sprintf("Stages of a %s", path)
}

// requestsTake begins a sentence about the latency of a subset of the requests on a path.
func requestsTake(path stage.Path, subset stage.Subset) string {
	if subset != stage.AllRequests {
		return slowestRequests(path, subset) + " take"
	}
	return fmt.Sprintf("a %s takes", path)
}

// slowestRequests names a subset other than all requests: "the slowest 1% of small writes".
func slowestRequests(path stage.Path, subset stage.Subset) string {
	return Join(" ", "the slowest 1% of", subset.Size(), string(path)+"s")
}

// Attribution says in which stage the slower of two variants loses its time. slower and faster are their names.
func Attribution(a *answer.Attribution, slower, faster string) string {
	extra := a.ExtraLatency
	fraction := "Most"
	if a.Fraction <= 0.5 {
		fraction = humanize.Percent(a.Fraction)
	}
	difference := fmt.Sprintf("On average, %s %s longer with %s than with %s",
		requestsTake(a.Stage.Path(), a.Subset), humanize.Latency(extra.Center), slower, faster)
	if extra.HasInterval() {
		difference = Aside(difference, labelCI(humanize.Bounds(humanize.Latency(extra.Lo), humanize.Latency(extra.Hi))))
	}
	return fmt.Sprintf("%s. %s of that is spent %s.", difference, fraction, describeStage(a.Stage).spent)
}
