package node

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/host"
	"raftlab/internal/recorder"
	"raftlab/internal/simnet"
	"raftlab/internal/testutil"
	labv1 "raftlab/proto/raftlab/lab/v1"
)

const (
	recordedDelay = 5 * time.Millisecond
	// The random hop of the network is a part of that delay, which thus holds on average.
	minRecordedDelay = recordedDelay - simnet.MeanHopDelay + simnet.MinHopDelay
)

// recorded holds the recordings of a cluster.
type recorded struct {
	byNode   map[uint64]*labv1.Recording
	arrivals map[recorder.MessageID]int64
}

func keyOf(id *labv1.MessageId) recorder.MessageID {
	return recorder.MessageID{
		From: id.GetFrom(), To: id.GetTo(), Epoch: id.GetEpoch(), Sequence: id.GetSequence(), Response: id.GetResponse(),
	}
}

// recordCluster records three nodes during an action and the following second. It checks that IDs are unique,
// and that all that has arrived was sent at least the link's delay before.
func recordCluster(t *testing.T, settings string, action func(*testing.T, *virtualCluster)) recorded {
	t.Helper()
	r := recorded{byNode: map[uint64]*labv1.Recording{}, arrivals: map[recorder.MessageID]int64{}}
	testutil.InVirtualTime(t, func(t *testing.T) {
		settings += " link-delay=" + recordedDelay.String()
		c := startVirtualCluster(t, 3, strings.Fields(strings.ReplaceAll(settings, "=", " "))...)
		for _, m := range c.members {
			require.NoError(t, m.StartRecording(time.Time{}, 5000))
		}
		action(t, c)
		time.Sleep(time.Second)
		for _, m := range c.members {
			r.byNode[m.ID()] = m.StopRecording()
		}
	})

	departures := map[recorder.MessageID]int64{}
	for _, part := range r.byNode {
		for _, m := range part.GetSent() {
			if !m.GetDropped() {
				require.Zero(t, departures[keyOf(m.GetId())], "%v was sent twice", m)
				departures[keyOf(m.GetId())] = m.GetUnixNanos()
			}
		}
	}
	for _, part := range r.byNode {
		for _, m := range part.GetReceived() {
			r.arrivals[keyOf(m.GetId())] = m.GetUnixNanos()
			if sentAt, ok := departures[keyOf(m.GetId())]; ok {
				require.GreaterOrEqual(t, time.Duration(m.GetUnixNanos()-sentAt), minRecordedDelay, m)
			} else {
				require.Less(t, time.Duration(m.GetUnixNanos()-part.GetStartUnixNanos()), 2*recordedDelay,
					"%v was neither sent nor in flight at the start", m)
			}
		}
	}
	return r
}

// delivered returns the messages of a type that have arrived, except for appends without entries.
func (r recorded) delivered(from, to uint64, messageType string) (messages []*labv1.SentMessage) {
	for _, m := range r.byNode[from].GetSent() {
		matches := m.GetId().GetTo() == to && m.GetType() == messageType
		isEmptyAppend := m.GetType() == "MsgApp" && m.GetEntries() == nil
		if matches && !isEmptyAppend && r.arrivals[keyOf(m.GetId())] != 0 {
			messages = append(messages, m)
		}
	}
	return messages
}

// spacedPuts returns an action that starts a put every millisecond, and waits for all of them.
func spacedPuts(count, size int) func(*testing.T, *virtualCluster) {
	return func(t *testing.T, c *virtualCluster) {
		cl := c.newClient(t, 1, true)
		var puts sync.WaitGroup
		for i := range uint64(count) {
			puts.Go(func() { assert.NoError(t, putOp(size)(t.Context(), cl, i)) })
			time.Sleep(time.Millisecond)
		}
		puts.Wait()
	}
}

func TestRecordingOfAppends(t *testing.T) {
	type shape struct{ entries, writes, chunk, chunks, paced, pacedChunks uint32 }
	var fragments, paced []shape // four chunks of 256 KiB leave no room for the headers
	for i := uint32(1); i <= 5; i++ {
		fragments = append(fragments, shape{entries: 1, writes: i / 5, chunk: i, chunks: 5})
		paced = append(paced, shape{entries: 1, writes: i / 5, paced: i, pacedChunks: 5})
	}
	whole := shape{entries: 1, writes: 1}
	const linger = " batching=linger linger=20ms"

	for _, tt := range testutil.FewIfShort(t, []struct {
		settings   string
		puts, size int
		want       []shape
	}{
		{"chunk-size=256KiB", 1, 1 << 20, fragments},
		{"chunk-size=256KiB peer-transport=unary codec=proto", 1, 1 << 20, fragments},
		{"chunk-size=256KiB chunking=paced", 1, 1 << 20, paced},
		{"chunking=none", 1, 1 << 20, []shape{whole}},
		{"chunk-size=256KiB chunking=raft", 1, 1 << 20, []shape{whole}},
		{"packing=packed" + linger, 4, 3000, []shape{{entries: 1, writes: 4}}},
		{"chunk-size=8KiB packing=entry" + linger, 3, 3000, []shape{
			{entries: 2, writes: 2, chunk: 1, chunks: 2}, {entries: 1, writes: 1, chunk: 2, chunks: 2},
		}},
		{"max-message-size=8KiB chunking=reactive packing=entry" + linger, 3, 3000, []shape{
			{entries: 2, writes: 2, chunk: 1, chunks: 2}, {entries: 1, writes: 1, chunk: 2, chunks: 2},
		}},
		{"peer-transport=unary batching=none", 4, 3000, []shape{whole, {entries: 3, writes: 3}}},
	}) {
		t.Run(tt.settings, func(t *testing.T) {
			r := recordCluster(t, tt.settings, spacedPuts(tt.puts, tt.size))
			for _, follower := range []uint64{2, 3} {
				var got []shape
				var bytes uint64
				for _, m := range r.delivered(1, follower, "MsgApp") {
					e := m.GetEntries()
					got = append(got, shape{
						e.GetCount(), e.GetWrites(), m.GetChunk(), m.GetChunks(), e.GetPacedChunk(), e.GetPacedChunks(),
					})
					bytes += m.GetBytes()
					assert.EqualValues(t, e.GetCount(), e.GetLastIndex()-e.GetFirstIndex()+1)
				}
				assert.Equal(t, tt.want, got)
				assert.InDelta(t, tt.puts*tt.size, bytes, 1000)
			}
		})
	}
}

func TestRecordingOfAnOversizedAppend(t *testing.T) {
	const settings = "max-message-size=8KiB packing=entry batching=linger linger=20ms "
	for chunking, stalls := range map[string]bool{
		"chunking=reactive": false, "chunking=reactive peer-transport=unary": false, "chunking=none": true,
	} {
		r := recordCluster(t, settings+chunking, func(t *testing.T, c *virtualCluster) {
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			defer cancel()
			cl := c.newClient(t, 1, true)
			var puts sync.WaitGroup
			for i := range uint64(3) {
				puts.Go(func() { assert.Equal(t, stalls, putOp(3000)(ctx, cl, i) != nil, chunking) })
			}
			puts.Wait()
		})
		followers := map[uint64]bool{}
		for _, m := range r.byNode[1].GetSent() {
			require.Equal(t, m.GetBytes() > 8<<10, m.GetExceededLimit() > 0, "%s: %v", chunking, m)
			if m.GetExceededLimit() > 0 {
				followers[m.GetId().GetTo()] = true
				assert.False(t, m.GetDropped(), chunking)
			}
		}
		assert.Len(t, followers, 2, chunking)
	}
}

func TestRecordingOfUnaryResponses(t *testing.T) {
	r := recordCluster(t, "peer-transport=unary chunk-size=4KiB", spacedPuts(1, 16<<10))
	chunks := r.delivered(1, 2, "MsgApp")
	require.Len(t, chunks, 5)
	for i, next := range chunks[1:] {
		assert.Equal(t, r.arrivals[keyOf(chunks[i].GetId()).ResponseID()], next.GetUnixNanos(),
			"a chunk leaves when the response to the previous one arrives")
	}
}

func TestRecordingOfWALWrites(t *testing.T) {
	const fsync = 10 * time.Millisecond
	var putEnd int64
	r := recordCluster(t, "storage=wal disk-delay=10ms", func(t *testing.T, c *virtualCluster) {
		require.NoError(t, c.members[2].SetDiskFaults(DiskFaults{Stall: true}))
		t.Cleanup(func() { assert.NoError(t, c.members[2].SetDiskFaults(DiskFaults{})) })
		spacedPuts(1, 1000)(t, c)
		putEnd = time.Now().UnixNano()
	})
	index := r.delivered(1, 2, "MsgApp")[0].GetEntries().GetLastIndex()
	for id, wayBack := range map[uint64]time.Duration{1: 2 * recordedDelay, 2: recordedDelay} {
		writes := r.byNode[id].GetWalWrites()
		require.Len(t, writes, 2, "the entry, and then the commit index")
		assert.True(t, writes[0].GetSynced())
		assert.Equal(t, index, writes[0].GetEntries().GetLastIndex())
		assert.InDelta(t, 1000, writes[0].GetBytes(), 100)
		assert.EqualValues(t, fsync, writes[0].GetEndUnixNanos()-writes[0].GetStartUnixNanos())
		assert.InDelta(t, wayBack, putEnd-writes[0].GetEndUnixNanos(), float64(time.Millisecond))
		assert.False(t, writes[1].GetSynced())
	}
	assert.Zero(t, r.byNode[3].GetWalWrites()[0].GetEndUnixNanos(), "its disk has stalled")

	r = recordCluster(t, "storage=wal sync=never", spacedPuts(1, 1000))
	assert.False(t, r.byNode[1].GetWalWrites()[0].GetSynced())
}

func TestRecordingOfASnapshot(t *testing.T) {
	const wantChunks = 7 // 100 kB in chunks of 16 KiB
	for peerTransport, wantAcks := range map[string]int{"stream": 2, "unary": 1 + wantChunks} {
		// The puts exceed even the hard limit, up to which the log is kept for a follower that seems alive.
		settings := "log-retention=8KiB chunk-size=16KiB peer-transport=" + peerTransport
		r := recordCluster(t, settings, func(t *testing.T, c *virtualCluster) {
			leader := c.members[0]
			require.NoError(t, leader.links.SetFaults([]uint64{3}, host.Faults{Delay: recordedDelay, Drop: 1}))
			cl := c.newClient(t, 1, true)
			for i := range uint64(10) { // one by one, because a compaction discards only a quarter of the log
				require.NoError(t, putOp(10_000)(t.Context(), cl, i))
			}
			require.NoError(t, leader.links.SetFaults([]uint64{3}, host.Faults{Delay: recordedDelay}))
		})
		assert.True(t, slices.ContainsFunc(r.byNode[1].GetSent(), (*labv1.SentMessage).GetDropped))
		assert.Len(t, r.delivered(1, 3, "MsgSnap"), 1)
		assert.Len(t, r.delivered(3, 1, "SnapshotAck"), wantAcks)
		chunks := r.delivered(1, 3, "SnapshotChunk")
		require.Len(t, chunks, wantChunks)
		for i, m := range chunks {
			assert.EqualValues(t, i+1, m.GetChunk())
		}
		assert.EqualValues(t, wantChunks, chunks[wantChunks-1].GetChunks())
	}
}

func TestRecordingOfAnElection(t *testing.T) {
	var winner uint64
	r := recordCluster(t, "", func(t *testing.T, c *virtualCluster) {
		c.resetAndRefuse(2, 3)
		c.untilNewLeader(t)
		winner = c.members[2].Leader()
		c.Heal()
	})
	assert.Equal(t, "leader", r.byNode[1].GetRoles()[0].GetRole())
	assert.NotEmpty(t, r.delivered(winner, 1, "MsgHeartbeat"), "messages can be joined after a reconnect")

	changes := r.byNode[winner].GetRoles()
	var roles []string
	for _, change := range changes {
		roles = append(roles, change.GetRole())
	}
	require.Equal(t, []string{"follower", "pre-candidate", "candidate", "leader"}, roles)
	assert.Equal(t, changes[0].GetTerm()+1, changes[3].GetTerm())
	assert.InDelta(t, 2*recordedDelay, changes[3].GetUnixNanos()-changes[2].GetUnixNanos(), float64(time.Millisecond))
}
