package memlimit

import (
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/kv/internal/replica"
)

const testLimit = 100 << 20 // so that a MiB is one percent

// holder keeps memory alive until it is released.
type holder struct{ data []byte }

func hold(mib int) *holder { return &holder{data: make([]byte, mib<<20)} }

func (h *holder) release(int64) bool {
	held := h.data != nil
	h.data = nil
	return held
}

// holdUpTo grows the live heap to the given size.
func holdUpTo(mib int) *holder {
	runtime.GC()
	return &holder{data: make([]byte, int64(mib)<<20-liveHeapBytes())}
}

// measureOnDemand measures the heap once. Without a tuner, only the guard measures it again.
func measureOnDemand(t *testing.T) {
	t.Cleanup(func() { lastUsage.Store(nil) })
	lastUsage.Store(&usage{limit: testLimit})
	collect()
}

func TestGuardReleasesOnlyAsMuchAsNeeded(t *testing.T) {
	for _, test := range []struct {
		name     string
		dataMiB  int
		wantHeld []bool
		wantFull bool
	}{
		{name: "no pressure", dataMiB: 70, wantHeld: []bool{true, true}},
		{name: "the first release suffices", dataMiB: 75, wantHeld: []bool{false, true}},
		{name: "both are needed", dataMiB: 78, wantHeld: []bool{false, false}},
		{name: "the data is too large", dataMiB: 81, wantHeld: []bool{false, false}, wantFull: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			data := holdUpTo(test.dataMiB)
			first := hold(3)
			second := hold(3)
			measureOnDemand(t)
			guard := NewGuard(first.release, second.release)
			require.NoError(t, guard.Check(), "writes are rejected before anything was released")

			guard.Tick()
			assert.Equal(t, test.wantHeld, []bool{first.data != nil, second.data != nil})
			assert.Equal(t, test.wantFull, guard.Check() != nil, "whether writes are rejected")
			runtime.KeepAlive(data)
		})
	}
}

// A node that rejects writes allocates nothing, so only the guard can find out that memory is free.
func TestGuardNoticesFreedMemory(t *testing.T) {
	data := holdUpTo(85)
	measureOnDemand(t)
	guard := NewGuard()
	guard.Tick()
	require.ErrorIs(t, guard.Check(), replica.ErrFull)
	require.ErrorContains(t, guard.Check(), "writes are rejected above 80 MiB")

	data.release(0)
	guard.retryAt = time.Now().Add(time.Hour)
	guard.Tick()
	require.Error(t, guard.Check(), "the collector ran before the retry was due")
	guard.retryAt = time.Time{}
	guard.Tick()
	assert.NoError(t, guard.Check())
	runtime.KeepAlive(data)
}

func TestGuardRejectsAtOnceNearTheLimit(t *testing.T) {
	data := holdUpTo(92)
	measureOnDemand(t)
	guard := NewGuard(data.release)
	require.ErrorIs(t, guard.Check(), ErrFull)
	guard.Tick()
	assert.NoError(t, guard.Check())
}
