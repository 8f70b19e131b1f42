package replica

import (
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestBatching(t *testing.T) {
	sizes := []int{10, 20, 30, 1000, 5}
	const ms = time.Millisecond
	for _, c := range []struct {
		strategy string
		maxCount int
		maxBytes int
		queued   int           // number of queued writes, with the first sizes
		age      time.Duration // age of the oldest write
		want     int
		wantWait time.Duration
	}{
		{strategy: BatchNone, maxCount: 100, maxBytes: 100, queued: 5, want: 1},

		{strategy: BatchGreedy, maxCount: 100, maxBytes: 10000, queued: 5, want: 5},
		{strategy: BatchGreedy, maxCount: 2, maxBytes: 10000, queued: 5, want: 2},
		{strategy: BatchGreedy, maxCount: 100, maxBytes: 60, queued: 5, want: 3},
		{strategy: BatchGreedy, maxCount: 100, maxBytes: 59, queued: 5, want: 2},
		{strategy: BatchGreedy, maxCount: 100, maxBytes: 1, queued: 5, want: 1}, // one write may exceed the limit

		{strategy: BatchLinger, maxCount: 100, maxBytes: 10000, queued: 5, age: 2 * ms, wantWait: 3 * ms},
		{strategy: BatchLinger, maxCount: 100, maxBytes: 10000, queued: 5, age: 5 * ms, want: 5},
		{strategy: BatchLinger, maxCount: 6, maxBytes: 10000, queued: 5, wantWait: 5 * ms},
		{strategy: BatchLinger, maxCount: 5, maxBytes: 10000, queued: 5, want: 5}, // reaches maxCount
		{strategy: BatchLinger, maxCount: 2, maxBytes: 10000, queued: 5, want: 2},
		{strategy: BatchLinger, maxCount: 100, maxBytes: 61, queued: 3, wantWait: 5 * ms},
		{strategy: BatchLinger, maxCount: 100, maxBytes: 60, queued: 3, want: 3}, // reaches maxBytes
		{strategy: BatchLinger, maxCount: 100, maxBytes: 59, queued: 3, want: 2},
	} {
		b := Batching{Strategy: c.strategy, MaxCount: c.maxCount, MaxBytes: c.maxBytes, Linger: 5 * ms}
		queue := make([]Write, c.queued)
		bytes := 0
		for i := range queue {
			queue[i].size = sizes[i]
			bytes += sizes[i]
		}
		n, wait := LookupBatching(c.strategy).newBatcher(b).next(batchState{now: c.age, queue: queue, bytes: bytes})
		assert.Equal(t, c.want, n, "%+v", c)
		assert.Equal(t, c.wantWait, wait, "%+v", c)
	}
}

// Every strategy in the table proposes all writes under any load, even if commits stall. It keeps to its
// limits, which the model checks, and reacts to exactly the settings that it declares.
func TestBatchingConformance(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	phases := []batchPhase{
		{duration: s, fsync: 10 * ms, clients: 1},
		{duration: s, fsync: 10 * ms, clients: 8},
		{duration: s, fsync: s, rate: 100},
		{duration: s, fsync: 10 * ms, clients: 50, lateness: 3 * ms},
		{duration: s, fsync: 10 * ms, rate: 1000},
		{duration: s, fsync: 10 * ms, network: 50 * ms, clients: 8},
		{duration: s / 10, clients: 50},
	}
	for _, strategy := range BatchStrategies {
		t.Run(strategy.Name, func(t *testing.T) {
			base := Batching{Strategy: strategy.Name, MaxCount: 20, MaxBytes: 20 * modelWriteSize, Linger: ms}
			baseResults := runBatchModel(t, base, phases...)
			for i, r := range baseResults {
				assert.Less(t, r.longestHold, 100*ms, "time in the queue in phase %d", i)
			}

			var effective []string
			for name, change := range map[string]func(*Batching){
				"batch-count": func(b *Batching) { b.MaxCount = 1 },
				"batch-size":  func(b *Batching) { b.MaxBytes = modelWriteSize },
				"linger":      func(b *Batching) { b.Linger *= 2 },
			} {
				changed := base
				change(&changed)
				if !reflect.DeepEqual(baseResults, runBatchModel(t, changed, phases...)) {
					effective = append(effective, name)
				}
			}
			assert.ElementsMatch(t, strategy.Uses, effective, "list B has the settings with an effect")
			assert.NotEmpty(t, strategy.Help)
		})
	}
}

// The encoding buffer is reused, unless a large value made it grow beyond maxScratchSize.
func TestLargeProposalLeavesNoBuffer(t *testing.T) {
	env := bootstrappedCluster(t, 1)
	c := env.nodes[0].core
	for _, size := range []int{1 << 20, 2 * maxScratchSize} {
		w := make(chanWaiter, 1)
		c.Enqueue([]Write{newPut("k", make([]byte, size), w)}, env.now)
		env.settle()
		require.NoError(t, (<-w).err)

		assert.LessOrEqual(t, cap(c.scratch), maxScratchSize, "buffer kept after a value of %d bytes", size)
		if size < maxScratchSize {
			assert.GreaterOrEqual(t, cap(c.scratch), size, "buffer kept after a value of %d bytes", size)
		}
	}
}
