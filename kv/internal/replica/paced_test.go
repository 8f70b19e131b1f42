package replica

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv"
)

const testChunkSize = 100

// pacedCluster is a cluster whose first node leads and paces its writes.
type pacedCluster struct {
	*testCluster
	first   *testNode
	keys    []string // by the tag of the write
	applied []string // in the order of their results
	errs    map[string]error
}

func newPacedCluster(t *testing.T) *pacedCluster {
	env := newTestCluster(t, 3, 10, 1)
	env.nodes[0].core.cfg.ChunkSize = testChunkSize
	env.form()
	env.settle()
	return &pacedCluster{testCluster: env, first: env.nodes[0], errs: map[string]error{}}
}

func (c *pacedCluster) Done(tag int, _ kv.Result, err error) {
	if c.errs[c.keys[tag]] = err; err == nil {
		c.applied = append(c.applied, c.keys[tag])
	}
}

// put submits a put of about the given number of chunks, and returns its flag for canceling it.
func (c *pacedCluster) put(key string, chunks int, stream uint64) *atomic.Bool {
	w := newPut(key, make([]byte, chunks*testChunkSize), c)
	w.Tag = len(c.keys)
	w.Stream = stream
	w.Canceled = new(atomic.Bool)
	c.keys = append(c.keys, key)
	c.first.core.Enqueue([]Write{w}, c.first.time())
	c.first.advance()
	return w.Canceled
}

// finish runs the cluster until nothing is left of any write.
func (c *pacedCluster) finish() {
	for range 100 {
		c.settle()
	}
	require.Len(c.t, c.errs, len(c.keys))
	for _, n := range c.nodes {
		assert.Zero(c.t, n.store.View().UnfinishedCommands())
		assert.EqualValues(c.t, len(c.applied), n.store.State().Keys)
	}
}

func TestSmallerWritesPassALargeOne(t *testing.T) {
	c := newPacedCluster(t)
	c.put("large", 50, 1)
	c.put("medium", 5, 0)
	c.put("small", 0, 2)
	c.finish()
	assert.Equal(t, []string{"small", "medium", "large"}, c.applied)
}

func TestWritesOfAStreamKeepTheirOrder(t *testing.T) {
	c := newPacedCluster(t)
	c.first.core.cfg.Batching.Strategy = BatchLinger
	c.first.core.cfg.Batching.Linger = 50 * time.Millisecond
	c.first.core.resetBatcher()
	for i, chunks := range []int{0, 1, 20, 0, 3, 2, 0} {
		c.put(string(rune('a'+i)), chunks, 1)
	}
	c.finish()
	assert.Equal(t, c.keys, c.applied)
}

func TestSmallerWritesDoNotStarveALargeOne(t *testing.T) {
	c := newPacedCluster(t)
	c.put("large", 20, 0)
	for range 20 {
		for range 10 {
			c.put("small", 0, 0)
			c.put("medium", 2, 0)
		}
		c.settle()
	}
	assert.Contains(t, c.applied, "large")
	assert.NotEmpty(t, c.first.core.pacer.writes, "the test must offer more than the cluster commits")
}

func TestCanceledWriteIsAborted(t *testing.T) {
	c := newPacedCluster(t)
	canceled := c.put("large", 500, 0)
	c.settle()
	require.Equal(t, 1, c.nodes[1].store.View().UnfinishedCommands())
	canceled.Store(true)
	c.finish()
	assert.ErrorIs(t, c.errs["large"], context.Canceled)
}

func TestTransferBetweenChunks(t *testing.T) {
	c := newPacedCluster(t)
	c.put("large", 500, 1)
	c.put("behind", 0, 1)
	c.settle()
	c.first.core.TransferLeadership(2, 1, func(err error) { assert.NoError(t, err) })
	c.finish()
	assert.EqualValues(t, 2, c.leader())
	assert.Equal(t, map[string]error{"large": ErrNotLeader, "behind": ErrNotLeader}, c.errs)
}

// Raft drops proposals until it gives up a transfer, even if nobody waits for that transfer any more.
func TestChunksResumeAfterFailedTransfer(t *testing.T) {
	for _, cancelsTransfer := range []bool{false, true} {
		c := newPacedCluster(t)
		c.put("large", 500, 1)
		c.put("behind", 0, 1)
		abandoned := c.put("abandoned", 400, 0)
		c.settle()

		c.partitioned = 2
		transfer := c.first.core.TransferLeadership(2, 1, func(err error) { assert.Error(t, err) })
		if cancelsTransfer {
			c.first.core.CancelTransfer(transfer, context.Canceled)
		}
		abandoned.Store(true)
		for range 3 {
			c.settle()
		}
		c.partitioned = 0
		c.finish()
		assert.Equal(t, []string{"large", "behind"}, c.applied)
		assert.Zero(t, c.first.core.pacer.window.inFlight)
	}
}

func TestOutcomeIsUnknownOnlyAfterTheLastChunk(t *testing.T) {
	c := newPacedCluster(t)
	c.put("proposed", 1, 0)
	c.put("unfinished", 50, 0)
	var eff effects
	c.first.core.failAll(&eff)
	c.first.notifyWaiters(&eff)
	assert.Equal(t, map[string]error{"proposed": ErrUnknownOutcome, "unfinished": ErrStopped}, c.errs)
}

// A large write has to wait for a lingering write of its stream, but other large writes don't.
func TestLingeringStreamDoesNotHoldUpOtherChunks(t *testing.T) {
	for _, waitingStreams := range []uint64{1, maxSharingWrites + 1} {
		c := newPacedCluster(t)
		c.first.core.cfg.Batching.Strategy = BatchLinger
		c.first.core.cfg.Batching.Linger = time.Second
		c.first.core.resetBatcher()
		for i := range waitingStreams {
			c.put(fmt.Sprint("small", i), 0, i+1)
			c.put(fmt.Sprint("large", i), 2, i+1)
		}
		c.put("other", 5, 0)
		for range 10 {
			c.settle()
		}
		assert.Equal(t, []string{"other"}, c.applied)
		c.finish()
		assert.Len(t, c.applied, len(c.keys))
	}
}

// A leader that is elected again starts with an empty window. The chunks that it proposed in its
// earlier term commit in the new one, and must not make room that they never took.
func TestWindowIgnoresChunksOfAnEarlierTerm(t *testing.T) {
	c := newPacedCluster(t)
	leader := c.first.core
	c.put("large", 50, 0)
	c.first.runUntilIdle()
	c.inFlight = nil
	require.Positive(t, leader.pacer.window.inFlight)

	// A node that is deposed by a higher term keeps its pending entries for an election timeout.
	term := leader.term + 1
	for _, kind := range []raftpb.MessageType{raftpb.MsgHeartbeatResp, raftpb.MsgTimeoutNow} {
		leader.Step(&raftpb.Message{Type: kind.Enum(), From: new(uint64(2)), To: new(uint64(1)), Term: &term})
		c.first.runUntilIdle()
	}
	deliverUntil := func(done func() bool) {
		for !done() {
			require.NotEmpty(t, c.inFlight)
			c.deliver(0)
			for _, n := range c.nodes {
				n.runUntilIdle()
			}
		}
	}
	deliverUntil(func() bool { return c.leader() == 1 })
	require.NotEmpty(t, leader.pending)
	lastChunk := leader.pending[len(leader.pending)-1].index
	deliverUntil(func() bool { return leader.applied > lastChunk })
	assert.Equal(t, newChunkWindow(testChunkSize), leader.pacer.window)
}

func TestWriteThatIsCanceledBeforeItsFirstChunkLeavesNoEntry(t *testing.T) {
	c := newPacedCluster(t)
	w := newPut("large", make([]byte, 5*testChunkSize), make(chanWaiter, 1))
	w.Canceled = new(atomic.Bool)
	w.Canceled.Store(true)
	c.first.core.Enqueue([]Write{w}, c.first.time())
	c.first.advance()
	assert.Zero(t, c.first.core.counters.Entries)
}

// Small writes commit sooner than chunks, which would then seem to have waited in a queue.
func TestWindowIgnoresSmallWrites(t *testing.T) {
	c := newPacedCluster(t)
	c.put("small", 0, 0)
	c.settle()
	require.Equal(t, []string{"small"}, c.applied)
	assert.Zero(t, c.first.core.pacer.window.baseLatency())
}

func TestOnlyTheOldestWritesCompeteForAChunk(t *testing.T) {
	p := pacer{turn: 1}
	for i := range 2 * maxSharingWrites {
		p.writes = append(p.writes, &pacedWrite{Write: Write{size: 1000 - i}})
	}
	assert.Same(t, p.writes[maxSharingWrites-1], p.next())
}

func TestChunkPosition(t *testing.T) {
	const limit = 7
	_, total := ChunkPosition(kv.Chunk{ID: 1}, limit)
	assert.Zero(t, total, "the entry that aborts a write")

	for size := limit + 1; size < 100; size++ {
		var chunks []kv.Chunk
		for offset := 0; offset < size; {
			data := make([]byte, nextChunkSize(size-offset, limit))
			chunks = append(chunks, kv.Chunk{Offset: uint64(offset), Size: uint64(size), Data: data})
			offset += len(data)
		}
		for i, c := range chunks {
			number, total := ChunkPosition(c, limit)
			require.Equal(t, [2]int{i + 1, len(chunks)}, [2]int{number, total}, "%d bytes", size)
		}
		for _, otherLimit := range []int{0, 2 * limit} {
			_, total := ChunkPosition(chunks[0], otherLimit)
			require.Zero(t, total, "%d bytes", size)
		}
	}
}
