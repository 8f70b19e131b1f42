package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/raft/v3/raftpb"
)

func TestAckMonitor(t *testing.T) {
	const ms = time.Millisecond
	var a ackMonitor
	now := time.Unix(1700000000, 0)
	send := func(index uint64) {
		a.recordSend(&raftpb.Message{To: new(uint64(2)), Index: new(index - 1), Entries: []*raftpb.Entry{{}}}, now)
	}
	ackAfter := func(wait time.Duration, index uint64) time.Duration {
		now = now.Add(wait)
		a.recordResponse(&raftpb.Message{From: new(uint64(2)), Index: &index})
		a.takeSamples(now)
		return a.latency(2, now)
	}

	send(1)
	now = now.Add(time.Minute)
	assert.Equal(t, time.Minute, a.latency(2, now), "while the follower is down")
	send(1)
	assert.Equal(t, 5*ms, ackAfter(5*ms, 1), "after a retransmission")

	send(2)
	assert.Equal(t, 5*ms, ackAfter(90*ms, 2), "after one outlier")

	send(3)
	now = now.Add(40 * ms)
	send(4)
	assert.Equal(t, 50*ms, ackAfter(10*ms, 2), "after a duplicate acknowledgment")
	assert.Equal(t, 80*ms, ackAfter(30*ms, 4), "after an acknowledgment of two appends")

	send(5)
	a.recordResponse(&raftpb.Message{From: new(uint64(2)), Index: new(uint64(5)), Reject: new(true)})
	assert.Equal(t, time.Minute, a.latency(2, now.Add(time.Minute)), "after a rejection")
}

// A follower that has acknowledged nothing in this term must not look like a fast successor.
func TestOnlyAcknowledgmentsOfThisTermAreTimed(t *testing.T) {
	for name, tt := range map[string]struct {
		kind     raftpb.MessageType
		termsAgo uint64
	}{
		"an acknowledgment from an earlier term": {kind: raftpb.MsgAppResp, termsAgo: 1},
		"the vote request of a rival":            {kind: raftpb.MsgVote},
	} {
		leader := formedCluster(t, 3).nodes[0]
		leader.propose(1)
		leader.runUntilIdle()
		last, _ := leader.log.LastIndex()
		leader.core.Step(&raftpb.Message{
			Type: &tt.kind, From: new(uint64(2)), Term: new(leader.core.term - tt.termsAgo), Index: &last,
		})
		assert.Equal(t, time.Minute, leader.core.ackMonitor.latency(2, leader.time().Add(time.Minute)), name)
	}
}
