package memlimit

import (
	"math"
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/internal/testutil"
)

// ballast keeps the live heap above the 1 MiB limit that some tests set.
var ballast = make([]byte, 4<<20)

func TestMain(m *testing.M) {
	runtime.GC() // the live heap is measured by a collection
	m.Run()
	runtime.KeepAlive(ballast)
}

// The garbage collector runs as rarely as the live heap allows, and GOGC is adjusted after each
// collection.
func TestGCPercentFollowsLiveHeap(t *testing.T) {
	for _, c := range []struct {
		live, scanned int64
		want          int
	}{
		{live: 0, want: 400},
		{live: 10 << 20, scanned: 1 << 20, want: 400},
		{live: 128 << 20, scanned: 2 << 20, want: 75}, // large values
		{live: 256 << 20, scanned: 64 << 20, want: 125},
		{live: 1 << 30, scanned: 256 << 20, want: 50},
		{live: 64 << 30, scanned: 16 << 30, want: 25},
	} {
		assert.Equal(t, c.want, gcPercent(c.live, c.scanned, math.MaxInt64), c.live>>20)
	}
	assert.Equal(t, 20, gcPercent(750<<20, 0, 1000<<20), "the heap must be measured before it is critical")
	t.Setenv("GOGC", "")
	defer Apply(0, 0)()
	data := make([]byte, 128<<20) // never written, so it takes no memory
	testutil.Eventually(t, "a lower percentage", func() bool {
		runtime.GC()
		now := debug.SetGCPercent(400)
		debug.SetGCPercent(now)
		return now <= 225
	})
	runtime.KeepAlive(data)
}

// A fixed percentage overrides both the tuner and GOGC, and the live heap is still monitored.
func TestFixedGCPercent(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(77))
	for _, environment := range []string{"", "77"} {
		t.Setenv("GOGC", environment)
		runtime.GC()
		restore := Apply(0, 1234)
		assert.Equal(t, 1234, currentGCPercent(), "with GOGC=%q", environment)
		assert.NotNil(t, lastUsage.Load())
		restore()
		assert.Equal(t, 77, currentGCPercent())
	}
}

// GOGC and GOMEMLIMIT from the environment stay in effect, and the limit is still monitored.
func TestRuntimeEnvironmentIsHonored(t *testing.T) {
	for _, test := range []struct {
		gogc, gomemlimit string
		percent          int
		limit            int64
	}{
		{gogc: "77", gomemlimit: "off", percent: 77, limit: math.MaxInt64},
		{gogc: "off", gomemlimit: "64GiB", percent: -1, limit: 64 << 30},
		{gogc: "50", gomemlimit: "1MiB", percent: 50, limit: 1 << 20},
	} {
		t.Run(test.gogc+" "+test.gomemlimit, func(t *testing.T) {
			t.Setenv("GOGC", test.gogc)
			t.Setenv("GOMEMLIMIT", test.gomemlimit)
			defer debug.SetGCPercent(debug.SetGCPercent(test.percent)) // as the runtime does at startup
			defer debug.SetMemoryLimit(debug.SetMemoryLimit(test.limit))
			runtime.GC()
			procs := runtime.GOMAXPROCS(0)
			restore := Apply(0, 0)
			assert.Equal(t, test.percent, currentGCPercent())
			assert.Equal(t, test.limit, debug.SetMemoryLimit(-1))
			assert.Equal(t, procs, runtime.GOMAXPROCS(0))
			assert.Equal(t, test.limit == 1<<20, UnderPressure())
			restore()
			assert.Equal(t, test.percent, currentGCPercent())
		})
	}
}

// If a node stops while memory is full, the next node in the same process can still write.
func TestStopClearsFullState(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(1 << 20))
	running := startTuner(false)
	assert.Error(t, NewGuard().Check())
	running.stop()
	assert.NoError(t, NewGuard().Check())
}

func TestCollectionsAreCounted(t *testing.T) {
	for limit, isNear := range map[int64]bool{1 << 20: true, 1 << 40: false} {
		before := ReadStats()
		restore := Apply(limit, 0)
		testutil.Eventually(t, "a counted collection", func() bool {
			runtime.GC()
			return ReadStats().Cycles > before.Cycles
		})
		restore()
		assert.Equal(t, isNear, ReadStats().CyclesNearLimit > before.CyclesNearLimit, "limit of %d bytes", limit)
	}
}
