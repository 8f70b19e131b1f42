package load

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const testLargeSize = 4096

func configWithLargeValues(ratio float64) Config {
	c := testConfig()
	c.Large = LargeValues{Size: testLargeSize, Ratio: ratio}
	return c
}

// The ratio holds for any number of keys, every key is used, and each key has one size.
func TestLargeValueRatio(t *testing.T) {
	const operations = 20_000
	for _, distribution := range []string{Uniform, Sequential} {
		for _, keys := range []int{2, 7, 101} {
			for _, ratio := range []float64{0, 0.01, 0.3, 0.8} {
				c := configWithLargeValues(ratio)
				c.Keys = keys
				c.KeyDistribution = distribution
				work := newWorkloads(&c)[1]
				sizes := map[int]int{} // by key index
				large := 0.0
				for range operations {
					op := work.next()
					want := c.ValueSize
					if c.ValueSizeOf(c.KeyIndex(op.Key)) == testLargeSize {
						want = testLargeSize
						large++
					}
					if len(op.Value) != want || op.Large != (want == testLargeSize) || work.keyIndex >= keys {
						t.Fatalf("%+v: key %s has %d bytes, and Large is %v", c, op.Key, len(op.Value), op.Large)
					}
					sizes[work.keyIndex] = len(op.Value)
				}
				assert.InDelta(t, ratio, large/operations, ratio/5, "%+v", c)
				assert.Len(t, sizes, keys, "%+v", c)
			}
		}
	}
}

// Clients whose large puts do not overlap share one buffer.
func TestLargeValuesDoNotAllocate(t *testing.T) {
	c := configWithLargeValues(0.5)
	c.Clients = 100
	workloads := newWorkloads(&c)
	allocs := testing.AllocsPerRun(10, func() {
		for _, work := range workloads {
			work.nextOfSize(true)
			work.nextOfSize(false)
		}
	})
	assert.Zero(t, allocs)
	assert.Len(t, workloads[0].largeBuffers.free, 1)

	first := workloads[0].nextOfSize(true)
	value := slices.Clone(first.Value)
	workloads[1].nextOfSize(true)
	assert.Equal(t, value, first.Value, "a value in flight was overwritten")
}

func TestPreloadWritesBothSizes(t *testing.T) {
	c := configWithLargeValues(0.01)
	c.Keys = 250
	var mu sync.Mutex
	var largeKeys []string
	target := newFakeTarget(func(_ context.Context, _ time.Duration, op *Op) Result {
		mu.Lock()
		defer mu.Unlock()
		if len(op.Value) == testLargeSize {
			largeKeys = append(largeKeys, string(op.Key))
		}
		return Result{}
	})
	err := WriteKeys(t.Context(), c, Bulk{}, target, Put)
	require.NoError(t, err)
	assert.ElementsMatch(t, []string{"k/0000000000000000", "k/0000000000000100", "k/0000000000000200"}, largeKeys)
	assert.Equal(t, len(largeKeys), c.Large.Keys(c.Keys))
}

// An open loop sends its large operations at the same times to a fast and to a slow target.
func TestScheduleOfLargeOperations(t *testing.T) {
	for _, arrivals := range []string{Even, Random} {
		startTimes := func(latency time.Duration) (starts []time.Duration) {
			synctest.Test(t, func(t *testing.T) {
				c := Plan{Config: configWithLargeValues(0.1), Duration: time.Second}
				c.Clients = 64
				c.Rate = 1000
				c.Arrivals = arrivals
				var mu sync.Mutex
				target := newFakeTarget(func(ctx context.Context, since time.Duration, op *Op) Result {
					if !op.Large {
						return Result{}
					}
					mu.Lock()
					starts = append(starts, since)
					mu.Unlock()
					return sleep(ctx, latency)
				})
				_, err := Run(t.Context(), c, target, Hooks{})
				require.NoError(t, err)
			})
			return starts
		}
		fast := startTimes(time.Microsecond)
		assert.InDelta(t, 100, len(fast), 25, arrivals)
		assert.Equal(t, fast, startTimes(50*time.Millisecond), arrivals)
		assert.Equal(t, arrivals == Even, fast[2]-fast[1] == fast[1]-fast[0], arrivals)
	}
}

func TestClassesAreRecordedSeparately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := Plan{Config: configWithLargeValues(0.1), Duration: time.Second}
		c.ReadRatio = 0.5
		latency := func(class Class) time.Duration { return time.Duration(1+class) * time.Millisecond }
		target := newFakeTarget(func(ctx context.Context, _ time.Duration, op *Op) Result {
			return sleep(ctx, latency(classOf(op.Kind, c.ValueSizeOf(c.KeyIndex(op.Key)) == testLargeSize)))
		})
		r, err := Run(t.Context(), c, target, Hooks{})
		require.NoError(t, err)

		var hlog bytes.Buffer
		require.NoError(t, r.WriteHlog(&hlog, ""))
		logged := readHlog(t, &hlog)
		for class, tag := range map[Class]string{
			SmallPut: "small-put", SmallGet: "small-get", LargePut: "large-put", LargeGet: "large-get",
		} {
			h := r.Response(class)
			assert.InEpsilon(t, float64(latency(class)), h.Mean(), 0.001, tag)
			assert.Equal(t, h, logged[tag], tag)
		}
		assert.True(t, isNear(int64(r.Intervals[0].Max), latency(LargeGet)))
		putBytes := r.Response(SmallPut).TotalCount()*int64(c.ValueSize) + r.Response(LargePut).TotalCount()*testLargeSize
		assert.EqualValues(t, putBytes, r.ValueBytes)
	})
}

func TestSampledKeysHaveBothSizes(t *testing.T) {
	c := configWithLargeValues(0.01)
	c.Keys = 6400
	s := newSampler(&c, 64)
	sampled := map[bool]bool{}
	for key := range c.Keys {
		if s.begin(key, 0) != nil {
			sampled[c.ValueSizeOf(key) == testLargeSize] = true
		}
	}
	assert.Len(t, sampled, 2)
}

func TestFewKeysWithLargeValuesAreAllSampled(t *testing.T) {
	c := Plan{Config: configWithLargeValues(0.5), Duration: time.Second, SampledKeys: 64}
	c.Keys = 4
	assert.Len(t, runInFakeTime(t, c, fixedLatency(100*time.Millisecond)).Histories, c.Keys)
}

func TestSingleKeyIsLarge(t *testing.T) {
	c := configWithLargeValues(0.01)
	c.Keys = 1
	assert.Len(t, newWorkloads(&c)[0].next().Value, testLargeSize)
}
