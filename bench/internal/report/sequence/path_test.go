package sequence

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results/recording"
)

// script builds a recording around one request, which node 1 serves as the leader. Times are in milliseconds.
type script struct{ Variant }

// ownIndex is that of the request's entry.
const ownIndex = 7

func newScript(class string, latency time.Duration) *script {
	rec := add(puts(), class, int(latency))
	if class != "get" {
		rec.Requests[0].Index = ownIndex
	}
	return &script{Variant{Recording: rec}}
}

func (s *script) send(messageType string, from, to uint64, sent, received time.Duration) *recording.Message {
	m := recording.Message{Type: messageType, From: from, To: to, Sent: sent * ms, Received: received * ms}
	s.Recording.Messages = append(s.Recording.Messages, m)
	return &s.Recording.Messages[len(s.Recording.Messages)-1]
}

func (s *script) append(index, to uint64, sent, received time.Duration) *recording.Message {
	m := s.send(recording.TypeAppend, 1, to, sent, received)
	m.Entries, m.Indexes = 1, recording.IndexRange{First: index, Last: index}
	return m
}

func (s *script) ack(index, from uint64, sent, received time.Duration) {
	s.send(recording.TypeAppendResponse, from, 1, sent, received).Acknowledged = index
}

func (s *script) fsync(index, node uint64, start, end time.Duration) {
	s.Recording.Writes = append(s.Recording.Writes, recording.Write{
		Node: node, Start: start * ms, End: end * ms, Synced: true,
		Indexes: recording.IndexRange{First: index, Last: index},
	})
}

// draw returns the steps of the request, and the marks that stand out with their starts.
func (s *script) draw() (steps, marked []string) {
	slices.SortStableFunc(s.Recording.Messages, func(a, b recording.Message) int { return int(a.Sent - b.Sent) })
	p := single(s.Variant).Panels[0]
	for _, step := range p.Steps {
		steps = append(steps, fmt.Sprint(step.Duration, " ", step.Label))
	}
	for _, a := range p.Arrows {
		if a.Kind.Marked {
			marked = append(marked, fmt.Sprint(a.Kind.Name, " at ", a.Start))
		}
	}
	for _, line := range p.Lifelines {
		for _, bar := range line.Bars {
			if bar.Kind.Marked {
				marked = append(marked, fmt.Sprint("fsync on ", line.Name, " at ", bar.Start))
			}
		}
	}
	return steps, marked
}

func TestPathOfAPutRunsThroughTheFasterFollower(t *testing.T) {
	s := newScript("put", 25)
	s.fsync(6, 3, 0, 10)
	s.ack(6, 3, 10, 11)
	s.append(ownIndex, 2, 1, 4)
	s.append(ownIndex, 3, 1, 2)
	s.append(8, 3, 3, 4)
	s.fsync(ownIndex, 1, 1, 11)
	s.fsync(ownIndex, 2, 11, 21)
	s.fsync(ownIndex, 3, 10, 20)
	s.ack(8, 3, 20, 21)
	s.ack(ownIndex, 2, 21, 24)

	steps, marked := s.draw()
	assert.Equal(t, []string{
		"1ms client and RPC, or queued on the leader", "1ms replication: append to node 3",
		"8ms disk: behind other fsyncs on node 3", "10ms disk: fsync on node 3", "1ms replication: acknowledgment",
		"4ms client and RPC, or apply and respond",
	}, steps)
	assert.Equal(t, []string{
		"append at 1ms", "acknowledgment at 20ms", "fsync on node 1 at 1ms", "fsync on node 3 at 10ms",
	}, marked)

	s.Recording.Nodes = []uint64{1, 2, 3, 4, 5}
	steps, marked = s.draw()
	assert.Contains(t, steps, "10ms disk: fsync on node 2", "five nodes need two followers")
	assert.Len(t, marked, 7)

	s.Settings = map[string]string{"nodes": "2"}
	steps, marked = s.draw()
	assert.Contains(t, steps, "10ms disk: fsync on node 2", "node 3 is a learner, whose acknowledgment does not count")
	assert.Len(t, marked, 4)

	s.Recording.Requests[0].Index = 0
	steps, marked = s.draw()
	assert.Empty(t, slices.Concat(steps, marked), "nothing links the put")
}

func TestStepsHaveTheNamesAndColorsOfStages(t *testing.T) {
	s := newScript("put", 25)
	s.append(ownIndex, 2, 2, 4)
	s.fsync(ownIndex, 2, 6, 16)
	s.ack(ownIndex, 2, 16, 18)
	stages := []stage.Stage{
		stage.WriteClient, stage.Replication, stage.Replication, stage.Disk, stage.Replication, stage.WriteClient,
	}
	steps := single(s.Variant).Panels[0].Steps
	require.Len(t, steps, len(stages))
	for i, step := range steps {
		assert.Regexp(t, "^"+phrase.StageName(stages[i]), step.Label)
		assert.Equal(t, phrase.StageStyle(stages[i]), step.Spans[0].Kind.Style, step.Label)
	}
}

func TestUnclearStepsFollowTheMeasuredStages(t *testing.T) {
	type times = map[stage.Stage]time.Duration
	const first, last = "60ms client and RPC, or queued on the leader", "10ms client and RPC, or apply and respond"
	breakdown := func(parts times) *stage.Breakdown {
		b := &stage.Breakdown{}
		for s, d := range parts {
			b.Parts = append(b.Parts, stage.Time{Stage: s, MeanNs: float64(d * ms)})
			b.TotalNs += float64(d * ms)
		}
		return b
	}
	for name, tt := range map[string]struct {
		mean, slowest times
		want          []string
	}{
		"send queue": {
			mean: times{stage.Replication: 90, stage.Apply: 9, stage.WriteClient: 1},
			want: []string{"60ms mostly replication: queued on the leader", "10ms mostly apply"},
		},
		"the messages explain the replication": {
			mean: times{stage.FlowControl: 28, stage.Replication: 50, stage.WriteClient: 22},
			want: []string{"60ms mostly flow control", last},
		},
		"slow client": {mean: times{stage.Replication: 40, stage.WriteClient: 60}, want: []string{first, last}},
		"backlog of an open loop": {
			mean: times{stage.WriteUnsent: 900, stage.Queue: 69, stage.Replication: 30, stage.WriteClient: 1},
			want: []string{"60ms mostly waiting for a batch", last},
		},
		"one of the slowest": {
			mean: times{stage.WriteClient: 30}, slowest: times{stage.Queue: 80, stage.WriteClient: 1},
			want: []string{"60ms mostly waiting for a batch", last},
		},
		"unlike the measured ones": {mean: times{stage.Queue: 5}, want: []string{first, last}},
	} {
		s := newScript("put", 100)
		s.Stages = map[stage.Path][]*stage.Breakdown{stage.WritePath: {breakdown(tt.mean), breakdown(tt.slowest)}}
		s.append(ownIndex, 2, 60, 85)
		s.ack(ownIndex, 2, 85, 90)
		steps, _ := s.draw()
		assert.Equal(t, tt.want, []string{steps[0], steps[len(steps)-1]}, name)

		p := single(s.Variant).Panels[0]
		assert.Equal(t, p.Steps[0].Spans[0], p.Lifelines[1].Waits[0], "%s: the leader's line has the same wait", name)
	}

	s := newScript("get", 100)
	s.Stages = map[stage.Path][]*stage.Breakdown{stage.GetPath: {breakdown(times{stage.CatchUp: 90, stage.GetClient: 10})}}
	steps, _ := s.draw()
	assert.Equal(t, []string{"100ms mostly " + phrase.StageName(stage.CatchUp)}, steps)
}

func TestOnlyABlockingLoopWaitsForTheFsyncsOfOthers(t *testing.T) {
	const appended, synced = "1ms replication: append to node 2", "10ms disk: fsync on node 2"
	const acknowledged = "1ms replication: acknowledgment"
	for loop, want := range map[string][]string{
		"serial": {
			"5ms waiting for a batch: behind other fsyncs", "5ms disk: fsync on the leader",
			appended, synced, acknowledged, "8ms disk: behind other fsyncs on the leader",
		},
		"async": {
			"10ms client and RPC, or queued on the leader",
			appended, synced, acknowledged, "8ms client and RPC, or apply and respond",
		},
	} {
		s := newScript("put", 30)
		s.Settings = map[string]string{"raft-loop": loop}
		s.fsync(6, 1, 0, 5)
		s.fsync(ownIndex, 1, 5, 10)
		s.append(ownIndex, 2, 10, 11)
		s.fsync(ownIndex, 2, 11, 21)
		s.ack(ownIndex, 2, 21, 22)
		s.fsync(9, 1, 20, 30)
		steps, _ := s.draw()
		assert.Equal(t, want, steps, loop)
	}
}

func TestPathEndsWithASlowFsyncOfTheLeader(t *testing.T) {
	s := newScript("put", 20)
	s.fsync(ownIndex, 1, 0, 20)
	s.append(ownIndex, 2, 0, 1)
	s.ack(ownIndex, 2, 1, 2)
	steps, _ := s.draw()
	assert.Equal(t, []string{
		"1ms replication: append to node 2", "1ms replication: acknowledgment", "18ms disk: rest of the fsync on the leader",
	}, steps)

	s.Recording.Nodes, s.Recording.Messages = []uint64{1}, nil
	steps, _ = s.draw()
	assert.Equal(t, []string{"20ms disk: fsync on the leader"}, steps)
}

// newEarlyScript has a leader with raft-loop=early-apply, and followers whose fsyncs end at the given times.
// Each message takes 1 ms.
func newEarlyScript(class string, latency time.Duration, fsyncEnds ...time.Duration) *script {
	s := newScript(class, latency)
	s.Settings = map[string]string{"storage": "wal", "raft-loop": "async", "raft-loop@1": "early-apply"}
	s.Recording.Nodes = []uint64{1}
	for i, end := range fsyncEnds {
		node := uint64(i + 2)
		s.Recording.Nodes = append(s.Recording.Nodes, node)
		s.append(ownIndex, node, 1, 2)
		s.fsync(ownIndex, node, 2, end)
		s.ack(ownIndex, node, end, end+1)
	}
	return s
}

// waitedFor returns the last step before the response, and the nodes whose fsyncs are marked.
func (s *script) waitedFor() (step string, nodes []int) {
	steps, marked := s.draw()
	for _, mark := range marked {
		var node int
		if _, err := fmt.Sscanf(mark, "fsync on node %d", &node); err == nil {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return steps[len(steps)-2], nodes
}

func TestEarlyApplyFollowsTheFirstMajority(t *testing.T) {
	type times = []time.Duration
	const ack, rest = "1ms replication: acknowledgment", "3ms disk: rest of the fsync on the leader"
	for name, tt := range map[string]struct {
		latency, leader time.Duration
		followers       times
		settings        map[string]string
		step            string
		nodes           []int
	}{
		"leader first":           {latency: 7, leader: 4, followers: times{5, 10}, step: ack, nodes: []int{1, 2}},
		"leader second":          {latency: 12, leader: 9, followers: times{5, 10}, step: rest, nodes: []int{1, 2}},
		"leader last":            {latency: 12, leader: 30, followers: times{5, 10}, step: ack, nodes: []int{2, 3}},
		"leader during response": {latency: 12, leader: 12, followers: times{5, 10}, step: ack, nodes: []int{2, 3}},

		"one voter":  {latency: 10, leader: 9, step: "8ms disk: fsync on the leader", nodes: []int{1}},
		"two voters": {latency: 10, leader: 9, followers: times{5}, step: rest, nodes: []int{1, 2}},
		"two voters and a learner": {
			latency: 10, leader: 9, followers: times{5, 6}, settings: map[string]string{"nodes": "2"},
			step: rest, nodes: []int{1, 2},
		},
		"third of five": {latency: 12, leader: 9, followers: times{4, 5, 10, 20}, step: rest, nodes: []int{1, 2, 3}},
		"last of five":  {latency: 12, leader: 30, followers: times{4, 5, 10, 20}, step: ack, nodes: []int{2, 3, 4}},

		"only the followers apply early": {
			latency: 10, leader: 9, followers: times{5, 7},
			settings: map[string]string{"raft-loop": "early-apply", "raft-loop@1": "async"},
			step:     rest, nodes: []int{1, 2},
		},
		"no WAL": {
			latency: 12, leader: 30, followers: times{5, 10}, settings: map[string]string{"storage": "memory"},
			step: ack, nodes: []int{2},
		},
	} {
		s := newEarlyScript("put", tt.latency, tt.followers...)
		maps.Copy(s.Settings, tt.settings)
		s.fsync(ownIndex, 1, 1, tt.leader)
		step, nodes := s.waitedFor()
		assert.Equal(t, tt.step, step, name)
		assert.Equal(t, tt.nodes, nodes, name)
	}
}

func TestEarlyApplyWaitsIfTheLeaderIsTooFarAhead(t *testing.T) {
	s := newEarlyScript("put", 31, 5, 10)
	s.fsync(ownIndex, 1, 1, 30)
	step, nodes := s.waitedFor()
	assert.Equal(t, "24ms disk: rest of the fsync on the leader", step)
	assert.Equal(t, []int{1, 2}, nodes)

	s = newEarlyScript("put", 31, 5, 10)
	s.fsync(6, 1, 0, 30)
	s.fsync(ownIndex, 1, 30, 60)
	step, nodes = s.waitedFor()
	assert.Equal(t, "19ms disk: behind other fsyncs on the leader", step, "an earlier fsync has made room")
	assert.Equal(t, []int{2, 3}, nodes)
}

func TestEarlyApplyCountsOnlyTheLastChunkOfAPacedPut(t *testing.T) {
	s := newEarlyScript("large-put", 12, 5, 10)
	s.append(6, 2, 0, 1)
	for i := range s.Recording.Messages {
		m := &s.Recording.Messages[i]
		m.Paced = m.Entries > 0
	}
	s.fsync(6, 1, 0, 4)
	s.fsync(ownIndex, 1, 4, 30)
	_, nodes := s.waitedFor()
	assert.Equal(t, []int{2, 3}, nodes)
}

func TestPathHasARejectedAppendAndItsChunks(t *testing.T) {
	s := newScript("put", 10)
	rejected := s.append(ownIndex, 2, 0, 0)
	rejected.Seen, rejected.ExceededLimit = recording.OnlySent, 1000
	s.append(ownIndex, 2, 6, 7).Chunk = 1
	s.send(recording.TypeResponse, 2, 1, 7, 8).RespondsTo = recording.TypeAppend
	s.append(ownIndex, 2, 8, 9).Chunk = 2
	s.ack(ownIndex, 2, 9, 10)
	s.send(recording.TypeResponse, 2, 1, 9, 10).RespondsTo = recording.TypeAppend

	steps, marked := s.draw()
	assert.Equal(t, []string{
		"6ms replication: rejected append, until the retry", "3ms replication: 2 chunks to node 2",
		"1ms replication: acknowledgment",
	}, steps)
	assert.Equal(t, []string{
		"append rejected by gRPC at 0s", "chunk at 6ms", "RPC response at 7ms", "chunk at 8ms", "acknowledgment at 9ms",
	}, marked)
}

func TestPathOfAPacedPutHasItsEarlierChunks(t *testing.T) {
	for class, want := range map[string][]string{
		"large-put": {"append at 0s", "append at 2ms", "acknowledgment at 3ms"},
		"small-put": {"append at 2ms", "acknowledgment at 3ms"},
	} {
		s := newScript(class, 4)
		s.append(5, 2, 0, 1).Paced = true
		s.append(6, 2, 1, 2)
		s.append(ownIndex, 2, 2, 3).Paced = true
		s.ack(ownIndex, 2, 3, 4)
		steps, marked := s.draw()
		assert.Equal(t, want, marked, class)
		assert.Equal(t, class == "large-put", steps[0] == "2ms flow control: paced chunks to node 2", class)
	}
}

func TestPathOfAGetHasTheRoundsThatFit(t *testing.T) {
	s := newScript("get", 22)
	s.send(recording.TypeReadIndex, 3, 1, 1, 6)
	s.send(recording.TypeReadIndex, 2, 1, 12, 17)
	for _, sent := range []time.Duration{2, 6, 14} {
		s.send(recording.TypeHeartbeat, 1, 2, sent, sent+5)
		s.send(recording.TypeHeartbeatResponse, 2, 1, sent+5, sent+10)
	}
	s.send(recording.TypeReadIndexResponse, 1, 2, 12, 17)
	s.send(recording.TypeReadIndexResponse, 1, 3, 16, 21)

	const hop, rest = "5ms confirming leadership: ", " client and RPC, or queued on a node"
	for mode, want := range map[string][]string{ // the steps add up to the latency, however many rounds fit
		"follower": {
			hop + "ReadIndex request", hop + "heartbeat", hop + "heartbeat response", hop + "ReadIndex response",
			"2ms" + rest,
		},
		"linearizable": {hop + "heartbeat (mean of 2)", hop + "heartbeat response (mean of 2)", "12ms" + rest},
		"lease":        {"22ms" + rest},
	} {
		s.Settings = map[string]string{"read": mode}
		steps, _ := s.draw()
		assert.Equal(t, want, steps, mode)
		assert.Equal(t, mode != "lease", single(s.Variant).Caption != "", mode)
	}
}

// A hosted node records its fsyncs without their entries.
func TestPathInfersFsyncs(t *testing.T) {
	s := newScript("put", 30)
	s.append(ownIndex, 2, 1, 3)
	s.append(ownIndex, 3, 1, 3)
	s.fsync(0, 1, 1, 29)
	s.fsync(0, 2, 2, 7) // of an earlier entry
	s.fsync(0, 2, 7, 12)
	s.fsync(0, 2, 12, 17) // of a later one
	s.ack(ownIndex, 2, 12, 14)

	steps, marked := s.draw()
	assert.Subset(t, marked, []string{"fsync on node 1 at 1ms", "fsync on node 2 at 7ms"})
	assert.NotContains(t, marked, "fsync on node 2 at 2ms")
	assert.NotContains(t, marked, "fsync on node 2 at 12ms")
	assert.Subset(t, steps, []string{"5ms disk: fsync on node 2", "15ms disk: rest of the fsync on the leader"})
}
