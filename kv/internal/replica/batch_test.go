package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/kv"
)

func TestBatching(t *testing.T) {
	sizes := []int{10, 20, 30, 1000, 5}
	const ms = time.Millisecond
	for _, c := range []struct {
		strategy           string
		maxCount, maxBytes int
		queue              int           // number of writes, from sizes
		age                time.Duration // of the first write
		take               int
		wait               time.Duration
	}{
		{BatchNone, 100, 100, 5, 0, 1, 0},
		{BatchGreedy, 100, 10000, 5, 0, 5, 0},
		{BatchGreedy, 2, 10000, 5, 0, 2, 0},
		{BatchGreedy, 100, 60, 5, 0, 3, 0},
		{BatchGreedy, 100, 59, 5, 0, 2, 0},
		{BatchGreedy, 100, 1, 5, 0, 1, 0}, // a single write may exceed the limit

		{BatchLinger, 100, 10000, 5, 2 * ms, 0, 3 * ms},
		{BatchLinger, 100, 10000, 5, 5 * ms, 5, 0},
		{BatchLinger, 6, 10000, 5, 0, 0, 5 * ms},
		{BatchLinger, 5, 10000, 5, 0, 5, 0}, // full by count
		{BatchLinger, 2, 10000, 5, 0, 2, 0},
		{BatchLinger, 100, 61, 3, 0, 0, 5 * ms},
		{BatchLinger, 100, 60, 3, 0, 3, 0}, // full by bytes
		{BatchLinger, 100, 59, 3, 0, 2, 0},
	} {
		b := Batching{Strategy: c.strategy, MaxCount: c.maxCount, MaxBytes: c.maxBytes, Linger: 5 * ms}
		queue, bytes := make([]Write, c.queue), 0
		for i := range queue {
			queue[i].size = sizes[i]
			bytes += sizes[i]
		}
		take, wait := b.next(queue, bytes, c.age)
		assert.Equal(t, c.take, take, "%+v", c)
		assert.Equal(t, c.wait, wait, "%+v", c)
	}
}

// A large value must not leave a large buffer behind.
func TestLargeProposalLeavesNoBuffer(t *testing.T) {
	env := bootstrappedCluster(t, 1)
	c := env.nodes[0].core
	for _, size := range []int{1 << 20, 2 * maxScratchSize} {
		w := make(chanWaiter, 1)
		p := Write{Command: kv.Command{Kind: kv.KindPut, Key: []byte("k"), Value: make([]byte, size)}, Waiter: w}
		p.size = kv.CommandSize(&p.Command)
		c.Enqueue([]Write{p}, env.now)
		env.settle()
		o := <-w
		require.NoError(t, o.err)
		if n := cap(c.scratch); n > maxScratchSize || n < size && size < maxScratchSize {
			t.Errorf("after a value of %d bytes a buffer of %d is kept", size, n)
		}
	}
}
