package bufpool

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The classes are consecutive, and none wastes more than a quarter of what was asked for.
func TestSizeClasses(t *testing.T) {
	next := 0
	for size := minSize; size <= maxSize; next++ {
		index, capacity := sizeClass(size)
		require.Equal(t, next, index, size)
		require.GreaterOrEqual(t, capacity, size)
		require.LessOrEqual(t, capacity, size+size/4)
		lastIndex, lastCapacity := sizeClass(capacity)
		require.Equal(t, []int{index, capacity}, []int{lastIndex, lastCapacity})
		size = capacity + 1
	}
	assert.Equal(t, numClasses, next)
}

// A buffer is reused without being zeroed, unless it is too large to keep.
func TestReuse(t *testing.T) {
	for size, want := range map[int]bool{1: true, 16 << 10: true, 100_000: true, maxSize: true, maxSize + 1: false} {
		var pool Pool
		reused := false
		for i := 0; i < 20 && !reused; i++ { // the race detector makes sync.Pool drop a quarter of its items
			buf := pool.Get(size)
			require.Len(t, *buf, size)
			reused = (*buf)[size-1] == 1
			(*buf)[size-1] = 1
			*buf = (*buf)[:0]
			pool.Put(buf)
		}
		assert.Equal(t, want, reused, size)
	}
}

// A buffer from elsewhere is never handed out for more than it can hold.
func TestForeignBuffers(t *testing.T) {
	var pool Pool
	for _, capacity := range []int{0, 10, 1100, 2 * maxSize} {
		pool.Put(new(make([]byte, capacity)))
		assert.Len(t, *pool.Get(capacity + 1), capacity+1)
	}
}
