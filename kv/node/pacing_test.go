package node

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/internal/simnet"
	"raftlab/internal/testutil"
)

// With an uneven disk or link, chunking=paced keeps most of the throughput of chunking=fragment, and
// small puts still pass the large ones. The load is that of 4 MiB values in chunks of 64 KiB at
// 50 MB/s, with all three divided by 16. That leaves the times as they are, and costs less CPU time.
func TestPacingToleratesJitter(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, "it is slow, and other tests of pacing use the detector")
	const (
		ms                              = time.Millisecond
		largeSize, chunkSize, bandwidth = 256 << 10, 4 << 10, 3_125_000
	)
	type changeFunc func(c *virtualCluster, id uint64, rng *rand.Rand)
	// every returns a background that calls change for each node at the given interval.
	every := func(interval time.Duration, change changeFunc) func(*virtualCluster, func() bool) {
		return func(c *virtualCluster, isDone func() bool) {
			for rng := rand.New(rand.NewPCG(1, 1)); !isDone(); time.Sleep(interval) {
				for _, m := range c.members {
					change(c, m.ID(), rng)
				}
			}
		}
	}
	for _, tt := range []struct {
		name       string
		settings   string
		background func(*virtualCluster, func() bool)
	}{
		{
			name:     "fsyncs of 2 to 18 ms",
			settings: "link-delay=500us storage=wal disk-delay=2ms",
			background: every(20*ms, func(c *virtualCluster, id uint64, rng *rand.Rand) {
				delay := time.Duration(rng.Int64N(int64(16 * ms)))
				assert.NoError(t, c.members[id-1].SetDiskFaults(DiskFaults{Delay: delay}))
			}),
		},
		{
			name: "delay of 1 to 19 ms",
			background: every(5*ms, func(c *virtualCluster, id uint64, rng *rand.Rand) {
				if leader, follower := hostOf(1), hostOf(id); follower != leader {
					c.SetLinks(simnet.Link{Delay: ms + time.Duration(rng.Int64N(int64(18*ms)))},
						simnet.Route{From: leader, To: follower}, simnet.Route{From: follower, To: leader})
				}
			}),
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			run := func(chunking string, duration time.Duration) (large, small flowResult) {
				results := virtualLoad{
					settings: fmt.Sprintf("chunking=%s chunk-size=%d link-bandwidth=%d/s %s",
						chunking, chunkSize, bandwidth, tt.settings),
					flows:      []flow{{op: putOp(largeSize), clients: 3}, {op: putOp(16), rate: 200}},
					warmup:     time.Second,
					duration:   duration,
					background: tt.background,
				}.run(t)
				return results[0], results[1]
			}
			fragmentLarge, fragmentSmall := run("fragment", time.Second)
			large, small := run("paced", 8*time.Second) // long enough for a stable p99
			throughput := large.throughput() / fragmentLarge.throughput()
			p99 := small.percentile(99).Seconds() / fragmentSmall.percentile(99).Seconds()
			t.Logf("against fragment: throughput %.2fx, p99 of small puts %.2fx", throughput, p99)
			// The order of goroutines is random, so runs have a throughput of 0.8x to 1x and a p99 of 0.2x to
			// 0.3x. A window that takes jitter for a queue has a throughput below 0.4x. The seeded model in
			// package replica has tighter bounds.
			assert.GreaterOrEqual(t, throughput, 0.6, "throughput against fragment")
			assert.LessOrEqual(t, p99, 0.4, "p99 of small puts against fragment")
		})
	}
}
