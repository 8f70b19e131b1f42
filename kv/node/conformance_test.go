package node

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"raftlab/internal/testutil"
	"raftlab/kv/internal/kvtest"
	"raftlab/kv/setting"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport"
)

// A copy of a strategy that keeps its name would never run, but would pass all tests.
func TestStrategyNamesAreUnique(t *testing.T) {
	for name, choices := range (Config{}).Choices() {
		seen := map[string]bool{}
		for _, choice := range choices {
			assert.False(t, seen[choice.Name], "%s=%s is declared twice", name, choice.Name)
			seen[choice.Name] = true
		}
	}
}

// TestChunkingConformance holds every strategy in the table to what it declares, on nodes that
// replicate over gRPC.
func TestChunkingConformance(t *testing.T) {
	for _, strategy := range transport.ChunkingStrategies() {
		require.NotEmpty(t, strategy.Help, "%s must declare Help", strategy.Name)
		require.NotZero(t, strategy.ChunkSize, "%s must declare ChunkSize", strategy.Name)
		for name, check := range map[string]func(*testing.T, transport.ChunkingStrategy){
			"size limit":         checkSizeLimit,
			"order":              checkOrder,
			"reassembly":         checkReassembly,
			"broken connections": checkBrokenConnections,
			"chunk size":         checkChunkSize,
		} {
			t.Run(strategy.Name+"/"+name, func(t *testing.T) {
				t.Parallel()
				check(t, strategy)
			})
		}
	}
}

const (
	conformanceLimit     = 64 << 10
	conformanceChunkSize = 4 << 10
)

// chunkingPair is a cluster of two nodes, so a write succeeds only if it has been replicated.
type chunkingPair struct {
	t                *testing.T
	leader, follower *testNode
	breakAfter       atomic.Int64 // if positive, the bytes until a connection between them breaks
}

func startChunkingPair(t *testing.T, strategy transport.ChunkingStrategy, chunkSize setting.Size) *chunkingPair {
	p := &chunkingPair{t: t}
	nodes := startStableCluster(t, 2, func(o *Options) {
		o.Config.Chunking = strategy.Name
		o.Config.ChunkSize = chunkSize
		o.Config.MaxMessageSize = conformanceLimit
		o.Config.Packing = "entry"
		o.PeerDial = func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
			if err != nil {
				return nil, err
			}
			return breakingConn{Conn: conn, remaining: &p.breakAfter}, nil
		}
	})
	p.leader = nodes[0]
	p.follower = nodes[1]
	return p
}

// breakingConn closes itself in the middle of the write that uses up the remaining bytes.
type breakingConn struct {
	net.Conn
	remaining *atomic.Int64
}

func (c breakingConn) Write(b []byte) (int, error) {
	if excess := -c.remaining.Add(-int64(len(b))); excess >= 0 && excess < int64(len(b)) {
		n, _ := c.Conn.Write(b[:len(b)-int(excess)])
		_ = c.Close()
		return n, net.ErrClosed
	}
	return c.Conn.Write(b)
}

func randomValue(size int) []byte {
	value := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(size), byte(size >> 8)}).Read(value)
	return value
}

// put writes a value through the leader and, if that succeeds, expects it on the follower.
func (p *chunkingPair) put(size int) error {
	value := randomValue(size)
	_, err := p.leader.kv.Put(testutil.Context(p.t), &kvv1.PutRequest{Key: []byte("k"), Value: value})
	if err == nil {
		p.requireValue("k", value)
	}
	return err
}

func (p *chunkingPair) requireValue(key string, want []byte) {
	testutil.Eventually(p.t, fmt.Sprintf("the follower has the %d bytes of %s", len(want), key), func() bool {
		item, _, _ := p.follower.Store().Get([]byte(key))
		return bytes.Equal(want, item.Value)
	})
}

// putOnStream sends puts of one key in one message, and expects them to be applied in order.
func (p *chunkingPair) putOnStream(via *testNode, sizes ...int) {
	stream, err := via.kv.Stream(testutil.Context(p.t))
	require.NoError(p.t, err)
	request := &kvv1.StreamRequest{}
	for i, size := range sizes {
		request.Operations = append(request.Operations,
			op(uint64(i+1), kvv1.OperationKind_OPERATION_KIND_PUT, "k", string(randomValue(size))))
	}
	require.NoError(p.t, stream.Send(request))
	response, err := stream.Recv()
	require.NoError(p.t, err)
	results := response.GetResults()
	require.Len(p.t, results, len(sizes))
	for i, result := range results {
		require.Nil(p.t, result.GetError())
		require.Equal(p.t, results[0].GetVersion()+uint64(i), result.GetVersion(), "put %d is out of order", i)
	}
	p.requireValue("k", randomValue(sizes[len(sizes)-1]))
}

func (p *chunkingPair) sent() *transport.Counters { return p.leader.transport.PeerStats()[0].Counters }

func checkSizeLimit(t *testing.T, strategy transport.ChunkingStrategy) {
	p := startChunkingPair(t, strategy, conformanceLimit)
	require.NoError(t, p.put(conformanceLimit-256))

	size := 32 << 20
	if testing.Short() || !strategy.CutsEntries {
		size = 1 << 20
	}
	if err := p.put(size); strategy.CutsEntries {
		require.NoError(t, err)
	} else {
		kvtest.RequireStatus(t, err, codes.InvalidArgument, notApplied, "exceeds the limit of")
	}

	if strategy.SplitsAppends() || strategy.UsesChunkSize() {
		p.putOnStream(p.leader, 40_000, 40_001, 40_002)
	}
	assert.Equal(t, strategy.LearnsLimit, p.sent().RejectedTooLarge.Load() > 0, "whether a frame exceeded the limit")
}

func checkOrder(t *testing.T, strategy transport.ChunkingStrategy) {
	p := startChunkingPair(t, strategy, conformanceChunkSize)
	for _, via := range []*testNode{p.leader, p.follower} {
		p.putOnStream(via, 1, 30_000, 2, 10_000, 5_000, 3)
	}
}

func checkReassembly(t *testing.T, strategy transport.ChunkingStrategy) {
	p := startChunkingPair(t, strategy, conformanceChunkSize)
	for size := conformanceChunkSize - 400; size <= conformanceChunkSize; size += 50 {
		require.NoError(t, p.put(size))
	}

	// The follower forwards these.
	ctx := testutil.Context(t)
	value := randomValue(20_000)
	_, err := p.follower.kv.CompareAndSwap(ctx,
		&kvv1.CompareAndSwapRequest{Key: []byte("k"), Expect: randomValue(conformanceChunkSize), Value: value})
	require.NoError(t, err)
	_, err = p.follower.kv.Batch(ctx, &kvv1.BatchRequest{Operations: []*kvv1.Operation{
		op(1, kvv1.OperationKind_OPERATION_KIND_PUT, "a", string(value)),
		op(2, kvv1.OperationKind_OPERATION_KIND_PUT, "b", string(value)),
	}})
	require.NoError(t, err)
	for _, key := range []string{"k", "a", "b"} {
		p.requireValue(key, value)
	}
}

func checkBrokenConnections(t *testing.T, strategy transport.ChunkingStrategy) {
	p := startChunkingPair(t, strategy, conformanceChunkSize)
	for i, offset := range []int64{2_000, 30_000} {
		p.breakAfter.Store(offset)
		require.NoError(t, p.put(50_000+i))
		require.Negative(t, p.breakAfter.Load())
	}
	item, _, _ := p.follower.Store().Get([]byte("k"))
	assert.EqualValues(t, 2, item.Version)
}

// checkChunkSize uses two sizes that are so far apart that no constant passes for both.
func checkChunkSize(t *testing.T, strategy transport.ChunkingStrategy) {
	for _, chunkSize := range []int{2 << 10, 6 << 10} {
		checkChunkCount(t, strategy, chunkSize)
	}
}

// checkChunkCount counts the frames and entries for ten times the chunk size. It takes the lowest of
// several counts, because Raft may repeat an append while it is still probing a new follower.
func checkChunkCount(t *testing.T, strategy transport.ChunkingStrategy, chunkSize int) {
	const chunks = 10
	p := startChunkingPair(t, strategy, setting.Size(chunkSize))
	count := func(sizes ...int) (frames, entries uint64) {
		frames = math.MaxUint64
		for range 3 {
			framesBefore := p.sent().AppendChunksSent.Load()
			indexBefore := p.leader.Store().State().Index
			p.putOnStream(p.leader, sizes...)
			frames = min(frames, p.sent().AppendChunksSent.Load()-framesBefore)
			entries = p.leader.Store().State().Index - indexBefore
		}
		return frames, entries
	}

	capacity := chunkSize
	if strategy.ChunkSize == transport.LimitsAppends {
		capacity = transport.FittingAppendSize(chunkSize)
	}
	frames, _ := count(slices.Repeat([]int{capacity / 4}, 4*chunks)...)
	assert.Equal(t, strategy.UsesChunkSize(), frames >= chunks, "small values took %d frames", frames)
	assert.LessOrEqual(t, frames, uint64(2*chunks), "the frames are much smaller than chunk-size")

	frames, entries := count(chunks * chunkSize)
	assert.Equal(t, strategy.BoundsFrames(), frames >= chunks, "a large value took %d frames", frames)
	assert.Less(t, frames, uint64(2*chunks), "the frames are much smaller than chunk-size")
	assert.Equal(t, strategy.ChunkSize == transport.LimitsCommands, entries >= chunks, "it took %d entries", entries)
}
