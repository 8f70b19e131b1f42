package node

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/internal/shaper"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
)

// arithmeticTolerance is how far a result may be from its ideal. It covers the hops of the in-memory
// network, the framing that a link carries besides the values, and the edges of a short window.
const arithmeticTolerance = 0.1

// expectation checks the result of a flow.
type expectation func(*testing.T, flowResult)

// wantThroughput expects a closed loop to complete the given number of operations in each period.
func wantThroughput(operations float64, period time.Duration) expectation {
	return wantThroughputBetween(operations, period, period)
}

// wantThroughputBetween is like wantThroughput if the period depends on lucky timing.
func wantThroughputBetween(operations float64, shortest, longest time.Duration) expectation {
	return func(t *testing.T, r flowResult) {
		t.Helper()
		lowest := operations / longest.Seconds()
		highest := operations / shortest.Seconds()
		t.Logf("%.1f ops/s, ideal %.1f to %.1f", r.throughput(), lowest, highest)
		assert.GreaterOrEqual(t, r.throughput(), (1-arithmeticTolerance)*lowest, "ops/s")
		assert.LessOrEqual(t, r.throughput(), (1+arithmeticTolerance)*highest, "ops/s")
	}
}

// wantLatency expects a percentile of the latency to be near its ideal.
func wantLatency(percentile float64, ideal time.Duration) expectation {
	return wantLatencyBetween(percentile, ideal, ideal)
}

// wantLatencyBetween is like wantLatency if arithmetic gives only bounds.
func wantLatencyBetween(percentile float64, lowest, highest time.Duration) expectation {
	return func(t *testing.T, r flowResult) {
		t.Helper()
		got := r.percentile(percentile)
		t.Logf("p%v %v of %d operations, ideal %v to %v", percentile, got, len(r.latencies), lowest, highest)
		assert.GreaterOrEqual(t, got.Seconds(), (1-arithmeticTolerance)*lowest.Seconds(), "p%v", percentile)
		assert.LessOrEqual(t, got.Seconds(), (1+arithmeticTolerance)*highest.Seconds(), "p%v", percentile)
	}
}

// The links and disks of TestThroughputMatchesArithmetic.
const (
	linkRoundTrip = 10 * time.Millisecond
	linkBandwidth = 2_000_000 // bytes per second
	diskFsync     = 20 * time.Millisecond
)

var (
	longLink = fmt.Sprintf("link-delay=%v ", linkRoundTrip/2)
	slowLink = fmt.Sprintf("link-bandwidth=%d/s ", linkBandwidth)
	slowDisk = fmt.Sprintf("storage=wal disk-delay=%v ", diskFsync)
)

// transmissionTime returns how long slowLink takes to transmit the given number of bytes.
func transmissionTime(bytes int) time.Duration {
	return time.Duration(bytes) * time.Second / linkBandwidth
}

// arithmeticCase is a load whose results follow from its links and disks.
type arithmeticCase struct {
	name string
	load virtualLoad
	want []expectation // one for each flow
}

// singleFlow returns a case with one flow, measured for several times the period of its operations.
func singleFlow(name, settings string, f flow, want expectation) arithmeticCase {
	load := virtualLoad{
		settings: settings,
		flows:    []flow{f},
		warmup:   100 * time.Millisecond,
		duration: 250 * time.Millisecond,
	}
	if f.rate > 0 { // a percentile needs more samples than a steady period
		load.duration = time.Second
	}
	return arithmeticCase{name: name, load: load, want: []expectation{want}}
}

// onlyChecksMetrics is a reason to exempt a test from the race detector.
const onlyChecksMetrics = "it only checks metrics, and other tests of links and disks use the detector"

// TestThroughputMatchesArithmetic holds results that a link or a disk limits near their ideal values.
// A variant that falls short of its ideal would lose a comparison through a fault of ours.
func TestThroughputMatchesArithmetic(t *testing.T) {
	testutil.SkipIfRace(t, onlyChecksMetrics)
	for _, group := range testutil.FewIfShort(t, []struct {
		name  string
		cases []arithmeticCase
	}{
		{name: "pipelining", cases: pipeliningCases()},
		{name: "full appends", cases: fullAppendCases()},
		{name: "chunk size", cases: chunkSizeCases()},
		{name: "batching", cases: batchingCases()},
		{name: "adaptive batching", cases: adaptiveBatchingCases()},
		{name: "disk bandwidth", cases: diskBandwidthCases()},
		{name: "snapshots", cases: snapshotShareCases()},
		{name: "compression", cases: compressionCases()},
		{name: "mixed sizes", cases: mixedSizeCases()},
		{name: "reads", cases: readCases()},
		{name: "interface", cases: interfaceCases()},
	}) {
		for _, tt := range testutil.FewIfShort(t, group.cases) {
			t.Run(group.name+"/"+tt.name, func(t *testing.T) {
				for i, result := range tt.load.run(t) {
					tt.want[i](t, result)
				}
			})
		}
	}
}

func pipeliningCases() []arithmeticCase {
	const unary = "peer-transport=unary "
	small := flow{op: putOp(256), clients: 16}
	// A put waits for the append in flight, unless it arrives just in time, and then for its own.
	stopAndWait := wantThroughputBetween(16, linkRoundTrip, 2*linkRoundTrip)
	return []arithmeticCase{
		// Every put takes one round trip, however many others are in flight.
		singleFlow("stream", longLink, small, wantThroughput(16, linkRoundTrip)),
		singleFlow("unary", longLink+unary, small, stopAndWait),
		singleFlow("unary, shared lane", longLink+unary+"lanes=shared codec=proto chunking=none", small, stopAndWait),
		singleFlow("one append in flight", longLink+"inflight-messages=1", small, stopAndWait),
		// The entries that wait for the append in flight share the next one.
		singleFlow("one append in flight, no batching", longLink+"inflight-messages=1 batching=none", small, stopAndWait),
		// Each put starts while the commit index of the previous one is in flight, and does not wait for it.
		singleFlow("unary, idle lane", longLink+unary,
			flow{op: putOp(256), clients: 1, pause: linkRoundTrip / 2}, wantThroughput(1, linkRoundTrip)),
	}
}

// fullAppendCases have enough clients to fill every append in flight.
func fullAppendCases() []arithmeticCase {
	const (
		valueSize = 256
		entrySize = 2 + valueSize + 33 // the key, the value and the headers
		fsync     = linkRoundTrip / 2  // short enough that two appends do not queue for the disk
	)
	row := func(name, settings string, appends, entries int, period time.Duration) arithmeticCase {
		limits := fmt.Sprintf("packing=entry inflight-messages=%d append-size=%d ", appends, entries*entrySize)
		return singleFlow(name, longLink+limits+settings, flow{op: putOp(valueSize), clients: 3 * appends * entries},
			wantThroughput(float64(appends*entries), period))
	}
	return []arithmeticCase{
		row("one in flight", "", 1, 6, linkRoundTrip),
		row("two in flight", "", 2, 4, linkRoundTrip),
		// An append is in flight until the follower has synced it.
		row("two in flight, slow disk", fmt.Sprintf("storage=wal disk-delay=%v", fsync), 2, 4, linkRoundTrip+fsync),
		// All clients share a proposal, whose appends leave together (pitfall "A proposal sends
		// only one append").
		singleFlow("one proposal, eight appends",
			longLink+fmt.Sprintf("packing=entry append-size=%d batching=linger linger=50ms batch-count=8", entrySize),
			flow{op: putOp(valueSize), clients: 8}, wantThroughput(8, linkRoundTrip)),
	}
}

func chunkSizeCases() []arithmeticCase {
	const size = 64 << 10
	unary := longLink + "peer-transport=unary "
	one := flow{op: putOp(size), clients: 1}
	return []arithmeticCase{
		// A stream sends all chunks at once, while each unary RPC takes a round trip.
		singleFlow("stream, eight chunks", longLink+"chunk-size=8500", one, wantThroughput(1, linkRoundTrip)),
		singleFlow("unary, eight chunks", unary+"chunk-size=8500", one, wantThroughput(1, 8*linkRoundTrip)),
		// The framing makes a value of exactly the chunk size take a second chunk.
		singleFlow("unary, chunk as large as the value", unary+"chunk-size=64KiB", one, wantThroughput(1, 2*linkRoundTrip)),
		singleFlow("unary, chunk just above the value", unary+"chunk-size=65KiB", one, wantThroughput(1, linkRoundTrip)),

		// A slow link adds the time to transmit the value, and is idle during each round trip.
		singleFlow("unary, slow link, low limit", unary+slowLink+"max-message-size=16KiB", one,
			wantThroughput(1, transmissionTime(size)+5*linkRoundTrip)),
		singleFlow("unary, slow link, higher limit alone", unary+slowLink+"max-message-size=256KiB chunk-size=16KiB", one,
			wantThroughput(1, transmissionTime(size)+5*linkRoundTrip)),
		singleFlow("unary, slow link, higher limit and chunk", unary+slowLink+"max-message-size=256KiB chunk-size=256KiB",
			one, wantThroughput(1, transmissionTime(size)+linkRoundTrip)),
		// A stream keeps the link busy even with small chunks. Only if both values share an entry is it
		// idle for a round trip.
		singleFlow("stream, slow link", longLink+slowLink+"chunk-size=4KiB", flow{op: putOp(size), clients: 2},
			wantThroughputBetween(2, transmissionTime(2*size), transmissionTime(2*size)+linkRoundTrip)),
	}
}

func batchingCases() []arithmeticCase {
	const linger = diskFsync / 2
	lingering := fmt.Sprintf("batching=linger linger=%v ", linger)
	closed := flow{op: putOp(256), clients: 32}
	open := flow{op: putOp(256), rate: 500}
	// The first put starts an fsync and the others share the next one, so the clients form two groups that
	// wait for each other, unless all arrive at once. The WAL does this even if proposals are not batched.
	groupCommit := wantThroughputBetween(32, diskFsync, 2*diskFsync)
	return []arithmeticCase{
		singleFlow("greedy", slowDisk+"batching=greedy", closed, groupCommit),
		singleFlow("none", slowDisk+"batching=none", closed, groupCommit),
		singleFlow("greedy, full batches", slowDisk+"batch-count=32", closed, groupCommit),
		// Lingering gathers all clients into one fsync, and ends early only if the batch can fill.
		singleFlow("linger", slowDisk+lingering, closed, wantThroughput(32, linger+diskFsync)),
		singleFlow("linger, full batches", slowDisk+lingering+"batch-count=32", closed, wantThroughput(32, diskFsync)),

		// In an open loop, the median put waits for half of the fsync in progress, and then for its own.
		// Lingering only adds to that: half of its time, on average.
		singleFlow("open loop, greedy", slowDisk, open, wantLatency(50, diskFsync/2+diskFsync)),
		singleFlow("open loop, linger", slowDisk+lingering, open, wantLatency(50, linger/2+diskFsync/2+diskFsync)),
	}
}

func adaptiveBatchingCases() []arithmeticCase {
	const lateness = diskFsync / 4
	adaptive := slowDisk + "batching=adaptive "
	closed := flow{op: putOp(256), clients: 8, stagger: diskFsync}
	// The clients return one after the other, as they do if the CPU is busy.
	late := flow{clients: 8, op: func(ctx context.Context, cl *client.Client, n uint64) error {
		time.Sleep(lateness * time.Duration(n%8) / 7)
		return closed.op(ctx, cl, n)
	}}
	oneFsync := wantThroughput(8, diskFsync)
	cases := []arithmeticCase{
		// All clients share each fsync, which starts when the last of them has returned.
		singleFlow("closed loop", adaptive, closed, oneFsync),
		singleFlow("late clients", adaptive, late, wantThroughput(8, lateness+diskFsync)),
		singleFlow("forwarded", adaptive, flow{op: putOp(256), clients: 8, stagger: diskFsync, node: 2}, oneFsync),
		// Nothing is delayed in an open loop, or without a WAL.
		singleFlow("open loop", adaptive, flow{op: putOp(256), rate: 500}, wantLatency(50, diskFsync/2+diskFsync)),
		singleFlow("long link", longLink+"batching=adaptive", late, wantThroughput(8, lateness/2+linkRoundTrip)),
	}
	for i := range cases {
		cases[i].load.warmup = 20 * diskFsync // the leader first has to observe the load
	}
	return cases
}

// With greedy batching, one group of clients uses the link while the other uses the disks. A batch of
// all clients would take longer on this link than the fsync that it saves. The groups can take seconds
// to even out, so the latency would not show whether the leader waits.
func TestAdaptiveBatchingDoesNotWaitOnASlowLink(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, onlyChecksMetrics)
	for _, size := range []int{3000, 4000} {
		virtualLoad{
			settings: slowDisk + slowLink + "batching=adaptive",
			flows:    []flow{{op: putOp(size), clients: 16}},
			duration: 40 * diskFsync,
			background: func(c *virtualCluster, isDone func() bool) {
				for !isDone() {
					time.Sleep(diskFsync)
				}
				assert.Zero(t, totalCounters(t, c.members[0])["proposals_delayed"], "%d bytes", size)
			},
		}.run(t)
	}
}

func diskBandwidthCases() []arithmeticCase {
	puts := func(name string, size, bandwidth, clients int, delay time.Duration) arithmeticCase {
		period := time.Duration(size)*time.Second/time.Duration(bandwidth) + delay
		settings := fmt.Sprintf("storage=wal disk-bandwidth=%d/s disk-delay=%v", bandwidth, delay)
		c := singleFlow(name, settings, flow{op: putOp(size), clients: clients}, func(t *testing.T, r flowResult) {
			t.Helper()
			shareOfIdeal := r.throughput() * period.Seconds()
			assert.GreaterOrEqual(t, shareOfIdeal, 0.95)
			assert.LessOrEqual(t, shareOfIdeal, 1.01)
		})
		c.load.warmup = 3 * period
		c.load.duration = time.Duration(4<<20/size) * period
		return c
	}
	return []arithmeticCase{
		// One put is replicated while the other is written, so the disks are never idle.
		puts("slow disk", 1<<20, 10e6, 2, 0),
		puts("fast disk", 1<<20, 250e6, 2, 0),
		// Writes of this size make a new WAL preallocate space. Each takes 33 pages for its 32.
		puts("new WAL", 128<<10, 10e6, 2, 0),
		// Each fsync takes the transfer and then the delay.
		puts("with a delay", 1<<20, 10e6, 1, diskFsync),
	}
}

// snapshotShareCases check how much of a disk's bandwidth the snapshots leave to the puts.
func snapshotShareCases() []arithmeticCase {
	// A snapshot can start one batch of puts late, so the store needs many more keys than there are clients.
	const size, keys, valuesPerSecond = 256 << 10, 32, 80
	put := putOp(size)
	overwrite := flow{clients: 2, op: func(ctx context.Context, cl *client.Client, n uint64) error {
		return put(ctx, cl, n%keys)
	}}
	puts := func(name string, threshold int, share float64) arithmeticCase {
		settings := fmt.Sprintf("storage=wal disk-bandwidth=%d/s snapshot-threshold-size=%d", valuesPerSecond*size, threshold)
		c := singleFlow(name, settings, overwrite, wantThroughput(share*valuesPerSecond, time.Second))
		c.load.nodes = 1
		c.load.warmup = time.Second
		c.load.duration = 4 * time.Second
		return c
	}
	return []arithmeticCase{
		puts("store at a quarter of the threshold", 4*keys*size, 0.8),
		puts("store above the threshold", keys*size/2, 0.5),
	}
}

func compressionCases() []arithmeticCase {
	const size = 16 << 10
	random := flow{op: putOp(size), clients: 4}
	halfZeros := flow{op: compressiblePutOp(size, size/2), clients: 4}
	// The link is always busy, and carries the random bytes of a value or all of them.
	whole := wantThroughput(1, transmissionTime(size))
	halved := wantThroughput(1, transmissionTime(size/2))
	return []arithmeticCase{
		singleFlow("none", slowLink, halfZeros, whole),
		singleFlow("gzip", slowLink+"compression=gzip", halfZeros, halved),
		singleFlow("zstd", slowLink+"compression=zstd", halfZeros, halved),
		singleFlow("zstd, random values", slowLink+"compression=zstd", random, whole),
	}
}

// mixedSizeCases have small puts and linearizable reads beside large values that keep the link busy for a
// third of the time.
func mixedSizeCases() []arithmeticCase {
	const largeSize, chunkSize = 256 << 10, 4 << 10
	transmission := transmissionTime(largeSize)
	load := func(settings string) virtualLoad {
		return virtualLoad{
			settings: longLink + slowLink + settings,
			flows: []flow{
				{op: putOp(largeSize), clients: 1, pause: 2 * transmission},
				{op: putOp(16), rate: 200},
				{op: getOp(client.ReadLinearizable), rate: 200},
			},
			warmup:   4 * transmission,
			duration: 10 * transmission,
		}
	}
	var (
		// A large value takes its transmission and a round trip, with or without pacing.
		large = wantLatency(50, transmission+linkRoundTrip)
		// The unluckiest small requests arrive just after a large value, and wait for all of it.
		behindValue = wantLatency(99, transmission+linkRoundTrip)
		// On a connection of its own, a heartbeat waits only for the packet that is being transmitted.
		behindPacket = wantLatencyBetween(99, linkRoundTrip, linkRoundTrip+shaper.Quantum)
		// Pacing aims at 1.25 times the commit latency of a single chunk, plus 1 ms. Its window has room
		// for one more chunk, and the last chunk that it admits may exceed it. The small requests in front
		// of this one take up to half a chunk.
		chunk        = transmissionTime(chunkSize)
		behindChunks = wantLatencyBetween(99, linkRoundTrip, (linkRoundTrip+chunk)*5/4+time.Millisecond+chunk*5/2)
	)
	paced := fmt.Sprintf("chunking=paced chunk-size=%d ", chunkSize)
	return []arithmeticCase{
		{name: "shared lane", load: load("lanes=shared"), want: []expectation{large, behindValue, behindValue}},
		// Reads pass the value, but puts follow it in the log.
		{name: "split lanes", load: load("lanes=split"), want: []expectation{large, behindValue, behindPacket}},
		{name: "paced", load: load(paced), want: []expectation{large, behindChunks, behindChunks}},
		{
			name: "paced, shared lane",
			load: load(paced + "lanes=shared"),
			want: []expectation{large, behindChunks, behindChunks},
		},
	}
}

func readCases() []arithmeticCase {
	linearizable := flow{op: getOp(client.ReadLinearizable), clients: 8}
	return []arithmeticCase{
		// A read takes one round of heartbeats, and no fsync.
		singleFlow("linearizable", longLink+slowDisk, linearizable, wantThroughput(8, linkRoundTrip)),
		// A read cannot use the round in flight, which started before it, so it waits for the next one.
		singleFlow("one round in flight", longLink+"inflight-read-rounds=1", linearizable,
			wantThroughputBetween(8, linkRoundTrip, 2*linkRoundTrip)),
		singleFlow("unary", longLink+"peer-transport=unary", linearizable,
			wantThroughputBetween(8, linkRoundTrip, 2*linkRoundTrip)),
		// A follower first asks the leader for its commit index.
		singleFlow("follower", longLink, flow{op: getOp(client.ReadFollower), node: 2, clients: 8},
			wantThroughput(8, 2*linkRoundTrip)),
	}
}

func interfaceCases() []arithmeticCase {
	const size = 64 << 10
	row := func(name, settings string, nodes int, f flow, bytesPerSecond float64) arithmeticCase {
		// With one value in each append, puts complete evenly, so a short window suffices.
		c := singleFlow(name, settings+" append-size=65KiB", f, func(t *testing.T, r flowResult) {
			t.Helper()
			shareOfIdeal := r.throughput() * size / bytesPerSecond
			t.Logf("%.3f of the ideal", shareOfIdeal)
			assert.GreaterOrEqual(t, shareOfIdeal, 0.95)
			assert.LessOrEqual(t, shareOfIdeal, 1.01)
		})
		latency := time.Duration(float64(f.clients) * size / bytesPerSecond * float64(time.Second))
		c.load.nodes = nodes
		c.load.warmup = 3 * latency
		c.load.duration = 4 * latency
		return c
	}
	const slow = "nic-bandwidth=10MB/s "
	puts := flow{op: putOp(size), clients: 4}
	return []arithmeticCase{
		// The leader sends each value once per follower.
		row("three nodes", slow, 3, puts, 10e6/2),
		row("five nodes", slow, 5, puts, 10e6/4),
		row("10 Gbit", "nic-bandwidth=10Gbit/s", 5, flow{op: putOp(size), clients: 12}, 1250e6/4),
		// The narrower of the two limits applies.
		row("narrow links", slow+"link-bandwidth=2MB/s", 3, puts, 2e6),
		row("wide links", slow+"link-bandwidth=8MB/s", 3, puts, 10e6/2),
		// A response leaves the leader once.
		row("gets", slow, 3, flow{op: largeGetOp(size), clients: 4}, 10e6),
	}
}
